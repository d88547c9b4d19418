//! The answers that come into the log, and what a recovery and an operator's order do to the stored ones.

use warifu_pki::ocsp::{Authority, CertificateStatus, OcspAnswer};
use warifu_pki::{CertificateSerial, serial_digest};
use warifu_protocol::canonical::sha256;
use warifu_protocol::card_status::CardAnswer;
use warifu_protocol::printable::error_chain;
use warifu_protocol::wire::Applied;
use warifu_protocol::{Blob, ObjectVersion, Refusal, Sha256, SpkiHash, UnixMillis};

use super::stored::{AnswerRecord, answer_key, answer_of};
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::handover::voiding;
use crate::registry::reader::{Registry as _, decode, encode, prefix_end, read, table};
use crate::registry::records::SerialOwner;
use crate::registry::store::{Overlay, StateStore, StateStoreError};
use crate::registry::{bindings, card_validity};

/// Records that one answer looks at to clear them away: more than one, so that they cannot pile up.
const LOOKED_AT_PER_ANSWER: usize = 8;

/// Applies an answer that comes by itself. The card need not be bound, because its binding may follow.
pub(in crate::registry) fn apply<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    CardAnswer { card, answer }: &CardAnswer,
) -> Result<Applied, ApplyAbort> {
    let serial = CertificateSerial::new(card.serial.as_slice()).map_err(|error| refused(&error))?;
    take(state, context, card.ca, &serial, answer)?;
    clear_unbound(state, context, serial_digest(card.ca, &serial))?;
    Ok(Applied::Done)
}

/// Verifies an answer, and stores it unless the stored one outranks it.
pub(in crate::registry) fn take<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    ca: SpkiHash,
    serial: &CertificateSerial,
    der: &Blob,
) -> Result<(), ApplyAbort> {
    let authority = Authority::pinned(context.cluster, ca).ok_or(Refusal::OcspUnsupported)?;
    let verified = authority.verify(der.as_slice(), serial, context.now, &context.cluster.policy);
    let (answer, digest) = (verified.map_err(|error| refused(&error))?, serial_digest(ca, serial));
    if is_good_after_the_end(&*state, digest, &answer)? {
        return Ok(());
    }
    let known = answer_of(&*state, context.cluster, ca, digest)?;
    let brought = AnswerRecord { answer, hash: Sha256::new(sha256(der.as_slice())) };
    let mut record = known.filter(|known| !answer.replaces(&known.answer)).unwrap_or(brought);
    // The CA's own revocation must outlast the pin of a responder that says the same, whichever came first.
    if known.iter().chain([&brought]).any(|one| one.answer.status.is_final() && one.answer.pinned_responder.is_none()) {
        record.answer.pinned_responder = None;
    }
    if known == Some(record) {
        return Ok(());
    }
    state.put(answer_key(digest), encode(&record));
    let answer = record.answer;
    if answer.status != CertificateStatus::Good
        && let Some(SerialOwner::Card(credential)) = state.serial_owner(digest)?
    {
        bindings::end_revoked_card(state, credential, digest)?;
        voiding::follow_answer(state, context, digest, answer.status == CertificateStatus::Superseded)?;
    }
    Ok(())
}

/// A responder may forget a revocation once the certificate has expired.
fn is_good_after_the_end(
    state: &impl StateStore,
    digest: Sha256,
    answer: &OcspAnswer,
) -> Result<bool, StateStoreError> {
    let ends = card_validity::kept(state, digest)?.map(|(ends, _)| ends);
    Ok(answer.status == CertificateStatus::Good && ends.is_some_and(|ends| ends < answer.this_update))
}

/// Deletes old answers about cards that are not bound. No earlier "good" about them could be replayed any more. Digests
/// are spread evenly, so those that follow this one are a fair sample.
fn clear_unbound<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    after: Sha256,
) -> Result<(), StateStoreError> {
    for (key, value) in state.scan(&prefix_end(&answer_key(after)), &[table::CARD_ANSWER + 1], LOOKED_AT_PER_ANSWER)? {
        let AnswerRecord { answer, .. } = decode(&value)?;
        if answer.sessions_until(&context.cluster.policy) < context.now
            && let Some(digest) = key.last_chunk().copied().map(Sha256::new)
            && state.serial_owner(digest)?.is_none()
        {
            state.delete(key);
        }
    }
    Ok(())
}

/// Lets "good" count from an earlier time than that of the latest recovery.
pub(in crate::registry) fn accept<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    since: UnixMillis,
    roster: ObjectVersion,
) -> Result<Applied, ApplyAbort> {
    if roster != context.cluster.roster_version {
        return Err(Refusal::ObjectVersionMoved { written: roster, current: context.cluster.roster_version }.into());
    }
    if read::<_, UnixMillis>(state, &[table::RECOVERED])?.is_none() {
        let reason = "the cluster was never recovered, so every fresh answer counts already".to_owned();
        return Err(Refusal::AnchorsRefused { reason }.into());
    }
    state.put(vec![table::ANSWERS_ACCEPTED], encode(&since));
    Ok(Applied::Done)
}

/// Carries one stored answer through a recovery. A "good" is dropped, because the lost log may have had a revocation.
/// The others keep no future time, which would outrank every new answer.
pub(in crate::registry) fn recover<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
    key: Vec<u8>,
    value: &[u8],
) -> Result<(), ApplyAbort> {
    let mut record: AnswerRecord = decode(value)?;
    if record.answer.status == CertificateStatus::Good {
        state.delete(key);
    } else {
        record.answer.this_update = record.answer.this_update.min(now);
        record.answer.produced_at = record.answer.produced_at.min(now);
        state.put(key, encode(&record));
    }
    Ok(())
}

fn refused(error: &dyn std::error::Error) -> Refusal {
    Refusal::OcspRefused { reason: error_chain(error) }
}
