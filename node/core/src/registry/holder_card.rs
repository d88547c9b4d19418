//! Authentication of a holder by a card's signature outside the log.

use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, CertificateHash, CredentialId, Name, Refusal, UnixMillis};

use super::cards::{self, Evidence};
use super::context::{ApplyAbort, Context, verdict_of};
use super::old_rules::Stamp;
use super::reader::Registry as _;
use super::store::{StateStore, StateStoreError};
use super::{bindings, credentials};

/// Checks a card's signature as a login would, whatever the credential's state, and returns the holder. `certificates`
/// has the card's certificate, then its intermediates.
///
/// # Errors
/// When the store fails.
pub fn check_holder_card<S: StateStore>(
    state: &S,
    now: UnixMillis,
    credential: CredentialId,
    certificates: &[Blob],
    message: &[u8],
    signature: &Blob,
) -> Result<Result<Name, Refusal>, StateStoreError> {
    let check = || -> Result<Name, ApplyAbort> {
        let record = credentials::existing(state, credential)?;
        let (certificate, intermediates) = certificates.split_first().ok_or(Refusal::CardUnbound)?;
        let stored = super::intermediates::intermediates_of(state, certificate)?.unwrap_or_default();
        let intermediates = if intermediates.is_empty() { stored.as_slice() } else { intermediates };
        let (certificate, signature) = (certificate.as_slice(), signature.as_slice());
        let kind = bindings::usable(&record, CertificateHash::new(sha256(certificate)))?.kind;
        let (cluster, now) = (state.cluster()?, now.max(state.time()?));
        let context = Context { index: u64::MAX, now, stamp: Stamp::in_use(state)?, cluster: &cluster, verified: None };
        cards::check(state, &context, &Evidence { kind, certificate, intermediates, message, signature })?;
        Ok(record.holder)
    };
    verdict_of(check())
}
