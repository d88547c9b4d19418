//! The stateless part of a login's checks, which a shell can run for many entries in parallel.

use warifu_pki::{Certificate, Profile, verify_card_signature};
use warifu_protocol::{Blob, Command, LogEntry};

use super::cards::Evidence;
use super::context::profile_of;

/// A card's certificate, and a message and signature that were verified under its key. It changes no verdict: it only
/// spares [`apply_verified`](super::apply_verified) the same work for the same bytes.
#[derive(Debug)]
pub struct VerifiedCard {
    profile: Profile,
    certificate: Certificate,
    message: Vec<u8>,
    signature: Blob,
}

impl VerifiedCard {
    /// Of an encoded entry that opens a session with a valid signature of its card; `None` for any other.
    #[must_use]
    pub fn of(entry: &[u8]) -> Option<Self> {
        let entry = LogEntry::decode(entry).ok()?;
        let Command::SessionOpened(opening) = entry.command else { return None };
        let (profile, message) = (profile_of(entry.version), opening.statement.message());
        let certificate = Certificate::parse_in(profile, opening.card_certificate.as_slice()).ok()?;
        verify_card_signature(certificate.key(), &message, opening.card_signature.as_slice()).ok()?;
        Some(Self { profile, certificate, message, signature: opening.card_signature })
    }

    /// The certificate, if exactly this evidence was verified.
    pub(super) fn certificate_for(&self, profile: Profile, evidence: &Evidence<'_>) -> Option<&Certificate> {
        let verified = (self.profile, self.certificate.der(), self.message.as_slice(), self.signature.as_slice());
        (verified == (profile, evidence.certificate, evidence.message, evidence.signature)).then_some(&self.certificate)
    }
}
