//! The steps of the open attempt, and its end.

use warifu_protocol::packet::PUBLIC_KEY_BYTES;
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    Blob, CredentialId, NodeId, NodeSigned, Refusal, RsaRefresh, RsaRefreshFault, RsaRefreshMessage, Sha256,
};
use warifu_threshold::rsa::refresh::{Candidate, Piece, SeedHashes};

use super::reads::{Item, RsaRefreshReads as _, damaged};
use super::start::start;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials;
use crate::registry::key_reads::KeyReads as _;
use crate::registry::nodes::check_signature;
use crate::registry::reader::{Registry as _, encode, key, read, table};
use crate::registry::records::{
    EpochMade, MemberKeys, PreviousEpoch, RsaRefreshFailures, RsaRefreshRecord, RsaRefreshStep, VoidCause,
};
use crate::registry::refusals::{check_participant, malformed};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Pause after every set of dealers has failed, so that a refresh which cannot succeed does not fill the log.
const PAUSE_MILLIS: u64 = 60_000;
/// Time for the receipts. Past it the refresh counts as stalled, and nothing else happens.
const RECEIPTS_MILLIS: u64 = 60_000;

/// Applies a site's message.
pub(in crate::registry) fn apply<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &NodeSigned<RsaRefresh>,
) -> Result<Applied, ApplyAbort> {
    use {RsaRefreshMessage as Message, RsaRefreshStep as Step};

    check_signature(context, signed)?;
    let (node, RsaRefresh { epoch, message }) = (signed.node, &signed.body);
    if let Message::Start { credentials } = message {
        let record = start(state, context, *epoch, credentials)?;
        write(state, &record);
        return Ok(Applied::Done);
    }
    let mut record = state.rsa_refresh()?.filter(|record| record.epoch == *epoch).ok_or(Refusal::CeremonyStep)?;
    match (message, record.step) {
        (Message::Keys { one_time_key, seed_hashes }, Step::Keys) => {
            let logged = MemberKeys { one_time_key: one_time_key.clone(), seed_hashes: seed_hashes.clone() };
            keys(state, context, record, node, &logged)?;
        }
        (Message::Pieces(logged), Step::Pieces) => pieces(state, context, record, node, logged)?,
        (Message::Confirm { outcome }, Step::Confirm { outcome: expected }) => {
            heard(&mut record, node)?;
            if *outcome != expected {
                return Err(malformed("the outcome", "it does not match the pieces in the log").into());
            }
            if record.awaited.is_empty() {
                switch(state, context, &mut record)?;
            }
            write(state, &record);
        }
        (Message::Receipt, Step::Switch) => {
            heard(&mut record, node)?;
            retire_if_complete(state, &record)?;
        }
        (Message::Abort(fault), Step::Keys | Step::Pieces | Step::Confirm { .. }) => {
            abort(state, context, &record, node, *fault)?;
        }
        (Message::Overdue, Step::Keys | Step::Pieces | Step::Confirm { .. }) => {
            if context.now < record.deadline {
                return Err(Refusal::CeremonyNotOverdue { deadline: record.deadline }.into());
            }
            void(state, context, &record, VoidCause::Overdue, record.awaited.clone())?;
        }
        _ => return Err(Refusal::CeremonyStep.into()),
    }
    Ok(Applied::Done)
}

fn keys<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    mut record: RsaRefreshRecord,
    node: NodeId,
    logged: &MemberKeys,
) -> Result<(), ApplyAbort> {
    heard(&mut record, node)?;
    if logged.one_time_key.len() > PUBLIC_KEY_BYTES {
        return Err(malformed("a one-time key", "it is too long").into());
    }
    let has_right_length = if record.dealers.contains(&node) {
        SeedHashes::decode(record.attempt()?, logged.seed_hashes.as_slice()).is_ok()
    } else {
        logged.seed_hashes.is_empty()
    };
    if !has_right_length {
        return Err(malformed(
            "the hashes of the seeds",
            "a dealer must send one for each share, and other nodes must send none",
        )
        .into());
    }
    state.put(Item::Keys(node).key(), encode(logged));
    if record.awaited.is_empty() {
        record.awaited.clone_from(&record.dealers);
        (record.step, record.deadline) = (RsaRefreshStep::Pieces, context.step_deadline());
    }
    write(state, &record);
    Ok(())
}

