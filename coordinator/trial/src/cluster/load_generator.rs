//! The load generator of trials, tests and benchmarks. It paces calls and records their outcomes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::task::{JoinError, JoinHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior};

/// A call that has ended.
#[derive(Clone, Debug)]
pub struct Call<T> {
    /// When the call was due. A latency from this instant includes the generator's own delay.
    pub scheduled: Instant,
    pub ended: Instant,
    pub outcome: T,
}

/// A task that makes calls until it is stopped or dropped, or until its source returns `None`.
#[derive(Debug)]
pub struct LoadGenerator<T> {
    shared: Arc<Shared<T>>,
    task: JoinHandle<()>,
}

#[derive(Debug)]
struct Shared<T> {
    is_stopped: AtomicBool,
    calls: Mutex<Vec<Call<T>>>,
}

impl<T: Send + 'static> LoadGenerator<T> {
    /// Starts a call at each interval, whether or not earlier ones have ended.
    pub fn open_loop<F>(interval: Duration, mut source: impl FnMut() -> Option<F> + Send + 'static) -> Self
    where
        F: Future<Output = T> + Send + 'static,
    {
        Self::spawn(|shared| async move {
            let mut ticks = tokio::time::interval(interval);
            // Late ticks are made up for, so that a slow machine does not lower the rate.
            ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
            let mut in_flight = JoinSet::new();
            let mut scheduled = ticks.tick().await;
            while !shared.is_stopped.load(Ordering::Relaxed) {
                let Some(work) = source() else { break };
                let shared = Arc::clone(&shared);
                in_flight.spawn(async move {
                    let outcome = work.await;
                    let call = Call { scheduled, ended: Instant::now(), outcome };
                    shared.calls().push(call);
                });
                scheduled = ticks.tick().await;
            }
            in_flight.join_all().await;
        })
    }

    /// Makes one call after another. `rest_after` returns the pause after a call, or `None` to end the load.
    pub fn closed_loop<F>(
        rest_after: impl Fn(&Call<T>) -> Option<Duration> + Send + 'static,
        mut source: impl FnMut() -> Option<F> + Send + 'static,
    ) -> Self
    where
        F: Future<Output = T> + Send + 'static,
    {
        Self::spawn(|shared| async move {
            while !shared.is_stopped.load(Ordering::Relaxed) {
                let Some(work) = source() else { break };
                let scheduled = Instant::now();
                let outcome = work.await;
                let call = Call { scheduled, ended: Instant::now(), outcome };
                let rest = rest_after(&call);
                shared.calls().push(call);
                match rest {
                    None => break,
                    // Even an empty sleep lasts until the timer's next millisecond.
                    Some(Duration::ZERO) => {}
                    Some(rest) => tokio::time::sleep(rest).await,
                }
            }
        })
    }

    fn spawn<F: Future<Output = ()> + Send + 'static>(run: impl FnOnce(Arc<Shared<T>>) -> F) -> Self {
        let shared = Arc::new(Shared { is_stopped: AtomicBool::new(false), calls: Mutex::default() });
        let task = tokio::spawn(run(Arc::clone(&shared)));
        Self { shared, task }
    }
}

impl<T> LoadGenerator<T> {
    /// Counts the matching calls that have ended so far.
    pub fn count(&self, matches: impl Fn(&Call<T>) -> bool) -> usize {
        self.shared.calls().iter().filter(|call| matches(call)).count()
    }

    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }

    /// Starts no more calls. Those in flight go on.
    pub fn stop(&self) {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
    }

    /// Waits for the end of the load, and returns its calls in the order in which they ended.
    ///
    /// # Errors
    /// Fails if a call panicked.
    pub async fn join(mut self) -> Result<Vec<Call<T>>, JoinError> {
        (&mut self.task).await?;
        Ok(std::mem::take(&mut *self.shared.calls()))
    }
}

impl<T> Drop for LoadGenerator<T> {
    fn drop(&mut self) {
        self.stop();
    }
}

impl<T> Shared<T> {
    fn calls(&self) -> MutexGuard<'_, Vec<Call<T>>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::future::ready;

    use tokio::sync::Barrier;

    use super::*;

    const INTERVAL: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn an_open_loop_waits_for_no_call() {
        // No call ends before all three have begun.
        let mut barriers = std::iter::repeat_n(Arc::new(Barrier::new(3)), 3);
        let load = LoadGenerator::open_loop(INTERVAL, move || {
            barriers.next().map(|barrier| async move { barrier.wait().await })
        });
        let mut calls = load.join().await.unwrap();
        calls.sort_by_key(|call| call.scheduled);
        assert_eq!(calls[2].scheduled - calls[0].scheduled, 2 * INTERVAL);
    }

    #[tokio::test]
    async fn a_closed_loop_rests_between_calls() {
        let mut numbers = 1..10;
        let rest_after = |call: &Call<u32>| (call.outcome < 2).then_some(INTERVAL);
        let calls = LoadGenerator::closed_loop(rest_after, move || numbers.next().map(ready)).join().await.unwrap();
        assert_eq!(calls.len(), 2);
        assert!(calls[1].scheduled >= calls[0].ended + INTERVAL);
    }

    #[tokio::test]
    async fn a_stopped_load_starts_no_call() {
        let mut numbers = 1..10;
        let source = move || numbers.next().map(ready);
        let loads = [LoadGenerator::open_loop(INTERVAL, source.clone()), LoadGenerator::closed_loop(|_| None, source)];
        // The runtime has one thread, so neither task has run yet.
        loads.iter().for_each(LoadGenerator::stop);
        for load in loads {
            assert!(load.join().await.unwrap().is_empty());
        }
    }
}
