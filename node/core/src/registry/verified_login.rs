//! The stateless part of a login's checks, which a shell can run for many entries in parallel, and keep from
//! a trial until the entry is applied.

use std::sync::OnceLock;

use warifu_pki::{Certificate, Profile, verify_card_signature};
use warifu_protocol::{Command, LogEntry, PublicKey, SessionOpening};

use super::cards::Evidence;
use super::old_rules::Stamp;

/// A login whose card signature was verified, with the card's certificate. It changes no verdict: it only
/// spares [`apply_verified`](super::apply_verified) the same work for the same bytes.
#[derive(Debug)]
pub struct VerifiedLogin {
    profile: Profile,
    certificate: Certificate,
    message: Vec<u8>,
    opening: SessionOpening,
    /// The terminal's key, once the signatures of terminal and session key have verified too.
    terminal: OnceLock<PublicKey>,
}

impl VerifiedLogin {
    /// Of an encoded entry that opens a session with a valid signature of its card; `None` for any other.
    #[must_use]
    pub fn of(entry: &[u8]) -> Option<Self> {
        let entry = LogEntry::decode(entry).ok()?;
        let profile = Stamp::of(&entry).profile();
        let Command::SessionOpened(opening) = entry.command else { return None };
        let message = opening.statement.message();
        let certificate = Certificate::parse_in(profile, opening.card_certificate.as_slice()).ok()?;
        verify_card_signature(certificate.key(), &message, opening.card_signature.as_slice()).ok()?;
        Some(Self { profile, certificate, message, opening, terminal: OnceLock::new() })
    }

    #[must_use]
    pub fn is_of(&self, opening: &SessionOpening) -> bool {
        self.opening == *opening
    }

    /// The terminal's key under which exactly this opening was verified, or the place to note it.
    pub(super) fn terminal_for(&self, opening: &SessionOpening) -> Option<&OnceLock<PublicKey>> {
        self.is_of(opening).then_some(&self.terminal)
    }

    /// The certificate, if exactly this evidence was verified.
    pub(super) fn certificate_for(&self, profile: Profile, evidence: &Evidence<'_>) -> Option<&Certificate> {
        let signature = self.opening.card_signature.as_slice();
        let verified = (self.profile, self.certificate.der(), self.message.as_slice(), signature);
        (verified == (profile, evidence.certificate, evidence.message, evidence.signature)).then_some(&self.certificate)
    }
}
