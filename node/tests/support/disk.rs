//! A store's disk in memory, of which every change may fail.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;

use redb::backends::InMemoryBackend;
use redb::{BackendError, StorageBackend};

/// What becomes of a change.
pub(crate) trait Fate: Clone + Debug + Send + Sync + 'static {
    /// Asked before each change, and at each fsync, which `is_fsync` tells apart.
    fn meet(&self, is_fsync: bool) -> io::Result<()>;
}

#[derive(Debug, Clone)]
pub(crate) struct Disk<F> {
    pub(crate) memory: Arc<InMemoryBackend>,
    pub(crate) fate: F,
}

impl<F: Fate> Disk<F> {
    pub(crate) fn new(fate: F) -> Self {
        Self { memory: Arc::new(InMemoryBackend::new()), fate }
    }
}

impl<F: Fate> StorageBackend for Disk<F> {
    fn len(&self) -> Result<u64, BackendError> {
        self.memory.len()
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.memory.read(offset, out)
    }
    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.fate.meet(false)?;
        self.memory.set_len(len)
    }
    fn sync_data(&self) -> Result<(), BackendError> {
        self.fate.meet(true)?;
        self.memory.sync_data()
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.fate.meet(false)?;
        self.memory.write(offset, data)
    }
}
