//! The replicated state of repairs: the receiver, the helpers, the checks of the helpers' commitments, and blame.

use std::collections::BTreeSet;

use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::{REPAIR_ATTEMPTS_MAX, REPAIRS_OPEN_MAX};
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    Blob, CeremonyId, CredentialId, NodeId, NodeSigned, Refusal, RepairAbort, RepairAccusation, RepairCommitments,
    RepairConfirm, RepairPartKind, RepairStart, Sha256,
};
use warifu_threshold::ed25519::PublicPackage;
use warifu_threshold::ed25519::repair::{PointBytes, commitments_fit, interpolate, scalar_fits};

use super::{generation, refresh};
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials;
use crate::registry::key_reads::KeyReads as _;
use crate::registry::nodes::check_signature;
use crate::registry::old_rules::StampRule;
use crate::registry::reader::{Registry, encode, key, repair_message_key, table};
use crate::registry::records::{CredentialRecord, RepairBasis, RepairRecord};
use crate::registry::refusals::{malformed, too_large};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

pub(in crate::registry) fn start<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<RepairStart>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let (receiver, body) = (message.node, &message.body);
    // The receiver must have started on its present store, which is to get the shares.
    let started = Registry::node(state, receiver)?.is_some_and(|record| record.incarnation > 0);
    if !started {
        return Err(Refusal::NodeUnknown { node: receiver }.into());
    }
    refresh::check_named(&body.credentials)?;
    if state.open_repairs()?.iter().filter(|(_, record)| record.receiver == receiver).count() >= REPAIRS_OPEN_MAX {
        return Err(too_large("the number of open repairs for one node", REPAIRS_OPEN_MAX).into());
    }
    let stores = state.store_numbers()?;
    let holding = stores.holding(receiver).ok_or(Refusal::NodeUnknown { node: receiver })?;
    let mut records = Vec::with_capacity(body.credentials.len());
    for id in &body.credentials {
        let record = credentials::existing_key(state, *id)?;
        if !record.is_share_missing(receiver, &stores) {
            return Err(Refusal::ShareNotMissing { node: receiver, credential: *id }.into());
        }
        if context.stamp.has(StampRule::NewSitesWait)
            && record.waits_for_refresh(receiver, &stores, context.cluster.threshold)
        {
            let needs = "a refresh first, because a removed node holds some of the current shares";
            return Err(credentials::wrong_state(&record, needs).into());
        }
        if state.ceremony_of(*id)?.is_some() {
            return Err(Refusal::CredentialInCeremony { credential: *id }.into());
        }
        records.push((*id, record));
    }
    let threshold = usize::from(context.cluster.threshold.0);
    let mut candidates = context.cluster.node_ids();
    candidates.retain(|node| records.iter().all(|(_, record)| stores.holds(&record.share_nodes, *node)));
    if candidates.len() < threshold {
        return Err(Refusal::HoldersTooFew { needed: threshold as u64 }.into());
    }
    let ceremony = generation::id_of_entry(context);
    let basis = basis(&records, &candidates, receiver, threshold)?;
    state.put(key(table::REPAIR_MESSAGE, &[ceremony.as_ref()]), encode(&basis));
    for (id, _) in &records {
        state.put(key(table::CREDENTIAL_CEREMONY, &[id.as_ref()]), encode(&ceremony));
    }
    let mut record = RepairRecord {
        receiver,
        boot: body.boot,
        store_number: holding.store_number,
        credentials: records.iter().map(|(id, record)| (*id, record.epoch)).collect(),
        demerits: vec![0; candidates.len()],
        candidates,
        attempt: 0,
        helpers: Vec::new(),
        committed: Vec::new(),
        deadline: context.now,
    };
    next_attempt(state, context, ceremony, &mut record)?;
    Ok(Applied::CeremonyStarted(ceremony))
}

