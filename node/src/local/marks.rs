//! Persistent numbers that track this node's maintenance.

use redb::TableDefinition;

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
}

impl Mark {
    const fn key(self) -> &'static str {
        match self {
            Self::Shredded => "shredded",
            Self::BackupGeneration => "backup-generation",
        }
    }
}

impl LocalStore {
    /// Reads a mark.
    ///
    /// # Errors
    /// When the store fails.
    pub fn mark(&self, mark: Mark) -> Result<u64, LocalStoreError> {
        Ok(self.database.read(|transaction| match transaction.open_table(MARKS) {
            Ok(table) => Ok(table.get(mark.key())?.map_or(0, |value| value.value())),
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(0),
            Err(error) => Err(StoreError::from(error)),
        })?)
    }

    /// Sets a mark durably. Blocks.
    ///
    /// # Errors
    /// When the store fails.
    pub fn set_mark(&self, mark: Mark, value: u64) -> Result<(), LocalStoreError> {
        Ok(self.database.write_blocking(move |transaction| {
            transaction.open_table(MARKS)?.insert(mark.key(), value)?;
            Ok(())
        })?)
    }
}
