//! The division of a round among the caller's threads. Messages do not depend on it.

use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::wiping_stack;

/// The stack that is overwritten after each round, because hash functions leave their input there. It is several times
/// what the arithmetic of a round uses.
pub const STACK_WIPED_BYTES: usize = 64 * 1024;

/// The threads that compute a round.
pub trait Workers: fmt::Debug + Send + Sync {
    /// Calls `work` on one or more threads at once, and returns when all calls have.
    fn run(&self, work: &(dyn Fn() + Sync));
}

/// The calling thread alone.
#[derive(Clone, Copy, Debug)]
pub struct OneThread;

impl Workers for OneThread {
    fn run(&self, work: &(dyn Fn() + Sync)) {
        work();
    }
}

/// Computes a public value for each place below `count`. Threads take one place at a time, so that a thread which
/// yields to signing holds up little.
pub(super) fn map<T: Send + Sync>(workers: &dyn Workers, count: usize, compute: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let results = Vec::from_iter((0..count).map(|_| OnceLock::new()));
    let next = AtomicUsize::new(0);
    workers.run(&|| wiping_stack::<STACK_WIPED_BYTES, _>(|| fill(&results, &next, &compute)));
    results.into_iter().map(|result| result.into_inner().expect("a worker has run to the end")).collect()
}

fn fill<T>(results: &[OnceLock<T>], next: &AtomicUsize, compute: &impl Fn(usize) -> T) {
    loop {
        let place = next.fetch_add(1, Ordering::Relaxed);
        let Some(result) = results.get(place) else { return };
        result.get_or_init(|| compute(place));
    }
}
