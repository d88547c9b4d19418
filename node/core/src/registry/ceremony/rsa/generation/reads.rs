//! Typed reads of the queue and of the proofs of origin.

use warifu_protocol::generation::{AbandonedKeys, GenerationStatus, OriginProof, WaitingKeys};
use warifu_protocol::{CredentialId, Order, OrderId, Sha256, UnixMillis};

use crate::registry::old_rules::Rule;
use crate::registry::reader::{decode, key, page, place_in, placed, read, table};
use crate::registry::records::{GenerationRecord, QueuedOrder, Redrafts};
use crate::registry::store::{StateStore, StateStoreError};

/// The time for which abandoned keys are reported.
const ABANDONED_SHOWN_MILLIS: u64 = 24 * 60 * 60 * 1000;

/// Typed reads of the generation of RSA keys. Each fails only if the store does.
pub trait GenerationReads: StateStore {
    /// Returns the counters and the open attempt.
    fn generation(&self) -> Result<GenerationRecord, StateStoreError> {
        Ok(read(self, &key(table::GENERATION, &[]))?.unwrap_or_default())
    }

    /// Returns the first key of the queue, with its order.
    fn first_queued(&self) -> Result<Option<(CredentialId, Order)>, StateStoreError> {
        let Some(place) = first_place(self)? else { return Ok(None) };
        let queued: Option<QueuedOrder> = read(self, &placed(table::GENERATION_QUEUE, place))?;
        let QueuedOrder { order, left } = queued.ok_or_else(|| damaged("an order is missing"))?;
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
        let Some(place) = read(self, &place_key(order))? else { return Ok(None) };
        let queued: Option<QueuedOrder> = read(self, &placed(table::GENERATION_QUEUE, place))?;
        let waiting = read(self, &placed(table::GENERATION_WAITING, place))?;
        Ok(queued.or(waiting).and_then(|one| one.order.body.command.generated_bits()))
    }

    /// Returns the part of the status that the state knows.
    fn generation_status(&self, now: UnixMillis) -> Result<GenerationStatus, StateStoreError> {
        let record = self.generation()?;
        Ok(GenerationStatus {
            queued: record.queued,
            generated: record.generated,
            failed_attempts: record.failed_attempts,
            abandoned: record.recently_abandoned(now),
            void: record.void,
            ..GenerationStatus::default()
        })
    }

    /// Returns the proof of the key that was generated last.
    fn latest_origin_proof(&self) -> Result<Option<OriginProof>, StateStoreError> {
        read(self, &key(table::ORIGIN_LATEST, &[]))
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
    pub(super) fn recently_abandoned(&self, now: UnixMillis) -> Option<AbandonedKeys> {
        self.abandoned.filter(|keys| now < keys.at.plus(ABANDONED_SHOWN_MILLIS))
    }
}

/// A key that has had an attempt goes first, then the oldest single order, then the oldest order.
pub(super) fn first_place<S: StateStore + ?Sized>(state: &S) -> Result<Option<u64>, StateStoreError> {
    for index in [table::GENERATION_BEGUN, table::GENERATION_SINGLE, table::GENERATION_QUEUE] {
        if let Some((entry, _)) = state.scan(&[index], &[index + 1], 1)?.pop() {
            return place_in(&entry).map(Some);
        }
    }
    Ok(None)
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
