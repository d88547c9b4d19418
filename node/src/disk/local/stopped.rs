//! The record that this store has stopped for good.

use warifu_protocol::{AuditEntry, UnixMillis};

use super::marks::{mark_in, write_mark};
use super::{LocalStore, LocalStoreError, Mark, audit};

impl LocalStore {
    /// Records the stop together with its audit entry, once. Blocks.
    pub(crate) fn note_stopped_for_good(&self, entry: AuditEntry) -> Result<(), LocalStoreError> {
        Ok(self.database.write_blocking(move |transaction| {
            if mark_in(transaction, Mark::StoppedForGood)? > 0 {
                return Ok(());
            }
            audit::append_plain(transaction, &entry)?;
            write_mark(transaction, Mark::StoppedForGood, entry.at.0.max(1))
        })?)
    }

    /// Returns the time at which this store stopped for good, if it has.
    pub(crate) fn stopped_for_good(&self) -> Result<Option<UnixMillis>, LocalStoreError> {
        Ok(Some(self.mark(Mark::StoppedForGood)?).filter(|time| *time > 0).map(UnixMillis))
    }
}