pub(in crate::registry) fn commitments<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<RepairCommitments>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let (helper, body) = (message.node, &message.body);
    let mut record = at_attempt(state, body.ceremony, body.attempt)?;
    let place = record.candidates.iter().position(|node| *node == helper).filter(|_| record.helpers.contains(&helper));
    let place = place.ok_or(Refusal::CeremonyParticipant { node: helper })?;
    if record.committed.contains(&helper) {
        return Err(Refusal::CeremonyDuplicate { node: helper }.into());
    }
    let count = record.credentials.len();
    if body.commitments.len() != count || body.commitments.iter().any(|points| points.len() != record.helpers.len()) {
        return Err(Refusal::CeremonyPackages { expected: count as u64 }.into());
    }
    let basis = state.repair_basis(body.ceremony)?;
    let shares = basis.verifying_shares.iter().filter_map(|shares| shares.get(place));
    let helpers: Vec<u8> = record.helpers.iter().map(|helper| helper.get()).collect();
    let fits = |(share, points): &(&PointBytes, &Vec<PointBytes>)| {
        commitments_fit(&helpers, helper.get(), record.receiver.get(), share, points)
    };
    let fits = shares.zip(&body.commitments).filter(fits);
    // The helper has signed commitments that contradict its public share, which proves its fault to every node.
    if fits.count() != count {
        expel(state, context, body.ceremony, record, helper)?;
        return Ok(Applied::Done);
    }
    record.committed.push(helper);
    record.committed.sort_unstable();
    if record.committed == record.helpers {
        context.renew(&mut record.deadline);
    }
    state.put(repair_message_key(body.ceremony, helper), encode(message));
    write(state, body.ceremony, &record);
    Ok(Applied::Done)
}

/// Expels a helper that is shown to have signed a scalar which the logged commitments contradict.
pub(in crate::registry) fn accuse<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<RepairAccusation>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let RepairAccusation { part, place, scalar } = &message.body;
    check_signature(context, part)?;
    let accused = part.node;
    let record = at_attempt(state, part.body.ceremony, part.body.attempt)?;
    if part.body.to != message.node || !record.helpers.contains(&accused) {
        return Err(Refusal::CeremonyParticipant { node: accused }.into());
    }
    let place = *place as usize;
    // The accused signed only hashes, so the accuser must show the very scalar that it got.
    let shown = part.body.hashes.get(place).is_some_and(|hash| *hash == Sha256::new(sha256(scalar)));
    let due = due_commitments(state, part.body.ceremony, &record, part.body.kind, accused, message.node)?;
    // An accusation can be judged only against all commitments. No honest helper sends a scalar before they are logged.
    let Some(due) = due.and_then(|due| due.into_iter().nth(place)).filter(|_| shown) else {
        return Err(Refusal::CeremonyStep.into());
    };
    if scalar_fits(scalar, &due) {
        return Err(Refusal::AccusationUnfounded { node: accused }.into());
    }
    expel(state, context, part.body.ceremony, record, accused)?;
    Ok(Applied::Done)
}

/// Records that the receiver has its shares, and ends the repair.
pub(in crate::registry) fn confirm<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<RepairConfirm>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let body = &message.body;
    let record = at_attempt(state, body.ceremony, body.attempt)?;
    if message.node != record.receiver {
        return Err(Refusal::CeremonyParticipant { node: message.node }.into());
    }
    if record.committed != record.helpers {
        return Err(Refusal::CeremonyStep.into());
    }
    let stores = state.store_numbers()?;
    let holding = stores.holding(record.receiver).filter(|holding| holding.store_number == record.store_number);
    let Some(holding) = holding else {
        // The receiver's store was replaced meanwhile, so the confirmed shares are lost.
        end(state, body.ceremony, &record)?;
        return Ok(Applied::Done);
    };
    let basis = state.repair_basis(body.ceremony)?;
    for ((id, epoch), verifying_share) in record.credentials.iter().zip(&basis.receiver) {
        // A credential that was stopped for good meanwhile has no use for it.
        let Some(mut credential) =
            state.key_record(*id)?.filter(|credential| credential.needs_shares() && credential.epoch == *epoch)
        else {
            continue;
        };
        credential.add_share(holding);
        if let Some(key) = &mut credential.key {
            key.public_key_package = with_share(&key.public_key_package, record.receiver, verifying_share)?;
        }
        credentials::write_unversioned(state, *id, &credential)?;
    }
    end(state, body.ceremony, &record)?;
    Ok(Applied::Done)
}

