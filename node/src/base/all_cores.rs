//! Work on many items at once, on all cores of the machine.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use warifu_core::map_items::MapItems;
use warifu_threshold::rsa::KeySize;
use warifu_threshold::{Suite, wiping_stack};

/// The stack on which signing leaves copies of an Ed25519 share: about twice what a release build uses for them.
pub(crate) const SIGNING_STACK_BYTES: usize = 16 * 1024;
/// The least work that a thread is started for: some twenty times what starting and ending it costs.
const WORK_PER_THREAD_MIN: Duration = Duration::from_millis(2);
/// Asked for once: the answer is read from several files.
static CORES: LazyLock<usize> = LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
/// Batches that this process is going through.
static BATCHES: AtomicUsize = AtomicUsize::new(0);

/// Goes through the items of a batch on as many cores as pay. An item takes from 30 µs to many milliseconds, by its
/// suite, so the first two are timed.
///
/// Threads are started for each batch, because they inherit the caller's priority: bulk work stays behind signing.
#[derive(Clone, Copy, Debug)]
pub struct AllCores;

impl MapItems for AllCores {
    fn map_items<T: Send, U: Send>(&self, items: Vec<T>, map: impl Fn(T) -> U + Sync) -> Vec<U> {
        let (_counted, mut mapped) = (Counted::new(), Vec::with_capacity(items.len()));
        let (mut rest, mut each) = (items.into_iter(), Duration::MAX);
        // The first also reads what all have in common.
        for item in rest.by_ref().take(2) {
            let since = Instant::now();
            mapped.push(map(item));
            each = each.min(since.elapsed());
        }
        let threads = threads_for(rest.len(), each, *CORES / BATCHES.load(Ordering::Relaxed));
        spread(rest, threads, &map, &mut mapped);
        mapped
    }

    fn map_groups<T: Send, U: Send>(
        &self,
        size: KeySize,
        items: Vec<T>,
        map: impl Fn(Vec<T>) -> Vec<U> + Sync,
    ) -> Vec<U> {
        let groups = groups(items, |waiting| Suite::Rsa(size).group_size(waiting));
        let (_counted, mut mapped) = (Counted::new(), Vec::with_capacity(groups.len()));
        // Each group is worth a thread. Timing two first would leave none to spread: a batch has only a few.
        let threads = threads_for(groups.len(), WORK_PER_THREAD_MIN, *CORES / BATCHES.load(Ordering::Relaxed));
        spread(groups.into_iter(), threads, &map, &mut mapped);
        mapped.into_iter().flatten().collect()
    }
}

/// Cuts the items into groups. `group_size` says how many to take of those that are left.
fn groups<T>(items: Vec<T>, group_size: impl Fn(usize) -> usize) -> Vec<Vec<T>> {
    let (mut rest, mut groups) = (items.into_iter(), Vec::new());
    while rest.len() > 0 {
        let size = group_size(rest.len());
        groups.push(rest.by_ref().take(size).collect());
    }
    groups
}

fn threads_for(items: usize, each: Duration, cores: usize) -> usize {
    let worth = each.as_nanos().saturating_mul(items as u128) / WORK_PER_THREAD_MIN.as_nanos();
    usize::try_from(worth).unwrap_or(usize::MAX).min(cores).min(items).max(1)
}

/// The calling thread is one of the `threads`, and takes the first items.
fn spread<T: Send, U: Send>(
    mut items: std::vec::IntoIter<T>,
    threads: usize,
    map: &(impl Fn(T) -> U + Sync),
    mapped: &mut Vec<U>,
) {
    let per_thread = items.len() / threads;
    std::thread::scope(|scope| {
        let start = |_| {
            let backwards: Vec<T> = items.by_ref().rev().take(per_thread).collect();
            let work = move || backwards.into_iter().rev().map(map).collect::<Vec<U>>();
            // The C library keeps the stack of a thread that has ended.
            scope.spawn(move || wiping_stack::<SIGNING_STACK_BYTES, _>(work))
        };
        let workers: Vec<_> = (1..threads).map(start).collect();
        mapped.extend(items.map(map));
        mapped.extend(workers.into_iter().rev().flat_map(|worker| worker.join().expect("item workers do not panic")));
    });
}

/// One of [`BATCHES`].
struct Counted;

impl Counted {
    fn new() -> Self {
        BATCHES.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        BATCHES.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parallel_mapping_keeps_the_order_of_any_number_of_items() {
        for count in 0..40_usize {
            let (items, doubled) = (Vec::from_iter(0..count), Vec::from_iter((0..count).map(|n| n * 2)));
            assert_eq!(AllCores.map_items(items.clone(), |n| n * 2), doubled);
            let double_all = |group: Vec<usize>| group.iter().map(|n| n * 2).collect();
            assert_eq!(AllCores.map_groups(KeySize::Rsa3072, items.clone(), double_all), doubled);
            for threads in 1..6 {
                let mut mapped = Vec::new();
                spread(items.clone().into_iter(), threads, &|n| n * 2, &mut mapped);
                assert_eq!(mapped, doubled, "{threads} threads");
            }
        }
    }

    #[test]
    fn groups_fill_the_lanes_and_leave_the_rest_alone() {
        let four_lanes_from_three = |waiting: usize| if waiting >= 3 { waiting.min(4) } else { 1 };
        let sizes = |count| Vec::from_iter(groups(vec![(); count], four_lanes_from_three).iter().map(Vec::len));
        assert_eq!([sizes(0), sizes(1), sizes(7), sizes(10)], [vec![], vec![1], vec![4, 3], vec![4, 4, 1, 1]]);

        let here = Suite::Rsa(KeySize::Rsa3072).group_size(16);
        assert_eq!(
            AllCores.map_groups(KeySize::Rsa3072, vec![(); 16], |group| vec![group.len()]),
            vec![here; 16 / here]
        );
    }

    #[test]
    fn threads_start_only_for_enough_work_on_free_cores() {
        let threads = |items, micros, cores| threads_for(items, Duration::from_micros(micros), cores);
        assert_eq!([threads(8, 100, 8), threads(126, 100, 8), threads(3, 9_000, 8)], [1, 6, 3]);
        assert_eq!([threads(126, 3_000, 8), threads(126, 3_000, 0), threads(0, 3_000, 8)], [8, 1, 1]);
    }
}
