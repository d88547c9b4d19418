//! The division of a round among the caller's threads. Messages do not depend on it.

use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use warifu_modexp::Kernel;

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

/// Computes a value for each place below `count`. Threads take one place at a time, so that a thread which yields to
/// signing holds up little. A secret in a value must be on the heap, because values are moved.
pub(super) fn map<T: Send + Sync>(workers: &dyn Workers, count: usize, compute: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let results = Vec::from_iter((0..count).map(|_| OnceLock::new()));
    let next = AtomicUsize::new(0);
    workers.run(&|| wiping_stack::<STACK_WIPED_BYTES, _>(|| fill(&results, &next, &compute)));
    results.into_iter().map(|result| result.into_inner().expect("a worker has run to the end")).collect()
}

/// As [`map`], for a value of each item. Threads take as many items at a time as the kernel has lanes.
pub(super) fn map_groups<Item: Sync, T: Send + Sync>(
    workers: &dyn Workers,
    items: &[Item],
    compute: impl Fn(&[Item]) -> Vec<T> + Sync,
) -> Vec<T> {
    let groups = Vec::from_iter(items.chunks(Kernel::chosen().lanes()));
    map(workers, groups.len(), |place| compute(groups[place])).into_iter().flatten().collect()
}

fn fill<T>(results: &[OnceLock<T>], next: &AtomicUsize, compute: &impl Fn(usize) -> T) {
    loop {
        let place = next.fetch_add(1, Ordering::Relaxed);
        let Some(result) = results.get(place) else { return };
        result.get_or_init(|| compute(place));
    }
}