/// Ends an attempt. Whoever aborts gets a demerit, and after the deadline so do the helpers that it waited for. If
/// commitments are missing by then, only their helpers get one.
pub(in crate::registry) fn abort<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<RepairAbort>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let body = &message.body;
    let mut record = at_attempt(state, body.ceremony, body.attempt)?;
    if message.node != record.receiver && !record.helpers.contains(&message.node) {
        return Err(Refusal::CeremonyParticipant { node: message.node }.into());
    }
    let late = context.now >= record.deadline;
    let mut behind: BTreeSet<NodeId> = BTreeSet::new();
    if late && record.committed != record.helpers {
        behind.extend(record.helpers.iter().filter(|helper| !record.committed.contains(helper)));
    } else {
        behind.insert(message.node);
        behind.extend(body.silent.iter().filter(|node| late && record.helpers.contains(node)));
    }
    for (node, demerits) in record.candidates.iter().zip(&mut record.demerits) {
        *demerits = demerits.saturating_add(u32::from(behind.contains(node)));
    }
    next_attempt(state, context, body.ceremony, &mut record)?;
    Ok(Applied::Done)
}

/// The commitments that each scalar of a message must fit, by credential: a delta its own, a sigma those of all helpers
/// to its sender. `None` before they are in the log.
///
/// # Errors
/// When the store fails.
pub fn due_commitments<S: StateStore>(
    state: &S,
    ceremony: CeremonyId,
    record: &RepairRecord,
    kind: RepairPartKind,
    from: NodeId,
    to: NodeId,
) -> Result<Option<Vec<Vec<PointBytes>>>, StateStoreError> {
    let (senders, column) = match kind {
        RepairPartKind::Delta => (vec![from], to),
        RepairPartKind::Sigma => (record.helpers.clone(), from),
    };
    let Some(column) = record.helpers.iter().position(|node| *node == column) else { return Ok(None) };
    let mut due = vec![Vec::with_capacity(senders.len()); record.credentials.len()];
    for sender in senders {
        let Some(message) = state.repair_commitments(ceremony, sender)? else { return Ok(None) };
        for (place, points) in due.iter_mut().enumerate() {
            let Some(point) = message.body.commitments.get(place).and_then(|points| points.get(column)) else {
                return Ok(None);
            };
            points.push(*point);
        }
    }
    Ok(Some(due))
}

/// The public points that the helpers' commitments and the receiver's shares are checked against: read once, for
/// parsing costs a curve check for each node and credential.
fn basis(
    records: &[(CredentialId, CredentialRecord)],
    candidates: &[NodeId],
    receiver: NodeId,
    threshold: usize,
) -> Result<RepairBasis, Refusal> {
    let mut basis = RepairBasis {
        verifying_shares: Vec::with_capacity(records.len()),
        receiver: Vec::with_capacity(records.len()),
    };
    for (id, record) in records {
        let unusable = || malformed(&format!("the public key package of {id}"), "a share is missing");
        let package = record.key.as_ref().and_then(|key| PublicPackage::decode(key.public_key_package.as_slice()).ok());
        let package = package.ok_or_else(unusable)?;
        let share = |node: NodeId| package.verifying_share(node.get());
        let shares = candidates.iter().map(|node| share(*node)).collect::<Option<Vec<_>>>().ok_or_else(unusable)?;
        let known: Vec<(u8, PointBytes)> =
            candidates.iter().map(|node| node.get()).zip(shares.iter().copied()).take(threshold).collect();
        let own = share(receiver).or_else(|| interpolate(&known, receiver.get())).ok_or_else(unusable)?;
        basis.verifying_shares.push(shares);
        basis.receiver.push(own);
    }
    Ok(basis)
}

