//! The first start on a store of an earlier release.
//!
//! Only the records need a step of their own. Missing tables are created when a store is opened, a missing mark reads as
//! 0, and the archiver moves an old audit log like any backlog.

use std::path::Path;

use warifu_protocol::LogEntry;

use super::raft::{AppliedPayload, entries_on_disk};
use crate::disk::local::{LocalStore, LocalStoreError};

/// Keeps the evidence that the Raft log of a store without records still has, before Raft can purge it. Does nothing on
/// any later start. Blocks.
pub fn adopt_raft_log(local: &LocalStore, raft_log: &Path) -> Result<(), LocalStoreError> {
    if !local.lacks_records()? {
        return Ok(());
    }
    let entries = if raft_log.exists() { entries_on_disk(raft_log)? } else { Vec::new() };
    let kept = entries.into_iter().filter_map(|entry| {
        let AppliedPayload::Command(bytes) = entry.payload else { return None };
        let is_kept = LogEntry::decode(&bytes).is_ok_and(|decoded| decoded.command.is_kept());
        is_kept.then_some((entry.position.index, bytes))
    });
    local.adopt_records(kept.collect())
}
