//! The stored answer of each card, and what it allows.

use serde::{Deserialize, Serialize};
use warifu_pki::generation_name;
use warifu_pki::ocsp::{Authority, CertificateStatus, OcspAnswer};
use warifu_protocol::limits::HOUR_MILLIS;
use warifu_protocol::{ClusterRecord, Refusal, Sha256, SpkiHash, UnixMillis};

use crate::registry::context::ApplyAbort;
use crate::registry::reader::{Registry as _, key, read, table};
use crate::registry::records::AuthenticatorRecord;
use crate::registry::store::{StateStore, StateStoreError};

/// An expired card hands over only with a "good" from this time before its end.
const LAST_GOOD_MILLIS: u64 = 72 * HOUR_MILLIS;

/// The answer that counts for a card.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::registry) struct AnswerRecord {
    pub(in crate::registry) answer: OcspAnswer,
    /// SHA-256 of its DER, by which evidence finds it in the archive.
    pub(in crate::registry) hash: Sha256,
}

pub(super) fn answer_key(serial_digest: Sha256) -> Vec<u8> {
    key(table::CARD_ANSWER, &[serial_digest.as_ref()])
}

/// Returns a card's answer. That of a responder who is no longer pinned does not count. Where the CA goes by CRLs
/// again, only a final revocation does, because nothing would release a hold.
pub(in crate::registry) fn answer_of(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    ca: SpkiHash,
    serial_digest: Sha256,
) -> Result<Option<AnswerRecord>, StateStoreError> {
    let record: Option<AnswerRecord> = read(state, &answer_key(serial_digest))?;
    Ok(record.filter(|AnswerRecord { answer, .. }| match answer.pinned_responder {
        Some(responder) => Authority::pinned(cluster, ca).is_some_and(|authority| authority.pins(responder)),
        None => answer.status.is_final() || cluster.ocsp_responders(ca).is_some(),
    }))
}

/// Returns whether a card's answer shows it as revoked or on hold, and until when its open sessions may rely on it.
pub(in crate::registry) fn status_of(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    ca: SpkiHash,
    serial_digest: Sha256,
) -> Result<(bool, Option<UnixMillis>), StateStoreError> {
    let Some(AnswerRecord { answer, .. }) = answer_of(state, cluster, ca, serial_digest)? else {
        return Ok((false, None));
    };
    let is_revoked = answer.status != CertificateStatus::Good;
    let counts = is_revoked || recovery_after(state, answer.this_update)?.is_none();
    Ok((is_revoked, counts.then(|| answer.sessions_until(&cluster.policy))))
}

/// As the first half of [`status_of`]. It reads the cluster only for a revoked card, because lists look at every card.
pub(in crate::registry) fn is_answered_revoked(
    state: &impl StateStore,
    card: &AuthenticatorRecord,
) -> Result<bool, StateStoreError> {
    let record: Option<AnswerRecord> = read(state, &answer_key(card.serial_digest))?;
    Ok(record.is_some_and(|record| record.answer.status != CertificateStatus::Good)
        && answer_of(state, &state.cluster()?, card.issuer, card.serial_digest)?.is_some())
}

/// Checks that a card of a CA that goes by OCSP may log in or be bound at `now`.
pub(in crate::registry) fn check_good(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    (ca, serial_digest): (SpkiHash, Sha256),
    now: UnixMillis,
) -> Result<(), ApplyAbort> {
    let Some(AnswerRecord { answer, .. }) = answer_of(state, cluster, ca, serial_digest)? else {
        return Err(missing(cluster, ca, "the sites have none".to_owned()).into());
    };
    if answer.status != CertificateStatus::Good {
        return Err(Refusal::CardRevoked.into());
    }
    check_fresh(cluster, ca, answer.fresh_until(&cluster.policy), now)?;
    if let Some(recovered) = recovery_after(state, answer.this_update)? {
        let reason = format!(
            "the answer's thisUpdate, {}, is not later than the recovery at {recovered}; wait for the responder's next \
             list, or let the CA accept this one (`warifu anchors accept-answers`)",
            answer.this_update
        );
        return Err(missing(cluster, ca, reason).into());
    }
    Ok(())
}

/// Checks that the card of an open session may still sign, by the signing node's own clock. It ignores the answer's
/// nextUpdate, so that an outage of the responder stops no session. A session that was opened before its CA went over to
/// OCSP has no answer, and signs on while the CRL is fresh.
pub(crate) fn session_answer(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    card: &AuthenticatorRecord,
    is_crl_fresh: bool,
    now: UnixMillis,
) -> Result<Result<(), Refusal>, StateStoreError> {
    Ok(match status_of(state, cluster, card.issuer, card.serial_digest)? {
        (true, _) => Err(Refusal::CardRevoked),
        (false, Some(until)) => check_fresh(cluster, card.issuer, until, now),
        (false, None) if is_crl_fresh => Ok(()),
        (false, None) => Err(missing(cluster, card.issuer, "the sites have none".to_owned())),
    })
}

/// Checks that the old card of a handover, which ends at `ends`, was renewed or has run out, and was not reported lost.
pub(in crate::registry) fn check_handed_over(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    (card, ends): (&AuthenticatorRecord, UnixMillis),
    now: UnixMillis,
) -> Result<(), ApplyAbort> {
    let answer = answer_of(state, cluster, card.issuer, card.serial_digest)?.map(|record| record.answer);
    match answer {
        Some(answer) if answer.status == CertificateStatus::Superseded => {
            Ok(check_fresh(cluster, card.issuer, answer.fresh_until(&cluster.policy), now)?)
        }
        Some(answer) if answer.status != CertificateStatus::Good => Err(Refusal::CardRevoked.into()),
        Some(answer) if now > ends && answer.this_update >= ends.minus(LAST_GOOD_MILLIS) => Ok(()),
        _ if now > ends => {
            let reason = "no OCSP answer shows the old card as good in the 72 hours before it expired; the holder must \
                          apply without a code";
            Err(Refusal::CardRefused { reason: reason.to_owned() }.into())
        }
        _ => Err(missing(cluster, card.issuer, "none shows the old card as superseded".to_owned()).into()),
    }
}

fn check_fresh(cluster: &ClusterRecord, ca: SpkiHash, until: UnixMillis, now: UnixMillis) -> Result<(), Refusal> {
    if now > until { Err(missing(cluster, ca, format!("the last one is stale since {until}"))) } else { Ok(()) }
}

/// Returns the time of the latest recovery if a "good" of this date may be outdated by an answer that the lost log had.
fn recovery_after(state: &impl StateStore, this_update: UnixMillis) -> Result<Option<UnixMillis>, StateStoreError> {
    let recovered: Option<UnixMillis> = read(state, &[table::RECOVERED])?;
    let Some(recovered) = recovered.filter(|at| this_update <= *at) else { return Ok(None) };
    let accepted: Option<UnixMillis> = read(state, &[table::ANSWERS_ACCEPTED])?;
    Ok(accepted.is_none_or(|since| this_update < since).then_some(recovered))
}

fn missing(cluster: &ClusterRecord, ca: SpkiHash, reason: String) -> Refusal {
    let issuer = Authority::pinned(cluster, ca).map_or_else(
        || format!("the CA with key {ca}"),
        |authority| generation_name(&cluster.anchors, &authority.certificate.subject().to_string(), ca),
    );
    Refusal::OcspMissing { issuer, reason }
}
