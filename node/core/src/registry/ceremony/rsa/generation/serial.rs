//! The stored record of logs below version 6. They have one attempt at a time, which is for the first key of the queue.

use serde::{Deserialize, Serialize};
use warifu_protocol::generation::{AbandonedKeys, VoidAttempts};

use super::reads::GenerationReads as _;
use crate::registry::reader::{encode, read, table};
use crate::registry::records::{GenerationAttempt, GenerationRecord};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

#[derive(Serialize, Deserialize)]
struct SerialRecord {
    queued: u32,
    generated: u64,
    /// They count against the first key of the queue.
    failed_attempts: u8,
    attempt: Option<GenerationAttempt>,
    void: Option<VoidAttempts>,
    abandoned: Option<AbandonedKeys>,
}

pub(super) fn stored<S: StateStore + ?Sized>(state: &S) -> Result<Option<GenerationRecord>, StateStoreError> {
    let Some(SerialRecord { queued, generated, failed_attempts, attempt, void, abandoned }) =
        read(state, &[table::GENERATION_SERIAL])?
    else {
        return Ok(None);
    };
    let failed = if failed_attempts > 0 { state.first_queued()? } else { None };
    let failures = failed.map(|(key, _)| (key, failed_attempts)).into_iter().collect();
    let attempts = Vec::from_iter(attempt);
    Ok(Some(GenerationRecord { queued, generated, failures, attempts, void, abandoned, ..GenerationRecord::default() }))
}

pub(super) fn write<S: StateStore>(state: &mut Overlay<'_, S>, record: &GenerationRecord) {
    let serial = SerialRecord {
        queued: record.queued,
        generated: record.generated,
        failed_attempts: record.failed_attempts(),
        attempt: record.attempts.first().cloned(),
        void: record.void.clone(),
        abandoned: record.abandoned,
    };
    state.put(vec![table::GENERATION_SERIAL], encode(&serial));
}
