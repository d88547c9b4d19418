//! Lets a loop or a cache skip reading what it has read before.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The longest time for which ticks are skipped. It bounds the delay of whatever changes outside the stores.
pub(crate) const QUIET_MAX: Duration = Duration::from_secs(10);

/// The commits of a node's two stores, as one reader has seen them.
#[derive(Debug)]
pub(crate) struct StoreChanges([watch::Receiver<()>; 2]);

impl StoreChanges {
    pub(crate) const fn new(commits: [watch::Receiver<()>; 2]) -> Self {
        Self(commits)
    }

    /// Waits for the next tick. For up to `quiet`, it skips ticks until a store has committed since the last return.
    pub(crate) async fn tick(&mut self, period: Duration, quiet: Duration) {
        let started = Instant::now();
        if quiet > period {
            let _ = timeout(quiet.min(QUIET_MAX), self.committed()).await;
        }
        let late = started.elapsed().as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
        sleep(period.saturating_sub(Duration::from_nanos(late as u64))).await;
        self.take();
    }

    /// Returns true if a store has committed since the last call or tick. Read the stores after it, never before.
    pub(crate) fn take(&mut self) -> bool {
        self.0.each_mut().map(|commits| commits.borrow_and_update().has_changed()).contains(&true)
    }

    async fn committed(&mut self) {
        let [one, other] = &mut self.0;
        tokio::select! {
            _ = one.changed() => {}
            _ = other.changed() => {}
        }
    }
}

/// Returns the `quiet` of a loop that, while it is idle, can get work only through a store.
pub(crate) const fn quiet_if(is_idle: bool) -> Duration {
    if is_idle { QUIET_MAX } else { Duration::ZERO }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use redb::backends::InMemoryBackend;

    use super::*;
    use crate::disk::store::{Database, DatabaseOptions};

    #[tokio::test]
    async fn a_commit_of_either_store_counts_until_the_next_tick() {
        let open = || Database::open_backend(InMemoryBackend::new(), DatabaseOptions::default()).expect("a store");
        let stores = [open(), open()];
        let mut changes = StoreChanges::new(stores.each_ref().map(Database::commits));
        for store in &stores {
            store.write(|_| Ok(())).await.expect("a commit");
            changes.tick(Duration::ZERO, Duration::ZERO).await;
            assert_eq!(changes.committed().now_or_never(), None, "the loop's step reads it");
            store.write(|_| Ok(())).await.expect("a commit");
            assert_eq!(changes.committed().now_or_never(), Some(()), "the loop's step may have missed it");
            store.write(|_| Ok(())).await.expect("a commit");
            assert_eq!([changes.take(), changes.take()], [true, false]);
        }
    }
}
