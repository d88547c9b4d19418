//! Keys entering and leaving the queue.

use warifu_protocol::generation::{AbandonedKeys, ORDER_KEYS_MAX, QUEUE_KEYS_MAX, SINGLE_KEYS_RESERVE};
use warifu_protocol::wire::Applied;
use warifu_protocol::{ClusterRecord, CommandClass, CredentialId, Order, Origin, Refusal, UnixMillis};

use super::reads::{GenerationReads as _, damaged, first_place, orders_in, place_key};
use super::{serial, waiting};
use crate::origin::parameters;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::old_rules::Rule;
use crate::registry::reader::{encode, placed, read, table};
use crate::registry::records::{GenerationRecord, QueuedOrder};
use crate::registry::refusals::{check_count, malformed, too_large};
use crate::registry::store::{Overlay, StateStore, StateStoreError};
use crate::registry::{KeyReads as _, credentials, next_keys};

/// The time after its pause for which a void attempt still counts against an order into an empty queue.
const VOID_KEPT_MILLIS: u64 = 24 * 60 * 60_000;

/// Puts an order's keys into the queue. One that has waited for a new approval gets its old place back.
pub(in crate::registry) fn enqueue<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
    bits: u16,
) -> Result<Applied, ApplyAbort> {
    let keys = order.body.generated_keys();
    check_count(&keys, "keys to generate", ORDER_KEYS_MAX)?;
    let (id, current) = (order.body.id, context.cluster.roster_version);
    let written =
        order.body.dealing_roster().ok_or_else(|| malformed("the order", "its identifier names no roster"))?;
    if written != current {
        return Err(Refusal::ObjectVersionMoved { written, current }.into());
    }
    parameters(context.cluster, bits).map_err(|error| malformed("the order", &error.to_string()))?;
    let mut record = state.generation()?;
    let is_lasting = state.is_queue_lasting()?;
    let is_single = is_lasting && order.body.is_single();
    let (place, left) = match waiting::take(state, &order.body)? {
        Some(waited) => waited,
        None => {
            credentials::new_ceremony(state, id)?;
            let limit = QUEUE_KEYS_MAX + if is_single { SINGLE_KEYS_RESERVE } else { 0 };
            if record.queued + state.waiting_keys()?.count + keys.len() as u32 > limit {
                return Err(too_large("the number of keys that wait for their generation", limit as usize).into());
            }
            admit(state, context, order, bits)?;
            (context.index, keys)
        }
    };
    // In a serial log, the open attempt and the count of void ones belong to the first key, so nothing may pass that.
    let has_begun = !record.attempts.is_empty() || !record.failures.is_empty();
    let stays_first = is_lasting && has_begun && !Rule::ParallelAttempts.holds(&*state)?;
    if let Some(first) = first_place(&*state)?.filter(|_| stays_first) {
        state.put(placed(table::GENERATION_BEGUN, first), Vec::new());
    }
    if is_single {
        state.put(placed(table::GENERATION_SINGLE, place), Vec::new());
    }
    record.void.take_if(|void| record.queued == 0 && context.now >= void.paused_until.plus(VOID_KEPT_MILLIS));
    let queued = QueuedOrder { order: order.clone(), left };
    count_in(&mut record, &queued);
    state.put(placed(table::GENERATION_QUEUE, place), encode(&queued));
    write(state, &record)?;
    Ok(Applied::Done)
}

fn count_in(record: &mut GenerationRecord, queued: &QueuedOrder) {
    record.queued += queued.left.len() as u32;
    if queued.is_for_3072_bits() {
        record.queued_3072 += queued.left.len() as u32;
    }
}

/// Creates the records of a new order's keys, and gives it a place.
fn admit<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
    bits: u16,
) -> Result<(), ApplyAbort> {
    let id = order.body.id;
    for enrolment in order.body.command.enrolments() {
        credentials::admit(state, id, enrolment, Origin::Generated)?;
    }
    for ordered in order.body.command.next_keys() {
        next_keys::admit(state, context, id, ordered, bits)?;
    }
    state.put(place_key(id), encode(&context.index));
    Ok(())
}

/// Takes a key out of the queue because officers revoke or destroy its credential.
pub(in crate::registry) fn withdraw<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
) -> Result<(), ApplyAbort> {
    let mut record = state.generation()?;
    remove(state, &mut record, credential)?;
    write(state, &record)?;
    Ok(())
}

/// Follows a change of the cluster. After one of the nodes, all orders wait for a new approval. A node that has left may
/// be why attempts were void, so the pause ends too.
pub(in crate::registry) fn cluster_revised<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    revised: &ClusterRecord,
) -> Result<(), ApplyAbort> {
    let record = state.generation()?;
    if !state.is_queue_lasting()? {
        return abandon_outdated(state, context, revised);
    }
    let is_new_roster = revised.roster_version != context.cluster.roster_version;
    if !revised.has_nodes_of(context.cluster) {
        for (place, queued) in orders_in(&*state, table::GENERATION_QUEUE)? {
            for index in [table::GENERATION_QUEUE, table::GENERATION_SINGLE, table::GENERATION_BEGUN] {
                state.delete(placed(index, place));
            }
            state.put(placed(table::GENERATION_WAITING, place), encode(&queued));
        }
        write(state, &emptied(record))?;
    } else if is_new_roster {
        // Members take messages only under the roster with which they joined. The attempts start again, uncounted.
        write(state, &GenerationRecord { attempts: Vec::new(), ..record })?;
    }
    if is_new_roster || revised.policy != context.cluster.policy {
        waiting::redraft(state, revised, context.now)?;
    }
    Ok(())
}

