//! The audit log and the record of used request numbers, written in one transaction: a share leaves only after both are
//! on disk.

use std::time::Duration;

use redb::{ReadableTable, Table, TableDefinition, WriteTransaction};
use tlog_tiles::{Hash, HashReader};
use warifu_core::audit;
use warifu_core::site::{AuditWrite, SpendOutcome};
use warifu_protocol::{AuditEntry, AuditEvent, Checkpoint, Sha256};

use super::spent::{SPENT, spend};
use super::{LocalStore, LocalStoreError, meta};
use crate::base::clock;
use crate::disk::store::StoreError;

/// Encoded entries by position.
pub(super) const ENTRIES: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("audit_entries");
/// Hashes of the Merkle tree by stored index.
pub(super) const HASHES: TableDefinition<'static, u64, [u8; 32]> = TableDefinition::new("audit_hashes");

impl LocalStore {
    /// Appends entries durably, in order, with their request numbers. One fsync serves everything that waits.
    ///
    /// # Errors
    /// When the store fails: then none of it happened, and nothing may be said or signed on its strength.
    pub async fn record(&self, writes: Vec<AuditWrite>) -> Result<Vec<SpendOutcome>, LocalStoreError> {
        Ok(self.database.write(move |transaction| append(transaction, &writes)).await?)
    }

    /// Appends one event with the present time. Fails as [`Self::record`] does.
    pub async fn record_event(&self, event: AuditEvent) -> Result<(), LocalStoreError> {
        self.record(vec![AuditWrite::plain(AuditEntry::new(clock::now(), event))]).await.map(drop)
    }

    /// As [`Self::record`], on a thread that may wait, doing something else meanwhile. Says how long the disk took.
    ///
    /// # Errors
    /// As [`Self::record`].
    pub fn record_while<M>(
        &self,
        writes: Vec<AuditWrite>,
        meanwhile: impl FnOnce() -> M,
    ) -> (Result<Vec<SpendOutcome>, LocalStoreError>, Duration, M) {
        let (outcomes, took, made) =
            self.database.write_while(move |transaction| append(transaction, &writes), meanwhile);
        (outcomes.map_err(LocalStoreError::from), took, made)
    }

    /// Index of the last applied entry that the audit log is known to have; 0 before the first.
    ///
    /// # Errors
    /// When the store fails.
    pub fn recorded_through(&self) -> Result<u64, LocalStoreError> {
        Ok(meta::recorded_through(&self.database)?)
    }

    /// Size and root of the log.
    ///
    /// # Errors
    /// When the store fails.
    pub fn checkpoint(&self) -> Result<Checkpoint, LocalStoreError> {
        let found = self.database.read(|transaction| {
            let entries = match transaction.open_table(ENTRIES) {
                Ok(table) => table,
                Err(redb::TableError::TableDoesNotExist(_)) => return Ok(None),
                Err(error) => return Err(error.into()),
            };
            let size = next_position(&entries)?;
            let hashes = transaction.open_table(HASHES)?;
            Ok(Some((size, audit::root(size, &Reader(&hashes)).map_err(|error| error.to_string()))))
        })?;
        match found {
            None => Ok(Checkpoint { size: 0, root: Sha256::new(warifu_protocol::canonical::sha256(&[])) }),
            Some((size, Ok(root))) => Ok(Checkpoint { size, root }),
            Some((_, Err(reason))) => Err(LocalStoreError::Audit { reason }),
        }
    }

    /// Proves that the first `old` entries are the beginning of the first `size`.
    ///
    /// # Errors
    /// When the store or the archive fails, or `old` is not between 1 and `size`.
    pub fn consistency_proof(&self, size: u64, old: u64) -> Result<Vec<Sha256>, LocalStoreError> {
        Ok(warifu_archive::AuditLog::consistency_proof(self, size, old)?)
    }
}

/// Appends one entry in a transaction that also does what it tells of.
pub(super) fn append_plain(transaction: &WriteTransaction, entry: &AuditEntry) -> Result<(), StoreError> {
    let position = size(transaction)?;
    append_entry(&mut transaction.open_table(ENTRIES)?, &mut transaction.open_table(HASHES)?, position, entry)
}

fn append(transaction: &WriteTransaction, writes: &[AuditWrite]) -> Result<Vec<SpendOutcome>, StoreError> {
    let mut entries = transaction.open_table(ENTRIES)?;
    let mut hashes = transaction.open_table(HASHES)?;
    let mut spent = transaction.open_table(SPENT)?;
    let mut outcomes = Vec::with_capacity(writes.len());
    let mut position = next_position(&entries)?;
    for write in writes {
        let outcome = match write.spend {
            Some((session, seq, request)) => spend(&mut spent, session, seq, request)?,
            None => SpendOutcome::Recorded,
        };
        let entry = match outcome {
            SpendOutcome::Recorded => Some(&write.entry),
            SpendOutcome::UsedForAnother => write.otherwise.as_ref(),
        };
        if let Some(entry) = entry {
            append_entry(&mut entries, &mut hashes, position, entry)?;
            position += 1;
        }
        outcomes.push(outcome);
    }
    Ok(outcomes)
}

pub(super) fn append_entry(
    entries: &mut Table<'_, u64, &'static [u8]>,
    hashes: &mut Table<'_, u64, [u8; 32]>,
    position: u64,
    entry: &AuditEntry,
) -> Result<(), StoreError> {
    let bytes = entry.encode();
    let damaged = |detail: String| StoreError::Corrupt { what: "the audit log's tree", detail };
    let new = audit::append(position, &bytes, &Reader(&*hashes)).map_err(|error| damaged(error.to_string()))?;
    for (index, hash) in new {
        hashes.insert(index, *hash.as_bytes())?;
    }
    entries.insert(position, bytes.as_slice())?;
    Ok(())
}

/// Entries that the log has.
pub(super) fn size(transaction: &WriteTransaction) -> Result<u64, StoreError> {
    next_position(&transaction.open_table(ENTRIES)?)
}

pub(super) fn next_position(entries: &impl ReadableTable<u64, &'static [u8]>) -> Result<u64, StoreError> {
    Ok(entries.last()?.map_or(0, |(position, _)| position.value() + 1))
}

pub(super) struct Reader<'a, T>(pub(super) &'a T);

impl<T: ReadableTable<u64, [u8; 32]>> HashReader for Reader<'_, T> {
    fn read_hashes(&self, indexes: &[u64]) -> Result<Vec<Hash>, tlog_tiles::Error> {
        indexes
            .iter()
            .map(|index| match self.0.get(*index) {
                Ok(Some(hash)) => Ok(Hash(hash.value())),
                Ok(None) | Err(_) => Err(tlog_tiles::Error::IndexesNotInTree),
            })
            .collect()
    }
}
