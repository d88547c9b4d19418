//! The credential that signs under a holder's name.
//!
//! A name belongs to the credential in its configuration, or else to the holder whom the CA knows by it. The agent stores
//! whose sessions and documents it has under the name.

use std::path::PathBuf;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_api::{HolderCredential, WaitingCard};
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_client::terminal::suite_refuses_clock;
use warifu_pki::Certificate;
use warifu_protocol::{CertificateHash, CredentialId, Name, UnixMillis};

/// The credential that signs under a name. Its details are absent until a login or a signed document gives them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Signer {
    pub credential: CredentialId,
    /// The CA's identifier of the holder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<Name>,
    /// The common name in the certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_name: Option<String>,
    /// The suite of the key, such as `rsa-2048`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suite: Option<String>,
}

impl Signer {
    pub(crate) const fn new(credential: CredentialId) -> Self {
        Self { credential, holder: None, common_name: None, suite: None }
    }

    /// Adds the details that a coordinator reports. Without a certificate, it knows neither subject nor suite.
    pub(crate) fn with_details(self, found: &HolderCredential) -> Self {
        Self {
            credential: self.credential,
            holder: Some(found.holder.clone()),
            common_name: found.common_name.clone().or(self.common_name),
            suite: found.suite.clone().or(self.suite),
        }
    }

    /// Adds the details from the certificate of a signed document.
    pub(crate) fn with_certificate(self, certificate: &Certificate) -> Self {
        let common_name = certificate.subject().common_name().map(str::to_owned);
        Self { common_name, suite: certificate.key().suite().map(|suite| suite.to_string()), ..self }
    }

    /// Returns the most readable name that is known.
    pub(crate) fn display_name(&self) -> String {
        let holder = || self.holder.as_ref().map(Name::to_string);
        self.common_name.clone().or_else(holder).unwrap_or_else(|| self.credential.to_string())
    }

    /// Returns true if the nodes refuse this key's documents at this clock offset (negative: behind), whatever the
    /// policy allows.
    pub(crate) fn refuses_clock(&self, ahead_millis: i64) -> bool {
        suite_refuses_clock(self.suite.as_deref(), ahead_millis)
    }
}

/// What the last login told about a signer.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SignerDetails {
    /// The earliest end on the path of `certificate`.
    pub(crate) certificate_ends: Option<UnixMillis>,
    pub(crate) certificate: Option<CertificateHash>,
    pub(crate) card_ends: Option<UnixMillis>,
    /// The end of that card's handover code, if the nodes have confirmed one.
    pub(crate) handover_ends: Option<UnixMillis>,
    /// The cards that waited to be bound.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) waiting_cards: Vec<WaitingCard>,
    /// The name in Japanese.
    pub(crate) name: Option<String>,
}

impl SignerDetails {
    /// Returns the card's end, unless the holder has a code for its renewal.
    pub(crate) fn renewal_to_prepare(&self, now: UnixMillis) -> Option<UnixMillis> {
        self.card_ends.filter(|_| self.handover_ends.is_none_or(|ends| ends < now))
    }
}

#[derive(PartialEq, Debug, Serialize, Deserialize)]
struct Record {
    #[serde(flatten)]
    signer: Signer,
    #[serde(flatten)]
    details: SignerDetails,
}

/// The signer of one name, in memory and in the state directory.
#[derive(Debug)]
pub(crate) struct SignerFile {
    path: PathBuf,
    signer: Mutex<Option<Record>>,
}

impl SignerFile {
    /// A damaged file is an error, because nothing else tells whose the name's documents are.
    pub(crate) fn open(path: PathBuf) -> Result<Self, FileError> {
        let signer = path.exists().then(|| files::read_json(&path, WHAT, FILE_BYTES_MAX)).transpose()?;
        Ok(Self { path, signer: Mutex::new(signer) })
    }

