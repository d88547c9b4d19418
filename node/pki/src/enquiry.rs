//! Verification of a card's enquiry, which a coordinator performs before it lists the holder's sessions.
//!
//! The nodes answer every coordinator, so only the coordinator can keep that list from others. The list holds nothing
//! that opens a session or signs.

use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::STATEMENT_AGE_MILLIS_MAX;
use warifu_protocol::wire::CredentialView;
use warifu_protocol::{CertificateHash, ClusterRecord, Refusal, SignedEnquiry, UnixMillis};

use crate::{Certificate, verify_card_signature};

/// Checks that a card which may open sessions for the credential asked this cluster a short while before `now`.
///
/// # Errors
/// The first reason why it did not.
pub fn check(
    signed: &SignedEnquiry,
    cluster: &ClusterRecord,
    credential: &CredentialView,
    now: UnixMillis,
) -> Result<(), Refusal> {
    let enquiry = &signed.enquiry;
    if enquiry.cluster != cluster.cluster {
        return Err(Refusal::WrongCluster { found: enquiry.cluster });
    }
    let times = |reason: &str| Err(Refusal::StatementTimes { reason: reason.to_owned() });
    if enquiry.at > now.plus(cluster.policy.clock_skew_millis_max) {
        return times("the card's enquiry is dated in the future; check the terminal's clock");
    }
    // No enquiry is remembered, so only its age limits a replay.
    if enquiry.at < now.minus(STATEMENT_AGE_MILLIS_MAX) {
        return times("the card's enquiry is too old; check the terminal's clock and try again");
    }
    let card = CertificateHash::new(sha256(signed.card_certificate.as_slice()));
    if let Some(pending) = credential.pending.iter().find(|pending| pending.card == card) {
        return Err(Refusal::CardPending { at: pending.effective_at });
    }
    let bound = credential.authenticators.iter().find(|bound| bound.card == card).ok_or(Refusal::CardUnbound)?;
    if bound.suspended {
        return Err(Refusal::CardSuspended);
    }
    // The hash above names exactly these bytes, and their path was verified when the card was bound.
    let certificate = Certificate::parse(signed.card_certificate.as_slice())
        .map_err(|error| Refusal::CardRefused { reason: error.to_string() })?;
    verify_card_signature(certificate.key(), &enquiry.message(), signed.card_signature.as_slice())
        .map_err(|_| Refusal::CardSignatureInvalid)
}
