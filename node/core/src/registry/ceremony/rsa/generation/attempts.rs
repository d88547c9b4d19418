//! The steps of an attempt, and its end.

use std::collections::BTreeMap;

use warifu_protocol::generation::{
    ATTEMPTS_MAX, GenerationFailure, GenerationStep, OPEN_ATTEMPTS_MAX, OriginProof, RsaGeneration, VoidAttempts,
};
use warifu_protocol::renewal::GeneratedKey;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId, NodeSigned, Order, Refusal, Sha256};
use warifu_threshold::rsa::KeyState;

use super::queue;
use super::reads::{GenerationReads as _, damaged};
use crate::origin::OrderedKey;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::nodes::check_signature;
use crate::registry::old_rules::Rule;
use crate::registry::reader::{Registry as _, encode, key, table};
use crate::registry::records::{CredentialKey, EpochMade, GenerationAttempt, GenerationRecord};
use crate::registry::refusals::malformed;
use crate::registry::store::{Overlay, StateStore, StateStoreError};
use crate::registry::{KeyReads as _, credentials, next_keys};

/// The time for all members to join, and then the time for the key. After either, any node can make the attempt void.
const JOIN_MILLIS: u64 = 60_000;
const RUN_MILLIS: u64 = 60 * 60_000;
/// The pause after a void attempt. It doubles with each, so that a fault cannot use up the attempts of many keys.
const PAUSE_MILLIS_MIN: u64 = 60_000;
const PAUSE_MILLIS_MAX: u64 = 60 * 60_000;

/// The state of an attempt after an entry.
enum Outcome {
    Open,
    Void(GenerationFailure, Vec<NodeId>),
    Confirmed(KeyState, Box<OriginProof>),
}

/// Applies a node's step.
pub(in crate::registry) fn apply<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &NodeSigned<RsaGeneration>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, signed)?;
    let (mut record, epoch) = (state.generation()?, signed.body.epoch);
    match record.attempts.iter().position(|attempt| attempt.epoch == epoch) {
        None if signed.body.step == GenerationStep::Start => start(state, context, &mut record, epoch)?,
        None => return Err(Refusal::CeremonyStep.into()),
        Some(place) => match advance(state, context, &mut record.attempts[place], signed)? {
            Outcome::Open => match signed.body.step {
                GenerationStep::Join => _ = record.busy.remove(&signed.node),
                GenerationStep::JoinBusy => _ = record.busy.insert(signed.node),
                _ => {}
            },
            Outcome::Void(cause, suspects) => {
                let attempt = record.attempts.remove(place);
                end_void(state, context, &mut record, &attempt, signed.node, cause, suspects)?;
            }
            Outcome::Confirmed(key, proof) => {
                let attempt = record.attempts.remove(place);
                queue::remove(state, &mut record, attempt.credential)?;
                activate(state, context, attempt.started, &key, &proof)?;
                keep_proof(state, record.generated, &proof)?;
                record.generated += 1;
                record.pace.note_key(key.key().bits() as u16, context.now);
                // An attempt that was open beside the void one does not show that the fault is over.
                if record.paused_in < Some(attempt.epoch) {
                    record.void = None;
                }
            }
        },
    }
    queue::write(state, &record)?;
    Ok(Applied::Done)
}

fn start<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    record: &mut GenerationRecord,
    epoch: Epoch,
) -> Result<(), ApplyAbort> {
    let credential = state.next_to_generate(record)?.ok_or(Refusal::CeremonyStep)?;
    // Each attempt takes a new epoch, so no step or message of an earlier one counts in it.
    if epoch.0.checked_sub(1) != Some(state.dealing_epoch()?.0) {
        return Err(Refusal::CeremonyStep.into());
    }
    if let Some(void) = record.void.as_ref().filter(|void| context.now < void.paused_until) {
        return Err(Refusal::CeremonyNotOverdue { deadline: void.paused_until }.into());
    }
    let (_, ordered) = ordered_key(state, context, credential, epoch)?;
    state.put(key(table::DEALING_EPOCH, &[]), encode(&epoch));
    if record.attempts.is_empty() {
        record.pace.counted_until = Some(context.now);
    }
    record.attempts.push(GenerationAttempt {
        epoch,
        credential,
        context: ordered.context,
        started: context.index,
        deadline: context.now.plus(JOIN_MILLIS),
        not_joined: context.cluster.node_ids(),
        key: None,
        confirmed: BTreeMap::new(),
    });
    Ok(())
}

