//! A file whose disk hangs or is very slow, under the watch that the daemon uses.

use warifu_core::signer::MonotonicMillis;
use warifu_core::site::{DurableFile, WriteWaits};

/// After a flush, a writer that polls has this long to go on with what it has written.
const FLUSHED_MILLIS: u64 = 200;

#[derive(Debug)]
pub(crate) struct Stall {
    pub(crate) file: DurableFile,
    /// The time of each flush. A disk that hangs takes longer than the stall lasts.
    flush_millis: u64,
    until: u64,
    /// The end of the latest flush, which may be to come.
    flushed_at: u64,
    is_flushing: bool,
    waits: WriteWaits,
}

impl Stall {
    pub(super) fn new(file: DurableFile, flush_millis: u64, until: u64) -> Self {
        Self { file, flush_millis, until, flushed_at: 0, is_flushing: false, waits: WriteWaits::default() }
    }

    /// Takes a write, and returns the time until it is durable. Writes share the flush that is under way.
    pub(crate) fn write(&mut self, now: u64) -> u64 {
        self.settle(now);
        if !self.is_flushing {
            self.waits.begin(MonotonicMillis(now));
            (self.is_flushing, self.flushed_at) = (true, self.until.min(now + self.flush_millis).max(now));
        }
        self.flushed_at - now
    }

    /// The same for a writer that tries again and again. Returns true if its write has become durable.
    pub(crate) fn poll(&mut self, now: u64) -> bool {
        self.has_flushed(now) || self.write(now) == 0
    }

    pub(crate) fn has_flushed(&self, now: u64) -> bool {
        (self.flushed_at..self.flushed_at + FLUSHED_MILLIS).contains(&now)
    }

    pub(crate) fn waited_millis(&mut self, now: u64) -> u64 {
        self.settle(now);
        self.waits.waited_millis(MonotonicMillis(now))
    }

    fn settle(&mut self, now: u64) {
        if self.is_flushing && self.flushed_at <= now {
            self.is_flushing = false;
            self.waits.end(MonotonicMillis(self.flushed_at));
        }
    }
}
