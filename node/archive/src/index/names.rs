//! The names that holders had at the time of each entry.

use rusqlite::params;
use warifu_core::registry::{CredentialRecord, KeyReads as _, Registry as _, StateStore};
use warifu_pki::Certificate;
use warifu_protocol::{Blob, CertificateHash, CredentialChange, CredentialId, OrderCommand, UnixMillis};

use super::database::{Index, IndexError};
use super::term::signed;

/// Stands in place of a certificate's hash for a name of the credential itself.
const OWN: &[u8] = b"own";

impl Index {
    /// Notes the names that an order gives or certifies.
    pub(super) fn add_names_of_order(&self, command: &OrderCommand, at: UnixMillis) -> Result<(), IndexError> {
        for enrolment in command.enrolments() {
            self.add_name(enrolment.credential, OWN, UnixMillis(0), enrolment.subject.common_name())?;
        }
        match command {
            OrderCommand::Rename { credential, subject } => self.add_name(*credential, OWN, at, subject.common_name()),
            OrderCommand::InstallCertificate { credential, certificate, .. }
            | OrderCommand::SwitchKey { credential, certificate, .. } => self.add_certified(*credential, certificate),
            OrderCommand::DealKeys { keys } => keys
                .iter()
                .filter_map(|key| Some((key.enrolment.credential, key.certificate.as_ref()?)))
                .try_for_each(|(credential, certificate)| self.add_certified(credential, certificate)),
            _ => Ok(()),
        }
    }

    /// Notes the names that the registry has, for a credential whose enrolment the log lacks.
    pub(super) fn add_names_of_registry(
        &self,
        state: &dyn StateStore,
        credential: CredentialId,
        record: &CredentialRecord,
    ) -> Result<(), IndexError> {
        let mut since = UnixMillis(0);
        for event in state.history(credential)? {
            if let CredentialChange::Renamed { from, .. } = &event.change {
                self.add_name(credential, OWN, std::mem::replace(&mut since, event.at), from.common_name())?;
            }
        }
        self.add_name(credential, OWN, since, record.subject.common_name())?;
        for former in state.credential_keys(credential)?.former {
            self.add_certified(credential, &former.certificate)?;
        }
        record.certificate.iter().try_for_each(|certificate| self.add_certified(credential, &certificate.der))
    }

    /// Returns the name in this certificate, or else the credential's name at this time. The two differ between a change
    /// of name and the next certificate.
    pub(super) fn name_at(
        &self,
        credential: CredentialId,
        certificate: Option<CertificateHash>,
        at: UnixMillis,
    ) -> Result<Option<String>, IndexError> {
        let sql = "SELECT name FROM holder_names WHERE credential = ?1 AND certificate IN (?2, ?3) AND since <= ?4
            ORDER BY certificate = ?3, since DESC LIMIT 1";
        let certificate = certificate.as_ref().map(CertificateHash::as_bytes);
        self.first(sql, params![credential.as_bytes(), certificate, OWN, signed(at.0)], |row| row.get(0))
    }

    fn add_certified(&self, credential: CredentialId, der: &Blob) -> Result<(), IndexError> {
        let Ok(certificate) = Certificate::parse(der.as_slice()) else { return Ok(()) };
        let Some(name) = certificate.subject().common_name() else { return Ok(()) };
        self.add_name(credential, certificate.hash().as_bytes(), UnixMillis(0), name)
    }

    fn add_name(
        &self,
        credential: CredentialId,
        certificate: &[u8],
        since: UnixMillis,
        name: &str,
    ) -> Result<(), IndexError> {
        let row = params![credential.as_bytes(), certificate, signed(since.0), name];
        self.execute("INSERT OR REPLACE INTO holder_names VALUES (?, ?, ?, ?)", row).map(drop)
    }
}
