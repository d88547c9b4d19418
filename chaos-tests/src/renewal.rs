//! A switch of keys and a handover of a card on a real cluster. Each is prepared first, so that its order can meet a fault.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use warifu_client::card::{Card as _, CardAlgorithm};
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::keys::KeyKind;
use warifu_desk::credential::bind_command;
use warifu_desk::crl::crl_command;
use warifu_desk::{Desk, Request};
use warifu_pki::Certificate;
use warifu_protocol::handover::HandoverState;
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::{AuthenticatorKind, Blob, DocumentKind, OrderCommand};
use warifu_testkit::Wait;
use warifu_trial::cluster::{Holder, LocalCluster, Officers};
use warifu_trial::pki::{RevocationReason, Revoked, list_times, signing_validity};

use crate::fixture::{Fixture, give_card, new_prescription, reopen_officers};

const CALL_DEADLINE: Duration = Duration::from_secs(10);
/// Longer than any fault keeps the log from taking an order.
const ORDER_DEADLINE: Duration = Duration::from_secs(300);
const RETRY: Duration = Duration::from_millis(300);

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

/// A desk with its officers, which works while a fault has the cluster.
pub(crate) struct PatientDesk {
    desk: Desk,
    officers: Officers,
}

impl PatientDesk {
    pub(crate) fn of(cluster: &LocalCluster) -> anyhow::Result<Self> {
        Ok(Self { desk: cluster.desk(CALL_DEADLINE), officers: reopen_officers(cluster)? })
    }

    /// Orders a switch or a binding by handover until it is acknowledged, or the sites show it. Returns the tries.
    pub(crate) async fn insist(&self, command: &OrderCommand) -> anyhow::Result<u32> {
        let wait = Wait::at_most(ORDER_DEADLINE).every(RETRY);
        let mut tries = 1;
        while let Err(error) = self.officers.carry_out(&self.desk, Request::order(command.clone())).await {
            if self.is_shown(command).await.unwrap_or(false) {
                break;
            }
            wait.pause().await.with_context(|| format!("{} is not applied: {}", command.kind(), chain(&error)))?;
            tries += 1;
        }
        Ok(tries)
    }

    async fn is_shown(&self, command: &OrderCommand) -> anyhow::Result<bool> {
        let sites = self.desk.sites()?;
        if let OrderCommand::SwitchKey { credential, key, .. } = command {
            return Ok(sites.keys_of(*credential).await?.keys.in_use == *key);
        }
        let OrderCommand::BindByHandover { binding, handover, .. } = command else { return Ok(false) };
        let shown = sites.handovers(&[binding.credential]).await?;
        Ok(shown
            .iter()
            .filter_map(|all| all.with_key(&handover.key))
            .any(|one| matches!(one.state, HandoverState::Used { .. })))
    }
}