/// Counts a void attempt against its key, and begins a pause unless the attempt was open when the last one began.
fn end_void<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    record: &mut GenerationRecord,
    attempt: &GenerationAttempt,
    reported_by: NodeId,
    cause: GenerationFailure,
    suspects: Vec<NodeId>,
) -> Result<(), ApplyAbort> {
    let failed = record.failures.get(&attempt.credential).copied().unwrap_or(0);
    match &mut record.void {
        Some(first) if record.paused_in >= Some(attempt.epoch) => {
            // A liar must not hide a failed check behind the abort of another attempt.
            if gravity(cause) > gravity(first.cause) {
                *first = VoidAttempts { cause, reported_by, suspects, ..*first };
            }
        }
        earlier => {
            let mut count = earlier.as_ref().map_or(0, |earlier| earlier.count);
            // A single key may pass this one and end the count, which must not shorten this one's pauses.
            if Rule::ParallelAttempts.holds(&*state)? {
                count = count.max(failed.into());
            }
            let pause = PAUSE_MILLIS_MIN.saturating_mul(2u64.saturating_pow(count)).min(PAUSE_MILLIS_MAX);
            let paused_until = context.now.plus(pause);
            *earlier =
                Some(VoidAttempts { count: count.saturating_add(1), cause, reported_by, suspects, paused_until });
            record.paused_in = Some(state.dealing_epoch()?);
        }
    }
    // No secret is drawn until all have joined, so an attempt that ends earlier does not count against the key.
    if !attempt.not_joined.is_empty() {
        return Ok(());
    }
    record.failures.insert(attempt.credential, failed + 1);
    // A Byzantine node can abort attempts to choose among keys, and the limit bounds that choice.
    if failed + 1 >= ATTEMPTS_MAX {
        queue::remove(state, record, attempt.credential)?;
        queue::abandon(state, record, attempt.credential, context.now)?;
    }
    Ok(())
}

const fn gravity(cause: GenerationFailure) -> u8 {
    match cause {
        GenerationFailure::Interrupted | GenerationFailure::Silence | GenerationFailure::Overdue => 0,
        GenerationFailure::Storage => 1,
        GenerationFailure::CheckFailed => 2,
        GenerationFailure::Unordered => 3,
    }
}

fn advance<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    attempt: &mut GenerationAttempt,
    signed: &NodeSigned<RsaGeneration>,
) -> Result<Outcome, ApplyAbort> {
    let (node, mut members) = (signed.node, context.cluster.node_ids());
    match &signed.body.step {
        GenerationStep::Join | GenerationStep::JoinBusy => {
            let place = attempt.not_joined.iter().position(|awaited| *awaited == node);
            attempt.not_joined.remove(place.ok_or(Refusal::CeremonyDuplicate { node })?);
            if attempt.not_joined.is_empty() {
                attempt.deadline = context.now.plus(RUN_MILLIS);
            }
            Ok(Outcome::Open)
        }
        GenerationStep::Confirm { context: confirmed, key } if attempt.not_joined.is_empty() => {
            if *confirmed != attempt.context {
                return Err(malformed("the confirmation", "it is for another order, credential or roster").into());
            }
            if attempt.confirmed.insert(node, signed.signature.clone()).is_some() {
                return Err(Refusal::CeremonyDuplicate { node }.into());
            }
            confirm(state, context, attempt, key)
        }
        GenerationStep::Abort { cause, suspects } => {
            members.retain(|member| suspects.contains(member));
            Ok(Outcome::Void(*cause, members))
        }
        GenerationStep::Overdue if context.now < attempt.deadline => {
            Err(Refusal::CeremonyNotOverdue { deadline: attempt.deadline }.into())
        }
        GenerationStep::Overdue => {
            members.retain(|member| !attempt.confirmed.contains_key(member));
            let awaited = if attempt.not_joined.is_empty() { members } else { attempt.not_joined.clone() };
            Ok(Outcome::Void(GenerationFailure::Overdue, awaited))
        }
        GenerationStep::Start | GenerationStep::Confirm { .. } => Err(Refusal::CeremonyStep.into()),
    }
}