/// The package with a node's verifying share, which it lacks when the node was absent from the key generation.
fn with_share(package: &Blob, node: NodeId, share: &PointBytes) -> Result<Blob, Refusal> {
    let unusable = |_| malformed("a public key package", "it cannot be decoded");
    let read = PublicPackage::decode(package.as_slice()).map_err(unusable)?;
    if read.verifying_share(node.get()).is_some() {
        return Ok(package.clone());
    }
    read.with_verifying_share(node.get(), share).and_then(|read| read.encode()).map(Blob).map_err(unusable)
}

/// Ends the repairs for a node that has left the roster or lost its store, and replaces it as a helper. Waiting for the
/// deadline would keep these keys from every other repair.
pub(in crate::registry) fn leave<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    gone: NodeId,
) -> Result<(), ApplyAbort> {
    for (id, mut record) in state.open_repairs()? {
        if record.receiver == gone {
            end(state, id, &record)?;
        } else if record.set_demerits(gone, RepairRecord::GONE) {
            if record.helpers.contains(&gone) {
                next_attempt(state, context, id, &mut record)?;
            } else {
                write(state, id, &record);
            }
        }
    }
    Ok(())
}

/// Goes on without a helper that lied.
fn expel<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CeremonyId,
    mut record: RepairRecord,
    liar: NodeId,
) -> Result<(), ApplyAbort> {
    record.set_demerits(liar, RepairRecord::EXPELLED);
    next_attempt(state, context, id, &mut record)
}

/// Begins the next attempt with the t candidates that were waited for least, in an order that differs with each attempt
/// so that the work is spread; ends the repair when there are none or it was tried often enough.
fn next_attempt<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CeremonyId,
    record: &mut RepairRecord,
) -> Result<(), ApplyAbort> {
    for helper in &record.helpers {
        state.delete(repair_message_key(id, *helper));
    }
    record.attempt += 1;
    record.committed.clear();
    record.deadline = context.step_deadline();
    let stores = state.store_numbers()?;
    let lot = |node: NodeId| sha256(&[id.as_ref(), &record.attempt.to_be_bytes(), &[node.get()]].concat());
    let mut ranked: Vec<(u32, [u8; 32], NodeId)> = record
        .candidates
        .iter()
        .zip(&record.demerits)
        .filter(|(node, demerits)| **demerits < RepairRecord::GONE && stores.holding(**node).is_some())
        .map(|(node, demerits)| (*demerits, lot(*node), *node))
        .collect();
    ranked.sort_unstable();
    let threshold = usize::from(context.cluster.threshold.0);
    if record.attempt > REPAIR_ATTEMPTS_MAX || ranked.len() < threshold {
        return end(state, id, record);
    }
    record.helpers = ranked.into_iter().take(threshold).map(|(_, _, node)| node).collect();
    record.helpers.sort_unstable();
    write(state, id, record);
    Ok(())
}

fn end<S: StateStore>(state: &mut Overlay<'_, S>, id: CeremonyId, record: &RepairRecord) -> Result<(), ApplyAbort> {
    state.delete_prefix(&key(table::REPAIR_MESSAGE, &[id.as_ref()]))?;
    for (credential, _) in &record.credentials {
        state.delete(key(table::CREDENTIAL_CEREMONY, &[credential.as_ref()]));
    }
    state.delete(key(table::REPAIR, &[id.as_ref()]));
    Ok(())
}

fn at_attempt<S: StateStore>(state: &S, ceremony: CeremonyId, attempt: u32) -> Result<RepairRecord, ApplyAbort> {
    let record = state.repair(ceremony)?.filter(|record| record.attempt == attempt);
    Ok(record.ok_or(Refusal::CeremonyUnknown { ceremony })?)
}

fn write<S: StateStore>(state: &mut Overlay<'_, S>, id: CeremonyId, record: &RepairRecord) {
    state.put(key(table::REPAIR, &[id.as_ref()]), encode(record));
}
