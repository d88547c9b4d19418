//! Persistent numbers that track this node's maintenance.

use redb::{ReadTransaction, ReadableTable as _, TableDefinition, WriteTransaction};

use super::{LocalStore, LocalStoreError};
use crate::disk::store::StoreError;

const MARKS: TableDefinition<'static, &str, u64> = TableDefinition::new("marks");

/// One such number. It is 0 until it is set.
#[derive(Clone, Copy, Debug)]
pub enum Mark {
    /// What [`warifu_core::site::ShredWatch`] returned before the last rotation that it asked for.
    Shredded,
    /// The KEK generation under which a backup last ran.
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
    /// The time at which the node learnt that a recovery has replaced this store, in Unix milliseconds.
    StoppedForGood,
    /// The number of the last line for the journal; 0 while the node keeps none.
    JournalLines,
    /// The length of the journal's file. Unless it is 0, each start must find that file.
    JournalBytes,
    /// The log index up to which this store's backup points do not count, as after a gap in the journal.
    JournalSince,
    /// The revision of the cluster record that the journal has.
    JournalRevision,
    /// The latest backup point that this store has stored.
    StoredPoint,
    /// The oldest KEK generation that this point needs.
    StoredGeneration,
    /// The latest complete backup point that this store has stored.
    CompletePoint,
    /// The oldest KEK generation that this point needs.
    CompleteGeneration,
    /// The latest daily point whose file this store has written.
    DailyPoint,
    /// The oldest KEK generation that this point needs.
    DailyGeneration,
    /// 1 if retired KEK generations wait for a daily point, as in a strict cluster.
    AwaitsDailyPoints,
    /// The KEK generation below which the saved keys have none; 0 if no keys are saved.
    SavedGeneration,
    /// The KEK generation that the latest attested destructions made.
    DestructionGeneration,
    /// The running time, as it was last stored.
    RunningTime,
    /// The fields of a [`warifu_core::site::Doubt`]; all 0 without one.
    DoubtOffset,
    DoubtBefore,
    DoubtAfter,
    /// The wall clock and the running time at which the file of [`Self::DailyPoint`] was written.
    DailyWallTime,
    DailyRunningTime,
    /// The oldest KEK generation of an earlier daily point that stays, and the running time until which it does.
    HeldGeneration,
    HeldUntil,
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
            Self::StoppedForGood => "stopped-for-good",
            Self::JournalLines => "journal-lines",
            Self::JournalBytes => "journal-bytes",
            Self::JournalSince => "journal-since",
            Self::JournalRevision => "journal-revision",
            Self::StoredPoint => "stored-point",
            Self::StoredGeneration => "stored-generation",
            Self::CompletePoint => "complete-point",
            Self::CompleteGeneration => "complete-generation",
            Self::DailyPoint => "daily-point",
            Self::DailyGeneration => "daily-generation",
            Self::AwaitsDailyPoints => "awaits-daily-points",
            Self::SavedGeneration => "saved-generation",
            Self::DestructionGeneration => "destruction-generation",
            Self::RunningTime => "running-time",
            Self::DoubtOffset => "doubt-offset",
            Self::DoubtBefore => "doubt-before",
            Self::DoubtAfter => "doubt-after",
            Self::DailyWallTime => "daily-wall-time",
            Self::DailyRunningTime => "daily-running-time",
            Self::HeldGeneration => "held-generation",
            Self::HeldUntil => "held-until",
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
        self.set_marks([(mark, value)])
    }

    /// Sets several marks in one transaction.
    pub(crate) fn set_marks<const N: usize>(&self, marks: [(Mark, u64); N]) -> Result<(), LocalStoreError> {
        Ok(self.database.write_blocking(move |transaction| {
            marks.iter().try_for_each(|(mark, value)| write_mark(transaction, *mark, *value))
        })?)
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

pub(super) fn mark_in(transaction: &WriteTransaction, mark: Mark) -> Result<u64, StoreError> {
    Ok(transaction.open_table(MARKS)?.get(mark.key())?.map_or(0, |value| value.value()))
}
