//! The audit log as a whole: its newest entries in this store, and all others in the archive's segments.
//!
//! Entries move in three durable steps: the segment is written, [`Mark::Archived`] advances, and the store drops its
//! copy. A crash after any step loses nothing, and the next close continues there. The log of an earlier release moves
//! in the same way, so it needs no other migration.

use std::ops::Range;
use std::path::Path;

use redb::{ReadTransaction, ReadableTable as _, ReadableTableMetadata as _};
use tlog_tiles::tlog::stored_hash_count;
use warifu_archive::{ArchiveError, AuditLog, Kept, LoggedEntry, StoreArchive, frontier_indexes};
use warifu_protocol::printable::error_chain;
use warifu_protocol::{ArchiveStatus, AuditEntry, Retention, Sha256};

use super::audit::{ENTRIES, HASHES, next_position};
use super::marks::{Mark, read_mark};
use super::records::RECORDS;
use super::{LocalStore, LocalStoreError};
use crate::disk::store::{self, Database, DatabaseOptions, StoreError};

/// Entries that one commit drops. Signatures share that commit, so it must take only about a millisecond.
const DROPPED_PER_COMMIT: u64 = 256;
/// A backlog of this many segments leaves the file much larger than it needs to be.
const BACKLOG_TO_COMPACT: u64 = 8;

impl LocalStore {
    /// Sets the archive of this store. Without one, archived entries cannot be read. Only the first call has an effect.
    pub fn attach_archive(&self, archive: StoreArchive) {
        let _ = self.archive.set(archive);
    }

    /// Returns the archive of this store.
    #[must_use]
    pub fn archive(&self) -> Option<&StoreArchive> {
        self.archive.get()
    }

    /// Reads entries from a position on, or from the first that no order has erased.
    ///
    /// # Errors
    /// When the store fails, or an entry or a segment is damaged or missing.
    pub fn entries(&self, from: u64, limit: usize) -> Result<Vec<(u64, AuditEntry)>, LocalStoreError> {
        let (from, mut found) = (from.max(self.positions()?.start), Vec::new());
        while found.len() < limit {
            let page = self.read(from + found.len() as u64, limit - found.len())?;
            if page.is_empty() {
                break;
            }
            for entry in page {
                found.push((entry.position, entry.decode()?));
            }
        }
        Ok(found)
    }

    /// Moves all entries before `end` into the archive. Blocks.
    ///
    /// # Errors
    /// As [`Self::close_segment`].
    pub fn close_segments(&self, end: u64, segment_entries: u64, retention: &Retention) -> Result<(), LocalStoreError> {
        while self.close_segment(end, segment_entries, retention)? {}
        Ok(())
    }

    /// Moves one segment of entries before `end` into the archive, and returns whether more are left. The last segment
    /// may have up to twice `segment_entries`. Blocks.
    ///
    /// # Errors
    /// When the store or the archive fails. The entries then stay in the store.
    pub fn close_segment(
        &self,
        end: u64,
        segment_entries: u64,
        retention: &Retention,
    ) -> Result<bool, LocalStoreError> {
        let (mut archived, end) = (self.mark(Mark::Archived)?, end.min(self.positions()?.end));
        if archived < end {
            let backlog = end - archived;
            if backlog > BACKLOG_TO_COMPACT * segment_entries {
                self.set_mark(Mark::Oversized, 1)?;
            }
            let last = if backlog > 2 * segment_entries { archived + segment_entries } else { end };
            archived = self.attached()?.close(self, archived, last, retention)?;
            self.set_mark(Mark::Archived, archived)?;
        }
        while self.drop_archived()? {}
        Ok(archived < end)
    }

    /// Drops the store's copy of some archived entries, and returns whether more are left. The store keeps its last
    /// entry and the frontier of the tree, so that appending never needs the archive. Blocks.
    ///
    /// # Errors
    /// When the store fails.
    pub fn drop_archived(&self) -> Result<bool, LocalStoreError> {
        let archived = self.mark(Mark::Archived)?;
        Ok(self.database.write_blocking(move |transaction| {
            let mut entries = transaction.open_table(ENTRIES)?;
            let first = entries.first()?.map_or(0, |(position, _)| position.value());
            let (before, last) = (archived.min(first + DROPPED_PER_COMMIT), next_position(&entries)?.saturating_sub(1));
            entries.retain_in(..before.min(last), |_, _| false)?;
            transaction.open_table(RECORDS)?.retain_in(..before, |_, _| false)?;
            let frontier = frontier_indexes(before);
            let mut hashes = transaction.open_table(HASHES)?;
            hashes.retain_in(..stored_hash_count(before), |index, _| frontier.contains(&index))?;
            Ok(before < archived)
        })?)
    }

