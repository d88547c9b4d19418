//! Kept records on their way to the archive, and the Raft entries whose records a snapshot skipped.
//!
//! A record is written in one transaction with the audit entry that names it. It is sealed only when its segment is
//! closed, so applying never depends on the archive keys. Until then, the Raft log has the same bytes unsealed too.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use redb::{ReadableTable as _, TableDefinition, WriteTransaction};
use warifu_archive::{AuditLog as _, Kept};
use warifu_protocol::canonical::sha256;
use warifu_protocol::retention::{RecordPage, SharedRecord};
use warifu_protocol::{AuditEntry, AuditEvent, Blob};

use super::audit::{self, ENTRIES, HASHES, append_entry, next_position};
use super::marks::{Mark, write_mark};
use super::{AuditWrite, LocalStore, LocalStoreError, meta};
use crate::disk::store::{Database, StoreError};

/// The Raft index and the bytes of each record, by the position of its audit entry.
pub(super) const RECORDS: TableDefinition<'static, u64, (u64, &[u8])> = TableDefinition::new("audit_records");
/// The last index of each skipped range, by its first.
const SKIPPED: TableDefinition<'static, u64, u64> = TableDefinition::new("records_skipped");

/// The limits of a page for another node. With one more record, it stays well below the limit of a frame.
const PAGE_RECORDS_MAX: usize = 512;
const PAGE_BYTES: usize = 1 << 20;

/// An audit entry, with the record that it names if that is kept.
#[derive(Clone)]
pub struct AppliedWrite {
    pub entry: AuditEntry,
    /// The encoded Raft entry.
    pub record: Option<Arc<[u8]>>,
}

impl From<AuditWrite> for AppliedWrite {
    fn from(write: AuditWrite) -> Self {
        Self { entry: write.entry, record: None }
    }
}

impl LocalStore {
    /// Appends what applied entries came to, and notes that everything up to `through` is recorded, in one transaction.
    ///
    /// # Errors
    /// As [`Self::record`].
    pub async fn record_applied(&self, writes: Vec<AppliedWrite>, through: u64) -> Result<(), LocalStoreError> {
        let write = move |transaction: &WriteTransaction| {
            append(transaction, &writes)?;
            meta::note_recorded(transaction, through)
        };
        Ok(self.database.write(write).await?)
    }

    /// Notes that a snapshot is about to skip these Raft entries. Blocks.
    ///
    /// # Errors
    /// When the store fails.
    pub fn note_skipped(&self, range: RangeInclusive<u64>) -> Result<(), LocalStoreError> {
        Ok(self
            .database
            .write_blocking(move |transaction| insert_skipped(transaction, *range.start(), *range.end()))?)
    }

    /// Returns the ranges of Raft entries whose records are still to be fetched, in ascending order.
    ///
    /// # Errors
    /// When the store fails.
    pub fn skipped(&self) -> Result<Vec<RangeInclusive<u64>>, LocalStoreError> {
        Ok(self.database.read(|transaction| {
            let table = transaction.open_table(SKIPPED)?;
            let ranges = table.iter()?.map(|pair| pair.map(|(from, through)| from.value()..=through.value()));
            Ok(ranges.collect::<Result<Vec<_>, _>>()?)
        })?)
    }

    pub(crate) fn skipped_count(&self) -> Result<u64, LocalStoreError> {
        Ok(self.skipped()?.iter().map(|range| range.end() - range.start() + 1).sum())
    }

    /// Appends the records that were fetched for the start of a skipped range, and shortens that range.
    ///
    /// # Errors
    /// As [`Self::record`].
    pub async fn record_recovered(
        &self,
        writes: Vec<AppliedWrite>,
        fetched: RangeInclusive<u64>,
    ) -> Result<(), LocalStoreError> {
        let write = move |transaction: &WriteTransaction| {
            append(transaction, &writes)?;
            let through = transaction.open_table(SKIPPED)?.remove(*fetched.start())?.map(|through| through.value());
            through.map_or(Ok(()), |through| insert_skipped(transaction, fetched.end() + 1, through))
        };
        Ok(self.database.write(write).await?)
    }

