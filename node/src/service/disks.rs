//! The files that a node writes durably, and how long each has kept it waiting.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use warifu_protocol::health::{Cause, Reason};

use super::context::NodeContext;
use crate::recovery::Journal;
use crate::replicated::NodeRaft;
use crate::store::STALL;

/// The writers of a node. Asking them waits for no disk.
pub struct Disks {
    pub(crate) context: NodeContext,
    pub(crate) raft: NodeRaft,
    pub(crate) journal: Option<Arc<Journal>>,
    /// The directory of the stores.
    pub(crate) data: PathBuf,
}

pub(crate) struct WriteWait {
    /// Its name in metrics.
    pub(crate) label: &'static str,
    pub(crate) waited: Duration,
    name: &'static str,
    /// What a stall costs.
    cause: Cause,
}

impl Disks {
    pub(crate) fn waits(&self) -> [WriteWait; 4] {
        let journal = self.journal.as_ref().map_or(Duration::ZERO, |journal| journal.write_wait());
        [
            ("audit-log", "the audit log", Cause::LocalStoreFailed, self.context.local.write_wait()),
            ("state", "the state store", Cause::LogStopped, self.context.state.write_wait()),
            ("raft-log", "the Raft log", Cause::LogStopped, self.raft.write_wait()),
            ("journal", "the journal", Cause::Other, journal),
        ]
        .map(|(label, name, cause, waited)| WriteWait { label, waited, name, cause })
    }

    /// Returns the longest wait of a store. The journal is left out, because no entry waits for it.
    pub(crate) fn store_wait(&self) -> Duration {
        let stores = self.waits().into_iter().filter(|wait| wait.cause != Cause::Other);
        stores.map(|wait| wait.waited).max().unwrap_or_default()
    }

    pub(crate) fn reasons(&self) -> impl Iterator<Item = Reason> {
        self.waits().into_iter().filter(|wait| wait.waited >= STALL).map(|WriteWait { waited, name, cause, .. }| {
            let journal = self.journal.as_ref().filter(|_| cause == Cause::Other);
            let path = journal.map_or(&self.data, |journal| &journal.path).display();
            let text = format!(
                "a write to {name} has waited {} s: the disk of {path} hangs or is very slow; see runbooks/disk-stalled.md",
                waited.as_secs()
            );
            Reason { cause, text }
        })
    }
}