fn confirm<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    attempt: &mut GenerationAttempt,
    key: &Blob,
) -> Result<Outcome, ApplyAbort> {
    let credential = attempt.credential;
    let (order, ordered) = ordered_key(state, context, credential, attempt.epoch)?;
    let decoded =
        ordered.decode(key.as_slice()).ok_or_else(|| malformed("the confirmation", "its key is not as ordered"))?;
    if attempt.key.get_or_insert_with(|| key.clone()) != key {
        return Ok(Outcome::Void(GenerationFailure::CheckFailed, attempt.confirmed.keys().copied().collect()));
    }
    // One node can finish while another aborts, so the key counts only when all have confirmed it.
    if attempt.confirmed.len() < context.cluster.nodes.len() {
        return Ok(Outcome::Open);
    }
    let is_new = state.credential_with_key(&decoded.key().id().0)?.is_none();
    let Some(checked) = decoded.check(attempt.epoch.0).ok().filter(|_| is_new) else {
        return Ok(Outcome::Void(GenerationFailure::CheckFailed, Vec::new()));
    };
    let signatures = attempt.confirmed.values().cloned().collect();
    let proof = OriginProof { order, credential, epoch: attempt.epoch, key: key.clone(), signatures };
    Ok(Outcome::Confirmed(checked, Box::new(proof)))
}

fn activate<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    started: u64,
    checked: &KeyState,
    proof: &OriginProof,
) -> Result<(), ApplyAbort> {
    let (id, group_key) = (proof.credential, checked.key().id().0);
    let (stores, members) = (state.store_numbers()?, context.cluster.node_ids());
    let mut credential = credentials::existing_key(state, id)?;
    credential.key = Some(CredentialKey { group_key, public_key_package: Blob(checked.encode()) });
    credential.share_nodes = stores.holdings(&members);
    credential.epoch = proof.epoch;
    // An order to refresh that came after the start is not served by seeds that were drawn before it.
    credential.epoch_made = EpochMade { index: started, at: context.now, given: members };
    credential.state = CredentialState::Generated;
    let owner = state.owner_of_key(id)?;
    if owner == id {
        credentials::write_changed(state, id, credential);
    } else {
        let generated = GeneratedKey { key: Sha256::new(group_key), index: context.index };
        next_keys::generated(state, owner, &credential, generated)?;
    }
    state.put(key(table::GROUP_KEY, &[&group_key]), encode(&owner));
    state.put(key(table::ORIGIN_DIGEST, &[id.as_ref()]), encode(&proof.digest()));
    Ok(())
}

/// Puts a proof in the place of the oldest one in the state. Every member's archive has that: of the keys that came after
/// it, at least one was started after it, and a member archives the state's proofs before it joins.
fn keep_proof<S: StateStore>(
    state: &mut Overlay<'_, S>,
    earlier_keys: u64,
    proof: &OriginProof,
) -> Result<(), StateStoreError> {
    let places = if Rule::ParallelAttempts.holds(&*state)? { OPEN_ATTEMPTS_MAX as u64 } else { 1 };
    let place = match earlier_keys % places {
        0 => vec![table::ORIGIN_LATEST],
        place => vec![table::ORIGIN_LATEST, place as u8],
    };
    state.put(place, encode(proof));
    Ok(())
}

fn ordered_key<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    credential: CredentialId,
    epoch: Epoch,
) -> Result<(Order, OrderedKey), ApplyAbort> {
    let order = state.queued_order(credential)?.ok_or_else(|| damaged("a key has no order"))?;
    let ordered = OrderedKey::of(context.cluster, &order.body, credential, epoch);
    Ok((order, ordered.ok_or_else(|| damaged("an order does not have its key"))?))
}
