//! A backup point between the entry that opens it and the backup that stores it.

use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use warifu_core::registry;
use warifu_protocol::backup::BackupStep;
use warifu_protocol::{Command, LogEntry, Sha256};

use super::raft::{AppliedEntry, AppliedPayload};
use super::state::{FrozenState, StateDatabase};
use crate::disk::local::{FrozenShares, LocalStore, Mark};

/// A point in the data directory that has this node's shares of every key in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedPoint {
    pub index: u64,
    pub keys: u64,
    /// The SHA-256 of the registry's file and of the shares' file.
    pub digests: [Sha256; 2],
    pub(crate) generation: u64,
    pub(crate) journal_line: u64,
}

/// The latest point on its way from the state machine to a backup.
#[derive(Default)]
pub(crate) struct PointSlot {
    pub(crate) stage: Mutex<Stage>,
    pub(crate) filled: Notify,
}

#[derive(Default, Clone)]
pub(crate) enum Stage {
    #[default]
    Empty,
    Frozen(Arc<Frozen>),
    Prepared(PreparedPoint),
    Failed(String),
}

pub(crate) struct Frozen {
    pub(crate) state: FrozenState,
    pub(crate) shares: FrozenShares,
    pub(crate) journal_line: u64,
}

impl PointSlot {
    pub(crate) fn is_opened_by(entry: &AppliedEntry) -> bool {
        let AppliedPayload::Command(bytes) = &entry.payload else { return false };
        let command = LogEntry::decode(bytes).map(|entry| entry.command);
        matches!(command, Ok(Command::Backup(signed)) if matches!(signed.body, BackupStep::Open { .. }))
    }

    /// Freezes the stores, unless the entry at `index` was refused. No share of this state has been deleted yet.
    pub(crate) fn freeze(&self, index: u64, state: &StateDatabase, local: &LocalStore) -> anyhow::Result<()> {
        let state = state.freeze()?;
        if registry::backups(state.view())?.open.is_some_and(|point| point.index == index) {
            let frozen =
                Frozen { state, shares: local.freeze_shares()?, journal_line: local.mark(Mark::JournalLines)? };
            *self.stage.lock() = Stage::Frozen(Arc::new(frozen));
            self.filled.notify_one();
        }
        Ok(())
    }
}
