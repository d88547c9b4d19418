//! A store's disk in memory, which can fail or lose its power.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use redb::backends::InMemoryBackend;
use redb::{BackendError, StorageBackend};

/// The error numbers of a full disk and of a broken one.
pub(crate) const FULL: i32 = 28;
pub(crate) const BROKEN: i32 = 5;

#[derive(Debug, Clone, Default)]
pub(crate) struct Disk {
    memory: Arc<InMemoryBackend>,
    /// The content at the last fsync.
    synced: Arc<Mutex<Vec<u8>>>,
    /// The error number, and the fsyncs that still succeed. Every change fails while that count is negative.
    fault: Arc<Mutex<Option<(i32, i64)>>>,
}

impl Disk {
    pub(crate) fn fail(&self, error: i32) {
        *self.fault.lock() = Some((error, -1));
    }

    /// Has the disk stand still, as in a crash, after so many more fsyncs.
    pub(crate) fn crash_after(&self, fsyncs: i64) {
        *self.fault.lock() = Some((BROKEN, fsyncs));
    }

    pub(crate) fn mend(&self) {
        *self.fault.lock() = None;
    }

    /// Returns the same content on a sound disk.
    pub(crate) fn restarted(self) -> Self {
        Self { fault: Arc::default(), ..self }
    }

    /// Returns what another process would find if the power were cut now.
    pub(crate) fn after_a_power_cut(&self) -> Result<InMemoryBackend, BackendError> {
        let (found, synced) = (InMemoryBackend::new(), self.synced.lock());
        found.set_len(synced.len() as u64)?;
        found.write(0, &synced)?;
        Ok(found)
    }

    fn change(&self, is_fsync: bool) -> io::Result<()> {
        let Some((error, fsyncs)) = &mut *self.fault.lock() else { return Ok(()) };
        *fsyncs -= i64::from(is_fsync);
        if *fsyncs < 0 { Err(io::Error::from_raw_os_error(*error)) } else { Ok(()) }
    }
}

impl StorageBackend for Disk {
    fn len(&self) -> Result<u64, BackendError> {
        self.memory.len()
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.memory.read(offset, out)
    }
    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.change(false)?;
        self.memory.set_len(len)
    }
    fn sync_data(&self) -> Result<(), BackendError> {
        self.change(true)?;
        let mut synced = self.synced.lock();
        synced.resize(self.len()? as usize, 0);
        self.memory.read(0, &mut synced)
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.change(false)?;
        self.memory.write(offset, data)
    }
}
