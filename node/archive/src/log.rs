//! The interface for reading an audit log, whether from a node or from a copy of its archive.

use std::cell::Cell;
use std::ops::Range;

use tlog_tiles::tlog::{self, Hash, HashReader};
use warifu_core::audit::{self as tree, AuditTreeError};
use warifu_protocol::{AuditEntry, Sha256};

use crate::error::ArchiveError;
use crate::kept::Kept;

/// An audit entry as the log has it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoggedEntry {
    /// Its position, from 0.
    pub position: u64,
    /// The bytes that the Merkle tree covers.
    pub bytes: Vec<u8>,
}

impl LoggedEntry {
    /// Decodes the entry.
    ///
    /// # Errors
    /// [`ArchiveError::Undecodable`].
    pub fn decode(&self) -> Result<AuditEntry, ArchiveError> {
        postcard::from_bytes(&self.bytes).map_err(|_| ArchiveError::Undecodable { position: self.position })
    }
}

/// The audit log of one store. Every method blocks, and fails with an [`ArchiveError`] that names the file if one that
/// it needs is missing or damaged.
pub trait AuditLog: Send + Sync {
    /// Returns the range from the first entry that no order has erased to the size of the log.
    fn positions(&self) -> Result<Range<u64>, ArchiveError>;

    /// Reads up to `limit` consecutive entries. It may stop at the end of a segment, and returns none only at the end
    /// of the log.
    fn read(&self, from: u64, limit: usize) -> Result<Vec<LoggedEntry>, ArchiveError>;

    /// Reads hashes of the Merkle tree by their stored indexes, as `tlog` numbers them.
    fn hashes(&self, indexes: &[u64]) -> Result<Vec<Sha256>, ArchiveError>;

    /// Reads the record that the entry at this position names.
    fn kept(&self, position: u64) -> Result<Kept, ArchiveError>;

    /// Reads one entry.
    fn entry(&self, position: u64) -> Result<LoggedEntry, ArchiveError> {
        match self.read(position, 1)?.pop() {
            Some(entry) => Ok(entry),
            None => {
                Err(AuditTreeError::OutOfRange { what: "entry", number: position, size: self.positions()?.end }.into())
            }
        }
    }

    /// Returns the root of the first `size` entries.
    fn root(&self, size: u64) -> Result<Sha256, ArchiveError> {
        with_tree(self, size, |reader| tree::root(size, reader))
    }

    /// Proves that the entry at `position` is among the first `size`.
    fn inclusion_proof(&self, size: u64, position: u64) -> Result<Vec<Sha256>, ArchiveError> {
        with_tree(self, size, |reader| tree::inclusion_proof(size, position, reader))
    }

    /// Proves that the first `size` entries begin with the first `old`. A stored hash may be damaged, and witnesses
    /// take a wrong proof for a rewritten log, so the proof is verified against the log's own roots.
    fn consistency_proof(&self, size: u64, old: u64) -> Result<Vec<Sha256>, ArchiveError> {
        let proof = with_tree(self, size, |reader| tree::consistency_proof(size, old, reader))?;
        if tree::verify_consistency(&proof, size, self.root(size)?, old, self.root(old)?).is_err() {
            let reason = format!("a hash in the proof from {old} to {size} entries is damaged; check the archive");
            return Err(ArchiveError::Store { reason });
        }
        Ok(proof)
    }
}

/// An adapter that keeps the log's error, for which `tlog` has no room.
struct TreeReader<'a, L: ?Sized> {
    log: &'a L,
    failure: Cell<Option<ArchiveError>>,
}

impl<L: AuditLog + ?Sized> HashReader for TreeReader<'_, L> {
    fn read_hashes(&self, indexes: &[u64]) -> Result<Vec<Hash>, tlog::Error> {
        let hashes = self.log.hashes(indexes).map_err(|error| {
            self.failure.set(Some(error));
            tlog::Error::IndexesNotInTree
        })?;
        Ok(hashes.iter().map(|hash| Hash(*hash.as_bytes())).collect())
    }
}

fn with_tree<L: AuditLog + ?Sized, T>(
    log: &L,
    size: u64,
    work: impl FnOnce(&TreeReader<'_, L>) -> Result<T, AuditTreeError>,
) -> Result<T, ArchiveError> {
    let end = log.positions()?.end;
    if size > end {
        return Err(AuditTreeError::OutOfRange { what: "tree", number: size, size: end }.into());
    }
    let reader = TreeReader { log, failure: Cell::new(None) };
    work(&reader).map_err(|error| reader.failure.take().unwrap_or_else(|| error.into()))
}