fn pieces<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    mut record: RsaRefreshRecord,
    dealer: NodeId,
    logged: &[Blob],
) -> Result<(), ApplyAbort> {
    check_participant(&record.dealers, dealer)?;
    heard(&mut record, dealer)?;
    if logged.len() != record.keys.len() {
        return Err(Refusal::CeremonyPackages { expected: record.keys.len() as u64 }.into());
    }
    let attempt = record.attempt()?;
    for ((id, _), piece) in record.keys.iter().zip(logged) {
        Piece::decode(attempt, dealer.get(), state.rsa_key(*id)?.key(), piece.as_slice())
            .map_err(|error| malformed("a piece", &error.to_string()))?;
    }
    state.put(Item::Pieces(dealer).key(), encode(&logged));
    if record.awaited.is_empty() {
        let candidates = state.rsa_candidates(&record)?;
        if let Some(((id, _), _)) = record.keys.iter().zip(&candidates).find(|(_, candidate)| candidate.is_none()) {
            return Ok(wrong_key(state, context, &record, *id)?);
        }
        let outcome = Sha256::new(attempt.outcome(candidates.iter().flatten().map(Candidate::state)));
        record.awaited.clone_from(&record.members);
        (record.step, record.deadline) = (RsaRefreshStep::Confirm { outcome }, context.step_deadline());
    }
    write(state, &record);
    Ok(())
}

/// Brings the new epoch into use beside the old one.
fn switch<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    record: &mut RsaRefreshRecord,
) -> Result<(), StateStoreError> {
    let (stores, candidates) = (state.store_numbers()?, state.rsa_candidates(record)?);
    for ((id, _), candidate) in record.keys.iter().zip(candidates) {
        let mut credential = state.key_record(*id)?.ok_or_else(|| damaged("a credential is missing"))?;
        let (Some(public), Some(candidate)) = (&mut credential.key, candidate) else {
            return Err(damaged("a confirmed key has no state"));
        };
        state.put(Item::Previous(*id).key(), encode(public));
        public.public_key_package = Blob(candidate.state().encode());
        let share_nodes = std::mem::replace(&mut credential.share_nodes, stores.holdings(&record.members));
        // Nodes apply the switch at different times, so the old epoch signs until all have sent their receipts.
        credential.previous = Some(PreviousEpoch { epoch: credential.epoch, share_nodes });
        credential.epoch = record.epoch;
        // An order that came after the start is not served by seeds that were drawn before it.
        credential.epoch_made = EpochMade { index: record.started, at: context.now, given: record.members.clone() };
        let ordered = key(table::RSA_REFRESH_ORDERED, &[id.as_ref()]);
        if read::<_, u64>(state, &ordered)?.is_some_and(|index| index < record.started) {
            state.delete(ordered);
        }
        state.delete(key(table::RSA_REFRESH_ALONE, &[id.as_ref()]));
        credentials::write_unversioned(state, *id, &credential)?;
    }
    state.delete(key(table::RSA_REFRESH_FAILURES, &[]));
    record.awaited.clone_from(&record.members);
    (record.step, record.deadline) = (RsaRefreshStep::Switch, context.now.plus(RECEIPTS_MILLIS));
    Ok(())
}

/// Ends the old epoch once no receipt is awaited.
fn retire_if_complete<S: StateStore>(
    state: &mut Overlay<'_, S>,
    record: &RsaRefreshRecord,
) -> Result<(), StateStoreError> {
    if !record.awaited.is_empty() {
        write(state, record);
        return Ok(());
    }
    for (id, _) in &record.keys {
        if let Some(mut credential) = state.key_record(*id)? {
            credential.previous = None;
            credentials::write_unversioned(state, *id, &credential)?;
        }
    }
    close(state)
}

