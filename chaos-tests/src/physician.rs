//! Physicians whose logins cost the terminal almost nothing.

use ed25519_dalek::SigningKey;
use rand_core::OsRng;
use warifu_client::clock::now;
use warifu_pki::CertificateSerial;
use warifu_protocol::{CredentialId, SessionOpening, Statement, TerminalId};
use warifu_testkit::{Card, DAY, TestSigner, name, statement};
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::Validity;

use crate::fixture::new_holder;

/// With an RSA-2048 card that has no PIN: a trial card takes a tenth of a second for each.
pub(crate) struct Physician {
    credential: CredentialId,
    card: Card,
    terminal: TerminalId,
    terminal_key: TestSigner,
}

impl Physician {
    /// Enrols physicians whose cards name this distribution point of CRLs, or none.
    pub(crate) async fn enrol(cluster: &LocalCluster, count: u32, point: Option<&str>) -> anyhow::Result<Vec<Self>> {
        let holders: Vec<_> =
            (0..count).map(|number| new_holder(&format!("early-{number}"))).collect::<Result<_, _>>()?;
        let mut physicians = Vec::new();
        for (credential, serial) in cluster.enrol(&holders).await?.into_iter().zip(1..) {
            physicians.push(Self::equip(cluster, credential, serial, point).await?);
        }
        Ok(physicians)
    }

    async fn equip(
        cluster: &LocalCluster,
        credential: CredentialId,
        number: u8,
        point: Option<&str>,
    ) -> anyhow::Result<Self> {
        let (terminal, terminal_key) = (TerminalId::new(rand::random()), TestSigner::ed25519(number));
        cluster.enrol_terminal(&name(LocalCluster::CLINIC), terminal, terminal_key.public()).await?;
        cluster.certify(credential, &["Medical Doctor"]).await?;
        let validity = Validity { not_before: now().minus(DAY), not_after: now().plus(DAY) };
        let serial = CertificateSerial::new(&[number])?;
        let card = Card::rsa_from(number.into(), |spki| {
            cluster.jpki.issue_card_certificate_at(point, spki, &serial, validity)
        })?;
        cluster.order(card.binding(cluster.genesis().cluster(), credential, None), None).await?;
        Ok(Self { credential, card, terminal, terminal_key })
    }

    pub(crate) fn opening(&self, cluster: &LocalCluster) -> SessionOpening {
        let key = TestSigner::Ed25519(SigningKey::generate(&mut OsRng));
        let usual = statement(cluster.genesis().cluster(), self.credential, key.public(), now());
        let statement = Statement { facility: name(LocalCluster::CLINIC), terminal: self.terminal, ..usual };
        self.card.opening(statement, &self.terminal_key, &key)
    }
}
