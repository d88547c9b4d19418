//! Blocking work, such as disk access. It never runs on an async thread, where it would delay all other tasks.

use std::any::Any;
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::TryFutureExt as _;
use futures::future::MapOk;
use tokio::task::JoinHandle;
use warifu_threshold::wiping_stack;

/// The niceness of work that must go on beside signing: it gets a tenth of a busy processor.
pub(crate) const BEHIND_SIGNING: i32 = 10;
/// The stack that is overwritten after background work. Ceremonies, scans and backups open Ed25519 shares, which are
/// copied freely.
pub(crate) const BACKGROUND_STACK_BYTES: usize = 64 * 1024;

static KEEPS_PRIORITY: AtomicBool = AtomicBool::new(false);

thread_local! {
    static MAY_WAIT: Cell<bool> = const { Cell::new(false) };
}

type AnyResult = Box<dyn Any + Send>;
/// Work that has begun. As a future, it gives what its [`JoinHandle`] would.
pub type Running<T> = MapOk<JoinHandle<AnyResult>, fn(AnyResult) -> T>;

/// Does it on a thread that may wait, as [`tokio::task::spawn_blocking`] does. Stores are read in here, and on threads
/// that are no runtime's.
pub fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Running<T> {
    run_boxed(Box::new(|| Box::new(work()))).map_ok(|result| *result.downcast().expect("the work returns a T"))
}

/// Takes and returns boxes, so that Tokio's task is compiled once and not for each caller.
fn run_boxed(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    tokio::task::spawn_blocking(move || {
        // A thread that may wait now may run async code later.
        let _end = End(MAY_WAIT.replace(true));
        work()
    })
}

/// As [`run`], for work that takes up to minutes, and that no signature waits for.
pub(crate) fn run_behind_signing<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Running<T> {
    run(move || behind_signing(work))
}

/// Does the work at a low priority, and blocks until it is done.
pub(crate) fn behind_signing<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    // A thread cannot take its priority back, so the work gets its own.
    let behind = move || {
        step_back(BEHIND_SIGNING);
        // The C library keeps the stack of a thread that has ended.
        wiping_stack::<BACKGROUND_STACK_BYTES, _>(work)
    };
    std::thread::scope(|scope| scope.spawn(behind).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
}

/// Turns [`step_back`] off for the rest of this process.
pub(crate) fn keep_priority() {
    KEEPS_PRIORITY.store(true, Ordering::Relaxed);
}

/// Lowers the priority of this thread for good (`nice(2)`, which on Linux leaves the other threads alone).
pub(crate) fn step_back(niceness: i32) {
    if niceness > 0
        && !KEEPS_PRIORITY.load(Ordering::Relaxed)
        && let Err(error) = rustix::process::nice(niceness)
    {
        tracing::warn!(%error, "cannot lower the priority of background work; it may slow down signing");
    }
}

struct End(bool);

impl Drop for End {
    fn drop(&mut self) {
        MAY_WAIT.set(self.0);
    }
}

/// Returns the recorded places at which async code has read a store. Always empty in a build without debug assertions.
#[must_use]
pub fn reads_by_async_code() -> Vec<String> {
    #[cfg(debug_assertions)]
    return noted::all();
    #[cfg(not(debug_assertions))]
    Vec::new()
}

/// Called at each read of a store.
pub(crate) fn note_read() {
    #[cfg(debug_assertions)]
    if !MAY_WAIT.get() && tokio::runtime::Handle::try_current().is_ok() {
        noted::here();
    }
}

#[cfg(debug_assertions)]
mod noted {
    use std::backtrace::Backtrace;
    use std::collections::BTreeSet;

    use parking_lot::Mutex;

    /// Reads that are noted with where they come from. Those from one place count one by one, because tests and tools
    /// read thousands of times from theirs.
    const NOTED_MAX: usize = 64;
    /// Calls of this program that are kept of each, from the store upwards.
    const CALLS: usize = 8;

    /// They stay unresolved until somebody asks, because that reads all symbols of the program.
    static NOTED: Mutex<Vec<Backtrace>> = Mutex::new(Vec::new());

    pub(super) fn here() {
        let mut noted = NOTED.lock();
        if noted.len() < NOTED_MAX {
            noted.push(Backtrace::force_capture());
        }
    }

    pub(super) fn all() -> Vec<String> {
        BTreeSet::from_iter(NOTED.lock().iter().map(our_calls)).into_iter().collect()
    }

    fn our_calls(trace: &Backtrace) -> String {
        let trace = trace.to_string();
        let ours = trace
            .lines()
            .map(str::trim)
            .filter(|line| line.contains("warifu_node::") && !line.contains("::blocking::"));
        Vec::from_iter(ours.take(CALLS)).join(" < ")
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    const PLANTED: u8 = 0xa5;
    /// More than later calls overwrite by chance.
    const PLANTED_BYTES: usize = 16_000;

    /// Leaves bytes on the stack, and returns their address.
    pub(crate) fn plant_on_the_stack() -> usize {
        let planted = [PLANTED; PLANTED_BYTES];
        std::hint::black_box(&planted).as_ptr().addr()
    }

    pub(crate) fn is_planted_at(address: usize) -> std::io::Result<bool> {
        let (memory, mut found) =
            (std::fs::File::open("/proc/self/mem").expect("the own memory"), vec![0; PLANTED_BYTES]);
        memory.read_exact_at(&mut found, address as u64)?;
        Ok(found.windows(32).any(|piece| piece == [PLANTED; 32]))
    }

    #[test]
    fn work_behind_signing_leaves_nothing_on_the_stack() {
        assert!(is_planted_at(plant_on_the_stack()).expect("the own stack"), "the control was not found");
        // The thread has ended, so its stack may be unmapped.
        assert!(!is_planted_at(behind_signing(plant_on_the_stack)).unwrap_or(false));
    }
}
