//! Typed reads of the queue and of the proofs of origin.

use warifu_protocol::generation::{AbandonedKeys, GenerationStatus, OPEN_ATTEMPTS_MAX, OriginProof, WaitingKeys};
use warifu_protocol::{CredentialId, Order, OrderId, Sha256, UnixMillis};

use super::serial;
use crate::registry::key_reads::KeyReads as _;
use crate::registry::old_rules::Rule;
use crate::registry::reader::{decode, key, page, place_in, placed, read, table};
use crate::registry::records::{GenerationRecord, QueuedOrder, Redrafts};
use crate::registry::store::{StateStore, StateStoreError};

/// The time for which abandoned keys are reported.
const ABANDONED_SHOWN_MILLIS: u64 = 24 * 60 * 60 * 1000;

/// Typed reads of the generation of RSA keys. Each fails only if the store does.
pub trait GenerationReads: StateStore {
    /// Returns the counters and the open attempts.
    fn generation(&self) -> Result<GenerationRecord, StateStoreError> {
        match read(self, &[table::GENERATION])? {
            Some(record) => Ok(record),
            None => Ok(serial::stored(self)?.unwrap_or_default()),
        }
    }

    /// Returns the key that the next attempt is for, or `None` if the open ones leave no room for one.
    fn next_to_generate(&self, record: &GenerationRecord) -> Result<Option<CredentialId>, StateStoreError> {
        if record.attempts.is_empty() {
            return Ok(self.first_queued()?.map(|(key, _)| key));
        }
        // After a void attempt, one key must succeed alone, so that a lasting fault uses up the attempts of no other.
        if record.attempts.len() >= OPEN_ATTEMPTS_MAX || record.void.is_some() || !Rule::ParallelAttempts.holds(self)? {
            return Ok(None);
        }
        // A node says in its join whether it has room for more.
        if record.attempts.iter().any(|attempt| !attempt.not_joined.is_empty()) {
            return Ok(None);
        }
        // Attempts share processors and links. So no key of a list starts while somebody waits for a single key, and a
        // busy node gets only one single key beside the others.
        let has_room = record.busy.is_empty();
        let mut places = first_places(self, table::GENERATION_SINGLE, if has_room { OPEN_ATTEMPTS_MAX } else { 1 })?;
        if places.is_empty() && has_room {
            places = first_places(self, table::GENERATION_QUEUE, OPEN_ATTEMPTS_MAX)?;
        }
        for place in places {
            if let Some(key) = queued_at(self, place)?.left.into_iter().find(|key| record.attempt_at(*key).is_none()) {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    /// Returns the order by which this key is in the queue.
    fn queued_order(&self, key: CredentialId) -> Result<Option<Order>, StateStoreError>
    where
        Self: Sized,
    {
        let Some(record) = self.key_record(key)? else { return Ok(None) };
        let queued = order_in(self, table::GENERATION_QUEUE, record.enrolled_by)?;
        Ok(queued.filter(|queued| queued.left.contains(&key)).map(|queued| queued.order))
    }

    /// Returns the first key of the queue, with its order.
    fn first_queued(&self) -> Result<Option<(CredentialId, Order)>, StateStoreError> {
        let Some(place) = first_place(self)? else { return Ok(None) };
        let QueuedOrder { order, left } = queued_at(self, place)?;
        Ok(left.first().map(|credential| (*credential, order)))
    }

    /// Returns true if the queue outlasts changes of the cluster.
    fn is_queue_lasting(&self) -> Result<bool, StateStoreError>
    where
        Self: Sized,
    {
        Rule::LastingQueue.holds(self)
    }

    /// Returns the keys that wait for a new approval. [`GenerationRecord::queued`] does not count them.
    fn waiting_keys(&self) -> Result<WaitingKeys, StateStoreError> {
        Ok(redrafts(self)?.map(|redrafts| redrafts.keys).unwrap_or_default())
    }

    /// Returns true if keys that this order first asked for are in the queue, or wait for a new approval.
    fn has_queued_keys(&self, order: OrderId) -> Result<bool, StateStoreError> {
        Ok(self.get(&place_key(order))?.is_some())
    }

    /// Returns the length of [such keys](Self::has_queued_keys).
    fn queued_bits(&self, order: OrderId) -> Result<Option<u16>, StateStoreError> {
        let queued = order_in(self, table::GENERATION_QUEUE, order)?;
        let waiting = order_in(self, table::GENERATION_WAITING, order)?;
        Ok(queued.or(waiting).and_then(|one| one.order.body.command.generated_bits()))
    }

    /// Returns the proofs of the keys that were generated last, in no particular order.
    fn latest_origin_proofs(&self) -> Result<Vec<OriginProof>, StateStoreError> {
        let found = self.scan(&[table::ORIGIN_LATEST], &[table::ORIGIN_LATEST + 1], OPEN_ATTEMPTS_MAX)?;
        found.iter().map(|(_, proof)| decode(proof)).collect()
    }

    /// Returns the hash of a credential's proof of origin, if the nodes generated its RSA key.
    fn origin_digest(&self, credential: CredentialId) -> Result<Option<Sha256>, StateStoreError> {
        read(self, &key(table::ORIGIN_DIGEST, &[credential.as_ref()]))
    }

    /// Lists the credentials that have a proof of origin, in ascending order, each with the hash of its proof.
    fn origin_digests(
        &self,
        after: Option<CredentialId>,
        limit: usize,
    ) -> Result<Vec<(CredentialId, Sha256)>, StateStoreError> {
        page(self, table::ORIGIN_DIGEST, after, limit)
    }
}

impl<S: StateStore + ?Sized> GenerationReads for S {}

impl GenerationRecord {
    /// Returns the part of the status that the state knows.
    #[must_use]
    pub fn status(&self, now: UnixMillis) -> GenerationStatus {
        GenerationStatus {
            queued: self.queued,
            generated: self.generated,
            failed_attempts: self.failed_attempts(),
            abandoned: self.recently_abandoned(now),
            void: self.void.clone(),
            ..GenerationStatus::default()
        }
    }

    pub(super) fn recently_abandoned(&self, now: UnixMillis) -> Option<AbandonedKeys> {
        self.abandoned.filter(|keys| now < keys.at.plus(ABANDONED_SHOWN_MILLIS))
    }
}

/// The oldest single order goes first, then the oldest order. In a serial log, neither passes a key that has had an attempt.
pub(super) fn first_place<S: StateStore + ?Sized>(state: &S) -> Result<Option<u64>, StateStoreError> {
    for index in [table::GENERATION_BEGUN, table::GENERATION_SINGLE, table::GENERATION_QUEUE] {
        if let Some(place) = first_places(state, index, 1)?.pop() {
            return Ok(Some(place));
        }
    }
    Ok(None)
}

fn first_places<S: StateStore + ?Sized>(state: &S, index: u8, limit: usize) -> Result<Vec<u64>, StateStoreError> {
    state.scan(&[index], &[index + 1], limit)?.iter().map(|(entry, _)| place_in(entry)).collect()
}

fn queued_at<S: StateStore + ?Sized>(state: &S, place: u64) -> Result<QueuedOrder, StateStoreError> {
    read(state, &placed(table::GENERATION_QUEUE, place))?.ok_or_else(|| damaged("an order is missing"))
}

/// Returns the queued or the waiting order with the keys that `order` first asked for.
fn order_in<S: StateStore + ?Sized>(
    state: &S,
    table: u8,
    order: OrderId,
) -> Result<Option<QueuedOrder>, StateStoreError> {
    read(state, &place_key(order))?.map_or(Ok(None), |place| read(state, &placed(table, place)))
}

/// Lists the queued or the waiting orders with their places.
pub(super) fn orders_in<S: StateStore>(state: &S, table: u8) -> Result<Vec<(u64, QueuedOrder)>, StateStoreError> {
    let found = state.scan(&[table], &[table + 1], usize::MAX)?;
    found.iter().map(|(entry, bytes)| Ok((place_in(entry)?, decode(bytes)?))).collect()
}

pub(super) fn redrafts<S: StateStore + ?Sized>(state: &S) -> Result<Option<Redrafts>, StateStoreError> {
    read(state, &[table::GENERATION_REDRAFTS])
}

/// Returns the key of an order's place, which is the log index at which it first entered the queue.
pub(super) fn place_key(order: OrderId) -> Vec<u8> {
    key(table::GENERATION_PLACE, &[order.as_ref()])
}

pub(super) fn damaged(what: &str) -> StateStoreError {
    StateStoreError { reason: format!("the queue of RSA keys is damaged: {what}") }
}
