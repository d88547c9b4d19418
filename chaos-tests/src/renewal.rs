//! A switch of keys and a handover of a card on a real cluster. Each is prepared first, so that its order can meet a fault.

use anyhow::{Context as _, bail, ensure};
use warifu_client::card::{Card as _, CardAlgorithm};
use warifu_client::clock::now;
use warifu_client::keys::KeyKind;
use warifu_desk::credential::bind_command;
use warifu_desk::crl::crl_command;
use warifu_pki::Certificate;
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::{AuthenticatorKind, Blob, DocumentKind, OrderCommand};
use warifu_trial::cluster::{Holder, LocalCluster};
use warifu_trial::pki::{RevocationReason, Revoked, list_times, signing_validity};

use crate::fixture::{Fixture, give_card, new_prescription};

/// Waits for a next key, has it certified, and returns the switch to it.
pub(crate) async fn prepare_switch(cluster: &LocalCluster, next: &NextKeyOrder) -> anyhow::Result<OrderCommand> {
    cluster.await_next_key(next).await?;
    let csr = cluster.next_csr(next.credential).await?;
    let issued =
        cluster.hpki.issue_named_certificate(csr.as_slice(), &["Medical Doctor"], None, signing_validity(now()))?;
    Ok(OrderCommand::SwitchKey {
        credential: next.credential,
        key: next.key,
        certificate: Blob(issued),
        intermediates: Vec::from_iter(cluster.intermediate()),
    })
}

/// A physician whose My Number Card is renewed again and again.
pub(crate) struct Cardholder {
    holder: Holder,
    /// The same physician with her previous card.
    before: Option<Holder>,
    superseded: Vec<Revoked>,
}

impl Cardholder {
    pub(crate) async fn enrol(fixture: &Fixture) -> anyhow::Result<Self> {
        Ok(Self { holder: fixture.physician("cardholder").await?, before: None, superseded: Vec::new() })
    }

    /// Makes a handover, renews the card and loads the CRL that says so. Returns the binding of the new card.
    pub(crate) async fn prepare_binding(&mut self, cluster: &LocalCluster) -> anyhow::Result<OrderCommand> {
        let code = self.holder.make_handover(cluster).await?;
        let old = Certificate::parse(&self.holder.card()?.certificate()?)?;
        let (since, until) = list_times(now());
        self.superseded.push(Revoked { serial: *old.serial(), since, reason: RevocationReason::Superseded });
        // The fixture has loaded number 1.
        let number = self.superseded.len() as u64 + 1;
        let list = cluster.jpki.authority().dated_crl(None, number, &self.superseded, since, until)?;
        cluster.order(crl_command(&list, None)?, Some(&list)).await?;

        let (credential, kind) = (self.holder.credential, AuthenticatorKind::MyNumberCard);
        let renewed = give_card(cluster, &format!("cardholder-{number}"), credential, CardAlgorithm::RsaSha256).await?;
        let (mut card, pin) = (renewed.card()?, renewed.pin()?);
        let signed = bind_command(cluster.genesis().cluster(), credential, kind, Vec::new(), &mut card, &pin)?;
        let OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, .. } = signed else {
            bail!("the desk wrote no binding");
        };
        self.before = Some(std::mem::replace(&mut self.holder, renewed));
        let handover = code.approve(&binding);
        Ok(OrderCommand::BindByHandover {
            binding,
            certificate,
            intermediates,
            card_signature,
            old_card: old.hash(),
            handover,
        })
    }

    /// Checks that the new card signs, and that the old one cannot log in.
    pub(crate) async fn try_cards(&self, cluster: &LocalCluster) -> anyhow::Result<()> {
        let file = |name: &str| self.holder.card_file.with_file_name(name);
        let mut session = self.holder.log_in(cluster, &file("new-session.json"), KeyKind::Ed25519, 1).await?;
        session.sign(new_prescription(), DocumentKind::Prescription).await.context("the renewed card does not sign")?;
        let before = self.before.as_ref().context("no card was renewed")?;
        let refused = before.log_in(cluster, &file("old-session.json"), KeyKind::Ed25519, 1).await;
        ensure!(refused.is_err(), "the old card logs in after its handover");
        Ok(())
    }
}