/// Ends the pause after the attempts that upgraded nodes did not join, once all nodes are upgraded. An open attempt ends
/// uncounted, because the programs that began it are gone. Counted attempts stay counted: they bound a liar's choice.
pub(in crate::registry) fn protocol_changed<S: StateStore>(state: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    let Some(record) = serial::stored(&*state)? else { return Ok(()) };
    if let Some(first) = first_place(&*state)? {
        state.delete_existing(placed(table::GENERATION_BEGUN, first))?;
    }
    state.delete(vec![table::GENERATION_SERIAL]);
    // The serial record does not count the keys by their size.
    let mut record = GenerationRecord { queued: 0, attempts: Vec::new(), void: None, ..record };
    orders_in(&*state, table::GENERATION_QUEUE)?.iter().for_each(|(_, queued)| count_in(&mut record, queued));
    write(state, &record)
}

/// Moves the times that lie after `now` back to it.
pub(in crate::registry) fn set_back<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    let before = state.generation()?;
    let mut record = before.clone();
    record.void.iter_mut().for_each(|void| void.paused_until = now.min(void.paused_until));
    record.abandoned.iter_mut().for_each(|abandoned| abandoned.at = now.min(abandoned.at));
    if record == before { Ok(()) } else { write(state, &record) }
}

/// Abandons all keys if their orders are not for the revised roster or approval rule, as stored logs did before the
/// queue was lasting.
fn abandon_outdated<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    revised: &ClusterRecord,
) -> Result<(), ApplyAbort> {
    let terms = |cluster: &ClusterRecord| (cluster.roster_version, cluster.policy.rules_for(CommandClass::Import));
    let mut record = state.generation()?;
    // A log of an earlier version must not get this record.
    if terms(context.cluster) == terms(revised) || record == GenerationRecord::default() {
        return Ok(());
    }
    for (place, QueuedOrder { order, left }) in orders_in(&*state, table::GENERATION_QUEUE)? {
        state.delete(placed(table::GENERATION_QUEUE, place));
        state.delete(place_key(order.body.id));
        left.into_iter().try_for_each(|credential| abandon(state, &mut record, credential, context.now))?;
    }
    write(state, &emptied(record))?;
    Ok(())
}

/// Takes a key out of the queue, and ends its attempt if one is open.
pub(super) fn remove<S: StateStore>(
    state: &mut Overlay<'_, S>,
    record: &mut GenerationRecord,
    credential: CredentialId,
) -> Result<(), ApplyAbort> {
    let ordered = place_key(credentials::existing_key(state, credential)?.enrolled_by);
    let place = read(state, &ordered)?.ok_or_else(|| damaged("an order has no place"))?;
    record.attempts.retain(|attempt| attempt.credential != credential);
    record.failures.remove(&credential);
    if state.first_queued()?.is_some_and(|(first, _)| first == credential) {
        state.delete_existing(placed(table::GENERATION_BEGUN, place))?;
    }
    let waits = state.get(&placed(table::GENERATION_WAITING, place))?.is_some();
    let entry = placed(if waits { table::GENERATION_WAITING } else { table::GENERATION_QUEUE }, place);
    let mut queued: QueuedOrder = read(state, &entry)?.ok_or_else(|| damaged("an order is missing"))?;
    queued.left.retain(|left| *left != credential);
    if queued.left.is_empty() {
        state.delete(entry);
        state.delete(ordered);
        state.delete_existing(placed(table::GENERATION_SINGLE, place))?;
    } else {
        state.put(entry, encode(&queued));
    }
    if waits {
        waiting::note_withdrawn(state, &queued)?;
    } else {
        record.queued = record.queued.saturating_sub(1);
        record.queued_3072 = record.queued_3072.saturating_sub(queued.is_for_3072_bits().into());
    }
    Ok(())
}

/// Deletes a credential that has left the queue without a key, so that its holder can be enrolled again.
pub(super) fn abandon<S: StateStore>(
    state: &mut Overlay<'_, S>,
    record: &mut GenerationRecord,
    credential: CredentialId,
    now: UnixMillis,
) -> Result<(), ApplyAbort> {
    let count = record.recently_abandoned(now).map_or(0, |keys| keys.count).saturating_add(1);
    record.abandoned = Some(AbandonedKeys { count, at: now });
    if state.is_other_key(credential)? {
        return Ok(next_keys::forget(state, credential)?);
    }
    credentials::forget(state, credential)
}

pub(super) fn write<S: StateStore>(
    state: &mut Overlay<'_, S>,
    record: &GenerationRecord,
) -> Result<(), StateStoreError> {
    if Rule::ParallelAttempts.holds(&*state)? {
        state.put(vec![table::GENERATION], encode(record));
    } else {
        serial::write(state, record);
    }
    Ok(())
}

fn emptied(record: GenerationRecord) -> GenerationRecord {
    let GenerationRecord { generated, abandoned, pace, .. } = record;
    GenerationRecord { generated, abandoned, pace, ..GenerationRecord::default() }
}
