//! A cache of tree hashes for one page. Its rows' proofs share most hashes, and each is otherwise read from a segment.

use std::collections::BTreeMap;
use std::ops::Range;

use parking_lot::Mutex;
use warifu_protocol::Sha256;

use crate::{ArchiveError, AuditLog, Kept, LoggedEntry};

/// A log that reads each hash once.
pub(super) struct HashCache<'a> {
    log: &'a dyn AuditLog,
    hashes: Mutex<BTreeMap<u64, Sha256>>,
}

impl<'a> HashCache<'a> {
    pub(super) fn new(log: &'a dyn AuditLog) -> Self {
        Self { log, hashes: Mutex::default() }
    }
}

impl AuditLog for HashCache<'_> {
    fn positions(&self) -> Result<Range<u64>, ArchiveError> {
        self.log.positions()
    }

    fn read(&self, from: u64, limit: usize) -> Result<Vec<LoggedEntry>, ArchiveError> {
        self.log.read(from, limit)
    }

    fn hashes(&self, indexes: &[u64]) -> Result<Vec<Sha256>, ArchiveError> {
        let mut known = self.hashes.lock();
        let missing: Vec<u64> = indexes.iter().copied().filter(|index| !known.contains_key(index)).collect();
        let read = self.log.hashes(&missing)?;
        known.extend(missing.into_iter().zip(read));
        Ok(indexes.iter().filter_map(|index| known.get(index).copied()).collect())
    }

    fn kept(&self, position: u64) -> Result<Kept, ArchiveError> {
        self.log.kept(position)
    }
}
