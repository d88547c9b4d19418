//! The thread for bulk work. Ceremonies compute for seconds; at the lowest priority they use only the CPU time that
//! signing leaves.

use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};

use tokio::sync::oneshot;
use warifu_threshold::wiping_stack;

use crate::base::blocking;
use crate::base::blocking::BACKGROUND_STACK_BYTES;

/// Pieces of work that may wait; whoever hands in more waits with them, for bulk work has time.
const WAITING_MAX: usize = 16;
/// The lowest priority that a thread without privileges can give itself (`nice(2)`): a thread of normal priority that
/// wants the processor gets about seventy times as much of it.
const NICE: i32 = 19;

type Work = Box<dyn FnOnce() + Send>;

/// One thread that does what it is given, in order, at a low priority. It ends when the last handle is dropped and
/// the work that waits is done.
#[derive(Clone, Debug)]
pub struct BulkThread {
    queue: SyncSender<Work>,
}

impl BulkThread {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the system gives no thread.
    pub fn start() -> std::io::Result<Self> {
        Self::start_at(NICE)
    }

    /// As [`Self::start`], with another niceness.
    pub(crate) fn start_at(niceness: i32) -> std::io::Result<Self> {
        let (queue, work) = sync_channel::<Work>(WAITING_MAX);
        std::thread::Builder::new().name("bulk".to_owned()).spawn(move || {
            blocking::step_back(niceness);
            for piece in work {
                wiping_stack::<BACKGROUND_STACK_BYTES, _>(piece);
            }
        })?;
        Ok(Self { queue })
    }

    /// Does a piece of work; `None` if it panicked, which ends only that piece.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (done, result) = oneshot::channel();
        let piece: Work = Box::new(move || {
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
            // The caller may no longer wait for the outcome.
            let _ = done.send(outcome.ok());
        });
        if let Err(TrySendError::Full(piece)) = self.queue.try_send(piece) {
            let queue = self.queue.clone();
            // Waiting for room must not hold up the reactor.
            blocking::run(move || queue.send(piece)).await.ok()?.ok()?;
        }
        result.await.ok().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::blocking::tests::{is_planted_at, plant_on_the_stack};

    #[tokio::test]
    async fn bulk_work_runs_in_order_despite_panic() {
        let priority = || rustix::process::getpriority_process(None).expect("the thread's own priority");
        let own = priority();
        let bulk = BulkThread::start().expect("a thread");
        assert_eq!(bulk.run(priority).await, Some(NICE));
        assert_eq!(priority(), own, "other threads keep theirs");
        assert_eq!(bulk.run(|| -> u8 { panic!("a piece that fails") }).await, None);
        assert_eq!(bulk.run(|| 7).await, Some(7));
    }

    #[tokio::test]
    async fn bulk_work_leaves_nothing_on_the_stack() {
        let bulk = BulkThread::start().expect("a thread");
        let place = bulk.run(plant_on_the_stack).await.expect("no panic");
        // The result is sent before the stack is wiped.
        bulk.run(|| ()).await;
        assert!(!is_planted_at(place).expect("the stack of a running thread"));
    }
}