    /// Returns the record of a name that has no file yet.
    pub(crate) const fn absent(path: PathBuf) -> Self {
        Self { path, signer: Mutex::new(None) }
    }

    /// Frees the name.
    pub(crate) fn clear(&self) -> Result<(), FileError> {
        self.signer.lock().take().map_or(Ok(()), |_| files::remove(&self.path))
    }

    pub(crate) fn current(&self) -> Option<Signer> {
        self.signer.lock().as_ref().map(|record| record.signer.clone())
    }

    pub(crate) fn details(&self) -> SignerDetails {
        self.signer.lock().as_ref().map(|record| record.details.clone()).unwrap_or_default()
    }

    /// Records that the holder has made or ended a handover. It changes only a reminder, so a full disk is no failure.
    pub(crate) fn note_handover(&self, credential: CredentialId, ends: Option<UnixMillis>) {
        if let Some(record) = self.signer.lock().as_mut().filter(|record| record.signer.credential == credential) {
            record.details.handover_ends = ends;
            let _ = files::replace(&self.path, &files::json_bytes(&*record), MODE_SECRET);
        }
    }

    /// Records that the holder has cancelled a waiting card. It changes only a warning, so a full disk is no failure.
    pub(crate) fn note_cancelled(&self, card: CertificateHash) {
        if let Some(record) = self.signer.lock().as_mut()
            && record.details.waiting_cards.extract_if(.., |one| one.card == card).count() > 0
        {
            let _ = files::replace(&self.path, &files::json_bytes(&*record), MODE_SECRET);
        }
    }

    /// Stores the signer if it has changed.
    pub(crate) fn store(&self, signer: Signer, details: SignerDetails) -> Result<(), FileError> {
        let (mut current, record) = (self.signer.lock(), Some(Record { signer, details }));
        if *current != record {
            files::replace(&self.path, &files::json_bytes(&record), MODE_SECRET)?;
            *current = record;
        }
        Ok(())
    }
}

const WHAT: &str = "record of a holder's credential";
/// Two identifiers and a name.
const FILE_BYTES_MAX: usize = 16 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rsa_keys_have_a_narrower_clock_window_than_the_policy() {
        let signer = |suite: &str| Signer { suite: Some(suite.to_owned()), ..Signer::new(CredentialId::new([1; 16])) };
        for (seconds, is_refused) in [(0, false), (11, false), (12, true), (15, true), (-17, false), (-19, true)] {
            assert_eq!(signer("rsa-2048").refuses_clock(seconds * 1000), is_refused, "{seconds} s");
            assert!(!signer("ed25519").refuses_clock(seconds * 1000));
        }
    }

    #[test]
    fn the_reminder_rests_while_her_own_handover_holds() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || SignerFile::open(directory.path().join("of-dr-1.json")).expect("opens");
        let [own, other] = [1, 2].map(|byte| CredentialId::new([byte; 16]));
        let details = SignerDetails { card_ends: Some(UnixMillis(9)), ..SignerDetails::default() };
        open().store(Signer::new(own), details).expect("stores");
        for (credential, ends, reminds) in
            [(other, Some(5), true), (own, Some(5), false), (own, Some(4), true), (own, None, true)]
        {
            open().note_handover(credential, ends.map(UnixMillis));
            assert_eq!(open().details().renewal_to_prepare(UnixMillis(5)).is_some(), reminds);
        }
    }

    #[test]
    fn a_damaged_record_does_not_free_the_name() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || SignerFile::open(directory.path().join("of-dr-1.json"));
        let signer = Signer::new(CredentialId::new([1; 16]));
        open().expect("no file yet").store(signer.clone(), SignerDetails::default()).expect("stores");
        assert_eq!(open().expect("reads").current(), Some(signer));
        std::fs::write(directory.path().join("of-dr-1.json"), "{").expect("writes");
        assert!(matches!(open(), Err(FileError::Malformed { .. })));
    }
}
