//! The replicated state of key generation: the broadcast channel of round 1, the hashes of round 2, and the
//! confirmations.

use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::CEREMONY_ATTEMPTS_MAX;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    Blob, CeremonyAbort, CeremonyConfirm, CeremonyId, CeremonyOverdue, CredentialId, NodeId, NodeSigned, NodeStatement,
    Refusal, Round1, Round2Hashes, Sha256,
};
use warifu_threshold::ed25519::PublicPackage;

use super::refresh;
use crate::registry::ceremony::orders;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials;
use crate::registry::nodes::check_signature;
use crate::registry::reader::{CeremonyMessage, Registry, ceremony_message_key, encode, key, table};
use crate::registry::records::{CeremonyKind, CeremonyRecord, CeremonyStep, CredentialKey, EpochMade};
use crate::registry::refusals::{check_participant, malformed};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

pub(in crate::registry) fn start<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CeremonyId,
    (kind, opened_by): (CeremonyKind, Option<NodeId>),
    credentials: Vec<CredentialId>,
    candidates: Vec<NodeId>,
) {
    let deadline = context.step_deadline();
    let record = CeremonyRecord { opened_by, ..CeremonyRecord::opened(kind, credentials, candidates, deadline) };
    write(state, id, &record);
    state.put(key(table::CEREMONY_OPEN, &[id.as_ref()]), Vec::new());
}

pub(in crate::registry) fn round1<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<Round1>,
) -> Result<Applied, ApplyAbort> {
    let body = &message.body;
    let mut record = current(state, context, message, body.ceremony, body.attempt, CeremonyStep::Round1)?;
    check_packages(&record, body.packages.len())?;
    note(&mut record.round1, message.node)?;
    state
        .put(ceremony_message_key(body.ceremony, body.attempt, CeremonyMessage::Round1, message.node), encode(message));
    if record.round1.len() == record.participants.len() {
        record.step = CeremonyStep::Round2;
        context.renew(&mut record.deadline);
    }
    write(state, body.ceremony, &record);
    Ok(Applied::Done)
}

pub(in crate::registry) fn round2_hashes<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<Round2Hashes>,
) -> Result<Applied, ApplyAbort> {
    let body = &message.body;
    let mut record = current(state, context, message, body.ceremony, body.attempt, CeremonyStep::Round2)?;
    let recipients: Vec<NodeId> = record.participants.iter().copied().filter(|node| *node != message.node).collect();
    if !body.hashes.iter().map(|(node, _)| *node).eq(recipients) {
        return Err(Refusal::CeremonyPackages { expected: record.participants.len() as u64 - 1 }.into());
    }
    note(&mut record.round2, message.node)?;
    state.put(
        ceremony_message_key(body.ceremony, body.attempt, CeremonyMessage::Round2Hashes, message.node),
        encode(message),
    );
    if record.round2.len() == record.participants.len() {
        record.step = CeremonyStep::Confirm;
        context.renew(&mut record.deadline);
    }
    write(state, body.ceremony, &record);
    Ok(Applied::Done)
}

pub(in crate::registry) fn confirm<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<CeremonyConfirm>,
) -> Result<Applied, ApplyAbort> {
    let body = &message.body;
    let mut record = current(state, context, message, body.ceremony, body.attempt, CeremonyStep::Confirm)?;
    check_packages(&record, body.public_key_packages.len())?;
    let outcome = Sha256::new(sha256(&encode(&(body.transcript, &body.public_key_packages))));
    note(&mut record.confirmed, message.node)?;
    let place = record.confirmed.partition_point(|node| *node < message.node);
    record.outcomes.insert(place, outcome);
    if record.confirmed.len() < record.participants.len() {
        write(state, body.ceremony, &record);
        return Ok(Applied::Done);
    }
    // Outcomes are compared only when all have confirmed, so that the first one does not decide for the others.
    if record.outcomes.iter().any(|other| *other != outcome) {
        let leaving = minority(&record);
        restart(state, context, body.ceremony, record, &leaving)?;
        return Ok(Applied::Done);
    }
    if record.kind == CeremonyKind::Refresh {
        refresh::switch(state, context, body.ceremony, record, &body.public_key_packages)?;
        return Ok(Applied::Done);
    }
    let stores = state.store_numbers()?;
    for (id, package) in record.credentials.iter().zip(&body.public_key_packages) {
        let mut credential = credentials::existing(state, *id)?;
        let group_key = group_key(&record, context, package)?;
        credential.key = Some(CredentialKey { group_key, public_key_package: package.clone() });
        state.put(key(table::GROUP_KEY, &[&group_key]), encode(id));
        credential.share_nodes = stores.holdings(&record.participants);
        credential.epoch_made = EpochMade { index: context.index, at: context.now, given: record.participants.clone() };
        credential.state = CredentialState::Generated;
        credentials::write_changed(state, *id, credential);
    }
    record.step = CeremonyStep::Done;
    finish(state, body.ceremony, &record)?;
    Ok(Applied::Done)
}