fn abort<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    record: &RsaRefreshRecord,
    node: NodeId,
    fault: RsaRefreshFault,
) -> Result<(), ApplyAbort> {
    check_participant(&record.members, node)?;
    let (cause, named) = match fault {
        RsaRefreshFault::Own => (VoidCause::Aborted, vec![node]),
        RsaRefreshFault::ForeignKey => (VoidCause::ForeignKey, vec![node]),
        RsaRefreshFault::Site(accused) => {
            check_participant(&record.members, accused)?;
            // Only these two saw the seeds, so the log cannot tell which of them lies, and names both.
            (VoidCause::Disputed, record.members.iter().copied().filter(|it| [node, accused].contains(it)).collect())
        }
        RsaRefreshFault::Key(id) => {
            if !matches!(record.step, RsaRefreshStep::Confirm { .. }) {
                return Err(Refusal::CeremonyStep.into());
            }
            let mut keys = record.keys.iter().zip(state.rsa_candidates(record)?);
            let (_, candidate) =
                keys.find(|((named, _), _)| *named == id).ok_or(Refusal::CredentialUnknown { credential: id })?;
            // The pieces are public, so every node checks the accusation and does not take the accuser's word.
            if candidate.is_none_or(|candidate| candidate.check().is_err()) {
                return Ok(wrong_key(state, context, record, id)?);
            }
            (VoidCause::FalseAccusation, vec![node])
        }
    };
    Ok(void(state, context, record, cause, named)?)
}

/// The dealers' pieces do not make up this key. It is tried alone from now on.
fn wrong_key<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    record: &RsaRefreshRecord,
    id: CredentialId,
) -> Result<(), StateStoreError> {
    state.put(key(table::RSA_REFRESH_ALONE, &[id.as_ref()]), Vec::new());
    void(state, context, record, VoidCause::WrongShares, record.dealers.clone())
}

fn void<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    record: &RsaRefreshRecord,
    cause: VoidCause,
    named: Vec<NodeId>,
) -> Result<(), StateStoreError> {
    let count = state.rsa_refresh_failures()?.map_or(0, |failures| failures.count).wrapping_add(1);
    let paused_until = context.now.plus(if record.is_last_turn { PAUSE_MILLIS } else { 0 });
    let failures = RsaRefreshFailures { count, cause, named, paused_until };
    state.put(key(table::RSA_REFRESH_FAILURES, &[]), encode(&failures));
    close(state)
}

/// A node leaves the roster or loses its store. It may be why attempts failed, so the next one starts without a pause.
pub(in crate::registry) fn leave<S: StateStore>(
    state: &mut Overlay<'_, S>,
    gone: NodeId,
) -> Result<(), StateStoreError> {
    state.delete(key(table::RSA_REFRESH_FAILURES, &[]));
    match state.rsa_refresh()?.filter(|record| record.members.contains(&gone)) {
        Some(mut record) if record.step == RsaRefreshStep::Switch => {
            record.awaited.retain(|node| *node != gone);
            retire_if_complete(state, &record)
        }
        Some(_) => close(state),
        None => Ok(()),
    }
}

/// A key is destroyed. Its dealers erase their shares, so an attempt that has it and has not switched is void.
pub(in crate::registry) fn key_destroyed<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
) -> Result<(), StateStoreError> {
    state.delete(key(table::RSA_REFRESH_ORDERED, &[id.as_ref()]));
    state.delete(key(table::RSA_REFRESH_ALONE, &[id.as_ref()]));
    let is_void = |record: RsaRefreshRecord| {
        record.step != RsaRefreshStep::Switch && record.keys.iter().any(|(named, _)| *named == id)
    };
    if state.rsa_refresh()?.is_some_and(is_void) { close(state) } else { Ok(()) }
}

/// Notes a member's message of this step. Only its first one counts.
fn heard(record: &mut RsaRefreshRecord, node: NodeId) -> Result<(), Refusal> {
    check_participant(&record.members, node)?;
    let place = record.awaited.iter().position(|awaited| *awaited == node);
    record.awaited.remove(place.ok_or(Refusal::CeremonyDuplicate { node })?);
    Ok(())
}

fn write<S: StateStore>(state: &mut Overlay<'_, S>, record: &RsaRefreshRecord) {
    state.put(key(table::RSA_REFRESH, &[]), encode(record));
}

/// Deletes the open attempt with all that it keeps.
fn close<S: StateStore>(state: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    state.delete_prefix(&[table::RSA_REFRESH])
}
