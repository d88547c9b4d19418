//! Watches the durable writes to one file while they wait.

use std::time::Duration;

use parking_lot::Mutex;
use warifu_core::site::{STALL_MILLIS, WriteWaits};

use crate::base::clock::awake_millis;

pub(crate) const STALL: Duration = Duration::from_millis(STALL_MILLIS);

/// The watch of one writer. Its lock is never held during a write.
#[derive(Debug, Default)]
pub(crate) struct WriteWatch(Mutex<WriteWaits>);

/// A write is under way until this is dropped.
pub(crate) struct Writing<'a>(&'a WriteWatch);

impl WriteWatch {
    pub(crate) fn begin(&self) -> Writing<'_> {
        self.0.lock().begin(awake_millis());
        Writing(self)
    }

    /// Returns how long the disk has kept its writer waiting.
    pub(crate) fn waited(&self) -> Duration {
        Duration::from_millis(self.0.lock().waited_millis(awake_millis()))
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.0.0.lock().end(awake_millis());
    }
}