/// A participant gives an attempt up, which costs its own place and nobody else's.
pub(in crate::registry) fn abort<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<CeremonyAbort>,
) -> Result<Applied, ApplyAbort> {
    let body = &message.body;
    check_signature(context, message)?;
    let record = at_attempt(state, body.ceremony, body.attempt)?;
    check_participant(&record.participants, message.node)?;
    restart(state, context, body.ceremony, record, &[message.node])?;
    Ok(Applied::Done)
}

/// Goes on without the participants that have missed the deadline. The log's time decides, and not the clock of the
/// node that reports it.
pub(in crate::registry) fn overdue<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<CeremonyOverdue>,
) -> Result<Applied, ApplyAbort> {
    let body = &message.body;
    check_signature(context, message)?;
    let record = at_attempt(state, body.ceremony, body.attempt)?;
    check_participant(&record.participants, message.node)?;
    if context.now < record.deadline {
        return Err(Refusal::CeremonyNotOverdue { deadline: record.deadline }.into());
    }
    let spoken = match record.step {
        CeremonyStep::Round1 => &record.round1,
        CeremonyStep::Round2 => &record.round2,
        CeremonyStep::Confirm | CeremonyStep::Done | CeremonyStep::Failed | CeremonyStep::Switch => &record.confirmed,
    };
    let leaving: Vec<NodeId> = record.participants.iter().copied().filter(|node| !spoken.contains(node)).collect();
    restart(state, context, body.ceremony, record, &leaving)?;
    Ok(Applied::Done)
}

/// The participants that confirmed something else than most did.
fn minority(record: &CeremonyRecord) -> Vec<NodeId> {
    let votes = |outcome: &Sha256| record.outcomes.iter().filter(|other| *other == outcome).count();
    let most = record.outcomes.iter().max_by_key(|outcome| (votes(outcome), **outcome));
    let said = record.confirmed.iter().zip(&record.outcomes);
    said.filter(|(_, outcome)| Some(*outcome) != most).map(|(node, _)| *node).collect()
}

/// Begins the next attempt without `leaving`, or ends the ceremony after the last, or when too few are left for any.
pub(in crate::registry) fn restart<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CeremonyId,
    mut record: CeremonyRecord,
    leaving: &[NodeId],
) -> Result<(), ApplyAbort> {
    drop_messages(state, id)?;
    // With t + 1 shares, a key can still sign and be repaired after the loss of one.
    let enough = usize::from(context.cluster.threshold.0) + 1;
    record.participants.retain(|node| !leaving.contains(node));
    if record.participants.len() < enough {
        // Absent nodes may be back, so all begin again: the whole roster for a new key, and the nodes with shares for a
        // refresh.
        match record.kind {
            CeremonyKind::Generate => record.candidates = context.cluster.node_ids(),
            CeremonyKind::Refresh => refresh::keep_share_nodes(state, context, &mut record)?,
        }
        record.participants.clone_from(&record.candidates);
    }
    record.attempt += 1;
    record.deadline = context.step_deadline();
    record.step = CeremonyStep::Round1;
    record.round1.clear();
    record.round2.clear();
    record.confirmed.clear();
    record.outcomes.clear();
    if record.attempt > CEREMONY_ATTEMPTS_MAX || record.participants.len() < enough {
        fail(state, id, record)
    } else {
        write(state, id, &record);
        Ok(())
    }
}

/// Restarts the attempts of a node that has left the roster or lost its store, because the shares that it confirmed are
/// gone. `context` has the cluster without it.
pub(in crate::registry) fn leave<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    gone: NodeId,
) -> Result<(), ApplyAbort> {
    for (id, record) in state.open_ceremonies(usize::MAX)? {
        if record.participants.contains(&gone) && record.step != CeremonyStep::Switch {
            restart(state, context, id, record, &[gone])?;
        }
    }
    Ok(())
}

