//! The files that a node writes durably, and how long each has kept it waiting.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use warifu_core::site::DurableFile;
use warifu_protocol::health::Reason;

use super::journal::Journal;
use crate::replicated::adapter::NodeRaft;
use crate::replicated::context::NodeContext;

/// The writers of a node. Asking them waits for no disk.
pub struct Disks {
    pub(crate) context: NodeContext,
    pub(crate) raft: NodeRaft,
    pub(crate) journal: Option<Arc<Journal>>,
    /// The directory of the stores.
    pub(crate) data: PathBuf,
}

impl Disks {
    pub(crate) fn waited(&self, file: DurableFile) -> Duration {
        match file {
            DurableFile::AuditLog => self.context.local.write_wait(),
            DurableFile::State => self.context.state.write_wait(),
            DurableFile::RaftLog => self.raft.write_wait(),
            DurableFile::Journal => self.journal.as_ref().map_or(Duration::ZERO, |journal| journal.write_wait()),
        }
    }

    pub(crate) fn cost_leadership(&self) -> bool {
        DurableFile::ALL.into_iter().any(|file| file.costs_leadership(self.waited(file).as_millis() as u64))
    }

    pub(crate) fn reasons(&self) -> impl Iterator<Item = Reason> {
        DurableFile::ALL.into_iter().filter_map(|file| {
            let journal = self.journal.as_ref().filter(|_| file == DurableFile::Journal);
            let path = journal.map_or(&self.data, |journal| &journal.path);
            file.reason(self.waited(file).as_millis() as u64, path.display())
        })
    }
}