    /// Describes the archive without reading any entry. Blocks.
    ///
    /// # Errors
    /// When the store fails. A failure of the archive is part of the status.
    pub fn archive_status(&self) -> Result<ArchiveStatus, LocalStoreError> {
        let files = self.attached()?.status();
        let files = files
            .unwrap_or_else(|error| ArchiveStatus { failure: Some(error_chain(&error)), ..ArchiveStatus::default() });
        let (positions, noted) = (self.positions()?, self.archive_notes.lock().clone());
        Ok(ArchiveStatus {
            first: positions.start,
            entries: positions.end,
            archived: self.mark(Mark::Archived)?,
            records_since: self.mark(Mark::RecordsSince)?.checked_sub(1),
            skipped: self.skipped_count()?,
            failure: noted.failure.or(files.failure),
            checked_at: noted.checked_at,
            damage: noted.damage,
            ..files
        })
    }

    /// Changes the parts of the status that only background work knows.
    pub(crate) fn note_archive<T>(&self, change: impl FnOnce(&mut ArchiveStatus) -> T) -> T {
        change(&mut self.archive_notes.lock())
    }

    pub(crate) fn attached(&self) -> Result<&StoreArchive, ArchiveError> {
        self.archive()
            .ok_or_else(|| ArchiveError::Store { reason: "the store was opened without its archive".to_owned() })
    }

    fn read_tail<T>(&self, read: impl FnOnce(&ReadTransaction) -> Result<T, StoreError>) -> Result<T, ArchiveError> {
        self.database.read(read).map_err(|error| ArchiveError::Store { reason: error_chain(&error) })
    }
}

impl AuditLog for LocalStore {
    fn positions(&self) -> Result<Range<u64>, ArchiveError> {
        self.read_tail(|transaction| {
            Ok(read_mark(transaction, Mark::Erased)?..next_position(&transaction.open_table(ENTRIES)?)?)
        })
    }

    fn read(&self, from: u64, limit: usize) -> Result<Vec<LoggedEntry>, ArchiveError> {
        let tail = self.read_tail(|transaction| {
            if from < read_mark(transaction, Mark::Archived)? {
                return Ok(None);
            }
            let mut found = Vec::new();
            for pair in transaction.open_table(ENTRIES)?.range(from..)?.take(limit) {
                let (position, bytes) = pair?;
                found.push(LoggedEntry { position: position.value(), bytes: bytes.value().to_vec() });
            }
            Ok(Some(found))
        })?;
        if let Some(found) = tail {
            return Ok(found);
        }
        let archive = self.attached()?;
        let found = archive.read(from, limit)?;
        if found.is_empty() && limit > 0 {
            return Err(ArchiveError::Missing { path: archive.directory().to_owned(), position: from });
        }
        Ok(found)
    }

    fn hashes(&self, indexes: &[u64]) -> Result<Vec<Sha256>, ArchiveError> {
        let tail: Vec<Option<Sha256>> = self.read_tail(|transaction| {
            let hashes = transaction.open_table(HASHES)?;
            indexes.iter().map(|index| Ok(hashes.get(*index)?.map(|hash| Sha256::new(hash.value())))).collect()
        })?;
        let archived = |index: u64| self.attached()?.hashes(&[index]).map(|hashes| hashes[0]);
        tail.into_iter().zip(indexes).map(|(hash, index)| hash.map_or_else(|| archived(*index), Ok)).collect()
    }

    fn kept(&self, position: u64) -> Result<Kept, ArchiveError> {
        let tail = self.read_tail(|transaction| {
            if position < read_mark(transaction, Mark::Archived)? {
                return Ok(None);
            }
            let records = transaction.open_table(RECORDS)?;
            let record = records.get(position)?;
            Ok(Some(record.map_or(Kept::Absent, |record| Kept::Record(record.value().1.to_vec()))))
        })?;
        tail.map_or_else(|| self.attached()?.kept(position), Ok)
    }
}

/// Opens the file of a local store. If a large backlog has moved into the archive, it first returns the freed space to
/// the file system, which is possible only while nothing else uses the store.
///
/// # Errors
/// As [`Database::open`].
pub fn open_compacted(path: &Path, options: DatabaseOptions, segment_entries: u64) -> Result<Database, StoreError> {
    let database = Database::open(path, options)?;
    let is_due = database.read(|transaction| {
        Ok(read_mark(transaction, Mark::Oversized)? > 0
            && transaction.open_table(ENTRIES)?.len()? <= 2 * segment_entries)
    })?;
    if !is_due {
        return Ok(database);
    }
    // The mark is cleared first, so that a compaction that cannot succeed does not delay every start.
    database.write_blocking(|transaction| super::marks::write_mark(transaction, Mark::Oversized, 0))?;
    drop(database);
    if let Err(error) = store::compact(path, options) {
        tracing::warn!(error = &error as &dyn std::error::Error, "cannot compact the local store; it keeps its size");
    }
    Database::open(path, options)
}
