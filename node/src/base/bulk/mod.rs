//! Bulk work, and the limits on its use of the machine.

pub mod pace;
pub mod spare_cores;
pub mod thread;

use std::sync::Arc;

use self::pace::Pace;
use self::thread::BulkThread;

/// A thread for bulk work, and what says when signing leaves room for it.
#[derive(Clone, Debug)]
pub struct Bulk {
    /// Does the work, at the lowest priority.
    pub thread: BulkThread,
    /// Watches signing.
    pub pace: Arc<Pace>,
}

impl Bulk {
    /// Starts a thread.
    ///
    /// # Errors
    /// When the system gives no thread.
    pub fn start(pace: Arc<Pace>) -> std::io::Result<Self> {
        Ok(Self { thread: BulkThread::start()?, pace })
    }
}