fn current<S: StateStore, T: NodeStatement>(
    state: &S,
    context: &Context<'_>,
    message: &NodeSigned<T>,
    id: CeremonyId,
    attempt: u32,
    step: CeremonyStep,
) -> Result<CeremonyRecord, ApplyAbort> {
    check_signature(context, message)?;
    let record = at_attempt(state, id, attempt)?;
    check_participant(&record.participants, message.node)?;
    if record.step != step {
        return Err(Refusal::CeremonyStep.into());
    }
    Ok(record)
}

pub(super) fn at_attempt<S: StateStore>(
    state: &S,
    ceremony: CeremonyId,
    attempt: u32,
) -> Result<CeremonyRecord, ApplyAbort> {
    let record = state
        .ceremony(ceremony)?
        .filter(|record| record.attempt == attempt)
        .ok_or(Refusal::CeremonyUnknown { ceremony })?;
    match record.step {
        CeremonyStep::Done | CeremonyStep::Failed | CeremonyStep::Switch => Err(Refusal::CeremonyStep.into()),
        CeremonyStep::Round1 | CeremonyStep::Round2 | CeremonyStep::Confirm => Ok(record),
    }
}

fn check_packages(record: &CeremonyRecord, count: usize) -> Result<(), Refusal> {
    let expected = record.credentials.len();
    if count == expected { Ok(()) } else { Err(Refusal::CeremonyPackages { expected: expected as u64 }) }
}

pub(in crate::registry) fn note(spoken: &mut Vec<NodeId>, node: NodeId) -> Result<(), Refusal> {
    if spoken.contains(&node) {
        return Err(Refusal::CeremonyDuplicate { node });
    }
    spoken.push(node);
    spoken.sort_unstable();
    Ok(())
}

pub(super) fn group_key(record: &CeremonyRecord, context: &Context<'_>, package: &Blob) -> Result<[u8; 32], Refusal> {
    let unusable = |reason| malformed("a public key package", reason);
    let package = PublicPackage::decode(package.as_slice()).map_err(|_| unusable("it cannot be decoded"))?;
    if package.len() != record.participants.len() || package.threshold() != Some(u16::from(context.cluster.threshold.0))
    {
        return Err(unusable("it is for other participants or another threshold"));
    }
    package.group_key().ok_or_else(|| unusable("it has no group key"))
}

/// Gives a ceremony up. The credentials of a key generation are deleted, so that their holders can be enrolled again.
pub(in crate::registry) fn fail<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CeremonyId,
    mut record: CeremonyRecord,
) -> Result<(), ApplyAbort> {
    record.step = CeremonyStep::Failed;
    if record.kind == CeremonyKind::Generate {
        record.credentials.iter().try_for_each(|id| credentials::forget(state, *id))?;
    }
    finish(state, id, &record)
}

pub(in crate::registry) fn finish<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CeremonyId,
    record: &CeremonyRecord,
) -> Result<(), ApplyAbort> {
    drop_messages(state, id)?;
    if record.kind == CeremonyKind::Refresh {
        record
            .credentials
            .iter()
            .for_each(|credential| state.delete(key(table::CREDENTIAL_CEREMONY, &[credential.as_ref()])));
    }
    orders::forget(state, id)?;
    state.delete(key(table::CEREMONY_OPEN, &[id.as_ref()]));
    match record.opened_by {
        // Its id is a log index and cannot be replayed, so its record is not needed.
        Some(_) => state.delete(key(table::CEREMONY, &[id.as_ref()])),
        None => write(state, id, record),
    }
    Ok(())
}

pub(super) fn drop_messages<S: StateStore>(state: &mut Overlay<'_, S>, id: CeremonyId) -> Result<(), StateStoreError> {
    state.delete_prefix(&key(table::CEREMONY_MESSAGE, &[id.as_ref()]))
}

/// Returns the id of a ceremony that no order names: the index of the entry that opens it. It never recurs, so messages
/// of an ended ceremony count in no other.
pub(in crate::registry) fn id_of_entry(context: &Context<'_>) -> CeremonyId {
    CeremonyId::new(u128::from(context.index).to_be_bytes())
}

pub(in crate::registry) fn write<S: StateStore>(state: &mut Overlay<'_, S>, id: CeremonyId, record: &CeremonyRecord) {
    state.put(key(table::CEREMONY, &[id.as_ref()]), encode(record));
}
