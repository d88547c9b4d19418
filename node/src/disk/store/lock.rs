//! The lock that keeps writers away from a store's file.

use std::fs::File;
use std::ops::Bound::Unbounded;
use std::path::Path;
use std::sync::Arc;

use redb::StorageBackend as _;
use redb::backends::FileBackend;

use super::error::StoreError;

/// No process can open the store while this exists. It is the engine's kind of lock, which `flock` does not see.
#[derive(Debug)]
pub struct StoreLock(FileBackend);

impl StoreLock {
    /// # Errors
    /// [`StoreError::Open`], if the file cannot be read or a process has the store open.
    pub fn take(path: &Path) -> Result<Self, StoreError> {
        let open = |source: redb::Error| StoreError::Open { path: path.to_owned(), source: Arc::new(source) };
        let file = FileBackend::new(File::open(path).map_err(|error| open(error.into()))?);
        match file.try_lock_shared_range(Unbounded, Unbounded) {
            Ok(true) => Ok(Self(file)),
            Ok(false) => Err(open(redb::Error::DatabaseAlreadyOpen)),
            Err(error) => Err(open(redb::StorageError::from(error).into())),
        }
    }
}

/// Closing the file would not do to release the lock: a child process that another thread is starting has a copy of every
/// descriptor until it executes its program, and holds the lock for as long.
impl Drop for StoreLock {
    fn drop(&mut self) {
        // If this fails, the lock still ends with the last descriptor.
        let _ = self.0.close();
    }
}
