//! Persistent numbers that track this node's maintenance.

use redb::{ReadTransaction, TableDefinition, WriteTransaction};

use super::{LocalStore, LocalStoreError};
use crate::store::StoreError;

const MARKS: TableDefinition<'static, &str, u64> = TableDefinition::new("marks");

/// One such number. It is 0 until it is set.
#[derive(Clone, Copy, Debug)]
pub enum Mark {
    /// What [`warifu_core::site::ShredWatch`] returned before the last rotation that it asked for.
    Shredded,
    /// The oldest KEK generation that the latest backup needs.
    BackupGeneration,
    /// The time of the latest backup, in Unix milliseconds.
    BackupTime,
    /// The position in the audit log before which all entries are in segments.
    Archived,
    /// The size of the latest cosigned checkpoint in the archive.
    Cosigned,
    /// The position before which an order has erased the audit log.
    Erased,
    /// One more than the position from which every record is kept; 0 in a store of an earlier release.
    RecordsSince,
    /// 1 if the file has grown with a backlog of audit entries and should be compacted.
    Oversized,
    /// The epoch of the last attempt to generate an RSA key that this store joined.
    GenerationEpoch,
}

impl Mark {
    const fn key(self) -> &'static str {
        match self {
            Self::Shredded => "shredded",
            Self::BackupGeneration => "backup-generation",
            Self::BackupTime => "backup-time",
            Self::Archived => "archived",
            Self::Cosigned => "cosigned",
            Self::Erased => "erased",
            Self::RecordsSince => "records-since",
            Self::Oversized => "oversized",
            Self::GenerationEpoch => "generation-epoch",
        }
    }
}

impl LocalStore {
    /// Reads a mark.
    ///
    /// # Errors
    /// When the store fails.
    pub fn mark(&self, mark: Mark) -> Result<u64, LocalStoreError> {
        Ok(self.database.read(|transaction| read_mark(transaction, mark))?)
    }

    /// Sets a mark durably. Blocks.
    ///
    /// # Errors
    /// When the store fails.
    pub fn set_mark(&self, mark: Mark, value: u64) -> Result<(), LocalStoreError> {
        Ok(self.database.write_blocking(move |transaction| write_mark(transaction, mark, value))?)
    }
}

pub(super) fn read_mark(transaction: &ReadTransaction, mark: Mark) -> Result<u64, StoreError> {
    match transaction.open_table(MARKS) {
        Ok(table) => Ok(table.get(mark.key())?.map_or(0, |value| value.value())),
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(0),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn write_mark(transaction: &WriteTransaction, mark: Mark, value: u64) -> Result<(), StoreError> {
    transaction.open_table(MARKS)?.insert(mark.key(), value)?;
    Ok(())
}