    /// Reads the first records of a range of applied Raft entries for another node. Returns `None` if this node has
    /// skipped the start of the range too. Blocks.
    ///
    /// # Errors
    /// When the store or the archive fails.
    pub fn record_page(&self, from: u64, mut through: u64) -> Result<Option<RecordPage>, LocalStoreError> {
        if let Some(skipped) = self.skipped()?.into_iter().find(|skipped| *skipped.end() >= from) {
            if *skipped.start() <= from {
                return Ok(None);
            }
            through = through.min(skipped.start() - 1);
        }
        // The store is read before the archive, so that a segment that closes in between hides nothing.
        let mut positions = self.database.read(|transaction| {
            let mut found = BTreeMap::new();
            for pair in transaction.open_table(RECORDS)?.iter()? {
                let (position, record) = pair?;
                found.insert(record.value().0, position.value());
            }
            Ok(found)
        })?;
        positions.retain(|index, _| (from..=through).contains(index));
        positions.extend(self.attached()?.records_between(&(from..=through), PAGE_RECORDS_MAX + 1)?);
        let (mut records, mut size) = (Vec::new(), 0);
        for (number, (index, position)) in positions.into_iter().enumerate() {
            if number == PAGE_RECORDS_MAX || size >= PAGE_BYTES {
                through = index - 1;
                break;
            }
            let Kept::Record(bytes) = self.kept(position)? else { continue };
            let login = match self.entries(position + 1, 1)?.pop().map(|(_, next)| next.event) {
                Some(AuditEvent::Login(login)) if login.index == index => Some(login),
                _ => None,
            };
            size += bytes.len();
            records.push(SharedRecord { index, bytes: Blob(bytes), login });
        }
        Ok(Some(RecordPage { records, through }))
    }

    /// Whether an earlier release wrote this store and [`Self::adopt_records`] has not run yet.
    ///
    /// # Errors
    /// When the store fails.
    pub fn lacks_records(&self) -> Result<bool, LocalStoreError> {
        Ok(self.mark(Mark::RecordsSince)? == 0)
    }

    /// Keeps Raft entries, given by index, as the records of the audit entries that an earlier release wrote for them.
    /// Entries that the audit log does not name as applied are ignored. Blocks.
    ///
    /// # Errors
    /// When the store fails.
    pub fn adopt_records(&self, mut candidates: BTreeMap<u64, Vec<u8>>) -> Result<(), LocalStoreError> {
        let adopted = self.database.read(|transaction| {
            let mut adopted = Vec::new();
            for pair in transaction.open_table(ENTRIES)?.iter()?.rev() {
                let Some(lowest) = candidates.keys().next().copied() else { break };
                let (position, bytes) = pair?;
                let named =
                    postcard::from_bytes::<AuditEntry>(bytes.value()).ok().and_then(|entry| entry.event.record());
                let Some((index, hash)) = named else { continue };
                if index < lowest {
                    break;
                }
                let record = candidates.remove(&index).filter(|record| sha256(record) == *hash.as_bytes());
                adopted.extend(record.map(|record| (position.value(), index, record)));
            }
            Ok(adopted)
        })?;
        Ok(self.database.write_blocking(move |transaction| {
            let mut records = transaction.open_table(RECORDS)?;
            for (position, index, record) in &adopted {
                records.insert(*position, (*index, record.as_slice()))?;
            }
            write_mark(transaction, Mark::RecordsSince, audit::size(transaction)? + 1)
        })?)
    }
}

pub(super) fn create_tables(database: &Database) -> Result<(), StoreError> {
    database.write_blocking(|transaction| {
        transaction.open_table(HASHES)?;
        transaction.open_table(RECORDS)?;
        transaction.open_table(SKIPPED)?;
        if audit::size(transaction)? == 0 {
            write_mark(transaction, Mark::RecordsSince, 1)?;
        }
        Ok(())
    })
}

fn append(transaction: &WriteTransaction, writes: &[AppliedWrite]) -> Result<(), StoreError> {
    let (mut entries, mut hashes) = (transaction.open_table(ENTRIES)?, transaction.open_table(HASHES)?);
    let mut records = transaction.open_table(RECORDS)?;
    for (position, write) in (next_position(&entries)?..).zip(writes) {
        append_entry(&mut entries, &mut hashes, position, &write.entry)?;
        if let (Some(record), Some((index, _))) = (&write.record, write.entry.event.record()) {
            records.insert(position, (index, &**record))?;
            super::outbox::applied(transaction, index, record)?;
        }
    }
    Ok(())
}

fn insert_skipped(transaction: &WriteTransaction, from: u64, through: u64) -> Result<(), StoreError> {
    let mut table = transaction.open_table(SKIPPED)?;
    let through = table.get(from)?.map_or(through, |known| through.max(known.value()));
    if from <= through {
        table.insert(from, through)?;
    }
    Ok(())
}
