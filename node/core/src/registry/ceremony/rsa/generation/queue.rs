//! Keys entering and leaving the queue.

use warifu_protocol::generation::{AbandonedKeys, ORDER_KEYS_MAX, QUEUE_KEYS_MAX};
use warifu_protocol::wire::Applied;
use warifu_protocol::{ClusterRecord, CommandClass, CredentialId, Order, Origin, Refusal, UnixMillis};

use super::reads::{GenerationReads as _, damaged, place_key};
use crate::origin::parameters;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::reader::{decode, encode, key, read, table};
use crate::registry::records::{GenerationRecord, QueuedOrder};
use crate::registry::store::{Overlay, StateStore};
use crate::registry::{KeyReads as _, credentials, next_keys};

/// The time after its pause for which a void attempt still counts against an order into an empty queue.
const VOID_KEPT_MILLIS: u64 = 24 * 60 * 60_000;

/// Creates the credentials of an order, and puts their keys at the end of the queue.
pub(in crate::registry) fn enqueue<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
    bits: u16,
) -> Result<Applied, ApplyAbort> {
    let enrolments = order.body.command.enrolments();
    let next = order.body.command.next_keys();
    let left = Vec::from_iter(enrolments.iter().map(|one| one.credential).chain(next.iter().map(|one| one.key)));
    let too_large = |what: &str, limit| Refusal::TooLarge { what: what.to_owned(), limit };
    let malformed = |reason| Refusal::Malformed { what: "the order".to_owned(), reason };
    if !(1..=ORDER_KEYS_MAX).contains(&left.len()) {
        return Err(too_large("the number of keys to generate (at least 1)", ORDER_KEYS_MAX as u64).into());
    }
    let (id, current) = (order.body.id, context.cluster.roster_version);
    let written = order.body.dealing_roster().ok_or_else(|| malformed("its identifier names no roster".to_owned()))?;
    if written != current {
        return Err(Refusal::ObjectVersionMoved { written, current }.into());
    }
    parameters(context.cluster, bits).map_err(|error| malformed(error.to_string()))?;
    credentials::new_ceremony(state, id)?;
    let mut record = state.generation()?;
    record.void.take_if(|void| record.queued == 0 && context.now >= void.paused_until.plus(VOID_KEPT_MILLIS));
    record.queued += left.len() as u32;
    if record.queued > QUEUE_KEYS_MAX {
        return Err(too_large("the number of keys that wait for their generation", QUEUE_KEYS_MAX.into()).into());
    }
    for enrolment in enrolments {
        credentials::admit(state, id, enrolment, Origin::Generated)?;
    }
    for ordered in next {
        next_keys::admit(state, context, id, ordered, bits)?;
    }
    state.put(queue_key(context.index), encode(&QueuedOrder { order: order.clone(), left }));
    state.put(place_key(id), encode(&context.index));
    write(state, &record);
    Ok(Applied::Done)
}

/// Takes a key out of the queue because officers revoke or destroy its credential.
pub(in crate::registry) fn withdraw<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
) -> Result<(), ApplyAbort> {
    let mut record = state.generation()?;
    remove(state, &mut record, credential)?;
    write(state, &record);
    Ok(())
}

/// Abandons all keys if their orders are not for the revised roster or approval rule. A node that has left may be why
/// attempts were void, so the pause ends too.
pub(in crate::registry) fn cluster_revised<S: StateStore>(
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
    for (place, bytes) in state.scan(&[table::GENERATION_QUEUE], &[table::GENERATION_QUEUE + 1], usize::MAX)? {
        let QueuedOrder { order, left } = decode(&bytes)?;
        state.delete(place);
        state.delete(place_key(order.body.id));
        left.into_iter().try_for_each(|credential| abandon(state, &mut record, credential, context.now))?;
    }
    write(state, &GenerationRecord { queued: 0, failed_attempts: 0, attempt: None, void: None, ..record });
    Ok(())
}

/// Takes a key out of the queue, and ends its attempt if one is open.
pub(super) fn remove<S: StateStore>(
    state: &mut Overlay<'_, S>,
    record: &mut GenerationRecord,
    credential: CredentialId,
) -> Result<(), ApplyAbort> {
    if state.first_queued()?.is_some_and(|(first, _)| first == credential) {
        (record.attempt, record.failed_attempts) = (None, 0);
    }
    let place = place_key(credentials::existing_key(state, credential)?.enrolled_by);
    let entry = queue_key(read(state, &place)?.ok_or_else(|| damaged("an order has no place"))?);
    let mut queued: QueuedOrder = read(state, &entry)?.ok_or_else(|| damaged("an order is missing"))?;
    queued.left.retain(|left| *left != credential);
    if queued.left.is_empty() {
        state.delete(entry);
        state.delete(place);
    } else {
        state.put(entry, encode(&queued));
    }
    record.queued = record.queued.saturating_sub(1);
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

pub(super) fn write<S: StateStore>(state: &mut Overlay<'_, S>, record: &GenerationRecord) {
    state.put(key(table::GENERATION, &[]), encode(record));
}

fn queue_key(index: u64) -> Vec<u8> {
    key(table::GENERATION_QUEUE, &[&index.to_be_bytes()])
}
