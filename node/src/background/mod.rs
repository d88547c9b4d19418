//! Background work, and the limits on its use of the machine.

pub mod bulk;
pub(crate) mod census;
pub mod destroy;
pub(crate) mod directory;
pub(crate) mod inbox;
pub(crate) mod index;
pub mod pace;
pub mod retention;
pub mod shred;
pub mod spare_cores;
pub mod work;

use std::sync::Arc;

use bulk::BulkThread;
use pace::Pace;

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
