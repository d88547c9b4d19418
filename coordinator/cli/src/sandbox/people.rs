//! The sandbox's facilities and holders.

#![expect(clippy::result_large_err, reason = "the first error ends the trial")]

use std::path::PathBuf;

use warifu_client::card::CardAlgorithm;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_protocol::{CredentialId, Name, SubjectFields};
use warifu_trial::cluster::{Holder, LocalCluster, LocalClusterError, NewHolder};

use super::directory::{self, Directory};
use super::error::SandboxError;
use crate::examples;

pub(super) struct Person {
    /// Her name at the CA, at her agent and at the gateway.
    pub(super) id: &'static str,
    pub(super) kanji: &'static str,
    common_name: &'static str,
    role: &'static str,
    facility: &'static str,
    client: &'static str,
    /// Her facility's part of the directory.
    pub(super) workplace: &'static str,
}

/// The sample prescription has her name.
pub(super) const DOCTOR: Person = Person {
    id: examples::DOCTOR,
    kanji: "試験　医師",
    common_name: "TRIAL Ishi",
    role: "Medical Doctor",
    facility: LocalCluster::CLINIC,
    client: LocalCluster::CLIENT_CLINIC,
    workplace: directory::CLINIC,
};
pub(super) const REVOKED_DOCTOR: Person =
    Person { id: "dr-revoked", kanji: "失効　医師", common_name: "TRIAL Shikko", ..DOCTOR };
pub(super) const PHARMACIST: Person = Person {
    id: examples::PHARMACIST,
    kanji: "試験　薬剤師",
    common_name: "TRIAL Yakuzaishi",
    role: "Pharmacist",
    facility: LocalCluster::PHARMACY,
    client: LocalCluster::CLIENT_PHARMACY,
    workplace: directory::PHARMACY,
};

impl Person {
    pub(super) fn name(&self) -> Name {
        self.id.parse().expect("the holders' identifiers are names")
    }

    pub(super) fn facility(&self) -> Name {
        self.facility.parse().expect("the facilities' names are names")
    }

    /// Gives her an RSA key, a certificate, a card and a terminal. Importing the key is far quicker than generating it
    /// at the sites, and the signatures look the same.
    pub(super) async fn enrol(
        &self,
        cluster: &LocalCluster,
        directory: &Directory,
    ) -> Result<Holder, LocalClusterError> {
        let subject = SubjectFields::new("JP", None, self.common_name, format!("TRIAL-{}", self.id));
        let new = NewHolder { holder: self.name(), subject: subject.expect("the holders' subjects are valid") };
        let credential = cluster.import_new_key(&new).await?;
        cluster.certify_named(credential, &[self.role], Some(self.kanji)).await?;
        let terminal = TerminalKey::generate(KeyKind::Ed25519)?;
        cluster.enrol_terminal(&self.facility(), terminal.terminal, terminal.public()).await?;
        let (home, algorithm) = (self.home(directory), CardAlgorithm::RsaSha256);
        let holder = Holder::equip(cluster, &home, credential, self.facility, self.client, algorithm, terminal)?;
        cluster.bind(credential, &mut holder.card()?, &holder.pin()?).await?;
        Ok(holder)
    }

    pub(super) fn open(&self, directory: &Directory, credential: CredentialId) -> Result<Holder, SandboxError> {
        Ok(Holder::open(&self.home(directory), credential, self.facility(), self.client)?)
    }

    fn home(&self, directory: &Directory) -> PathBuf {
        directory.join(self.workplace).join(self.id)
    }
}
