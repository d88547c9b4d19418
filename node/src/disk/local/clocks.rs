//! What the store knows of time: a doubt of the clock, the log's time, and the time for which the node has run.
//!
//! A jump across a restart raises no doubt. Whatever is deleted for its age must therefore be that old by the running
//! time too.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use redb::WriteTransaction;
use warifu_core::site::Doubt;
use warifu_protocol::UnixMillis;
use warifu_protocol::limits::LOG_AHEAD_MILLIS_MAX;

use super::marks::{Mark, mark_in, read_mark, write_mark};
use super::{LocalStore, LocalStoreError};
use crate::base::clock;
use crate::disk::store::{Database, StoreError};

/// An instant by the wall clock and by the running time, both in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Moment {
    pub(crate) wall: u64,
    /// It begins at the wall clock's value, and advances only while the store is open.
    pub(crate) running: u64,
}

impl Moment {
    /// Returns the age of an earlier moment by the clock that makes it younger.
    pub(crate) fn since(self, earlier: Self) -> u64 {
        self.wall.abs_diff(earlier.wall).min(self.running.saturating_sub(earlier.running))
    }

    pub(crate) const fn plus(self, millis: u64) -> Self {
        Self { wall: self.wall + millis, running: self.running + millis }
    }

    /// Stores the running time, so that no restart sets it back to before this moment.
    pub(super) fn store(self, transaction: &WriteTransaction) -> Result<(), StoreError> {
        write_mark(transaction, Mark::RunningTime, self.running.max(mark_in(transaction, Mark::RunningTime)?))
    }
}

pub(super) struct Clocks {
    opened: Instant,
    running_when_opened: u64,
    log_time: AtomicU64,
}

impl Clocks {
    pub(super) fn open(database: &Database) -> Result<Self, StoreError> {
        let stored = database.read(|transaction| read_mark(transaction, Mark::RunningTime))?;
        let running_when_opened = if stored == 0 { clock::now().0 } else { stored };
        Ok(Self { opened: Instant::now(), running_when_opened, log_time: AtomicU64::new(0) })
    }
}

impl LocalStore {
    pub(crate) fn moment(&self) -> Moment {
        let running = self.clocks.running_when_opened + self.clocks.opened.elapsed().as_millis() as u64;
        Moment { wall: clock::now().0, running }
    }

    /// Stores the running time and the doubt. Blocks.
    pub(crate) fn store_clocks(&self, doubt: Option<Doubt>) -> Result<(), LocalStoreError> {
        let (offset, before, after) = doubt.map_or((0, 0, 0), |doubt| (doubt.offset, doubt.before.0, doubt.after.0));
        let now = self.moment();
        Ok(self.database.write_blocking(move |transaction| {
            write_mark(transaction, Mark::DoubtOffset, offset)?;
            write_mark(transaction, Mark::DoubtBefore, before)?;
            write_mark(transaction, Mark::DoubtAfter, after)?;
            now.store(transaction)
        })?)
    }

    /// Returns the doubt that the last process left. Blocks.
    pub(crate) fn stored_doubt(&self) -> Result<Option<Doubt>, LocalStoreError> {
        let (before, after) = (UnixMillis(self.mark(Mark::DoubtBefore)?), UnixMillis(self.mark(Mark::DoubtAfter)?));
        Ok((before != after).then_some(Doubt { offset: self.mark(Mark::DoubtOffset)?, before, after }))
    }

    pub(crate) fn note_log_time(&self, time: UnixMillis) {
        self.clocks.log_time.fetch_max(time.0, Ordering::Relaxed);
    }

    /// Returns the reason why no KEK generation and no backup may be deleted now.
    pub(crate) fn why_time_is_wrong(&self) -> Option<&'static str> {
        if clock::doubt().is_some() {
            return Some("the node doubts its clock: see runbooks/clock-doubted.md");
        }
        let is_behind = clock::now().plus(LOG_AHEAD_MILLIS_MAX).0 < self.clocks.log_time.load(Ordering::Relaxed);
        is_behind.then_some("the node's clock is behind the log: see runbooks/clock-behind.md")
    }
}
