//! The line in which RSA signatures wait for the nodes.

use std::time::Duration;

use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::time::timeout;
use warifu_coordinator_core::limits::SHARED_SET_RSA_DOCUMENTS_MAX;

use crate::limits::{RSA_GROUP_WAIT_MAX, RSA_TURNS, RSA_TURNS_PER_CORE};

pub(crate) struct RsaTurns {
    /// Held by the first signature in the line.
    first: Mutex<()>,
    free: Semaphore,
    group_wait: Duration,
}

impl RsaTurns {
    pub(super) fn new(cores: usize) -> Self {
        Self {
            first: Mutex::new(()),
            free: Semaphore::new((RSA_TURNS_PER_CORE * cores).clamp(*RSA_TURNS.start(), *RSA_TURNS.end())),
            group_wait: RSA_GROUP_WAIT_MAX,
        }
    }

    /// Waits for a turn. Once all are taken, they are given out in groups, whose size is passed to `announce`.
    /// Signatures that started one by one would each cost their signers a disk write.
    pub(crate) async fn take(&self, announce: impl FnOnce(usize)) -> SemaphorePermit<'_> {
        let _first = self.first.lock().await;
        if self.free.available_permits() == 0 {
            drop(timeout(self.group_wait, self.free.acquire_many(SHARED_SET_RSA_DOCUMENTS_MAX as u32)).await);
            announce(self.free.available_permits());
        }
        self.free.acquire().await.expect("the semaphore is never closed")
    }

    #[cfg(test)]
    pub(crate) fn keep_only(&self, turns: usize) {
        self.free.forget_permits(self.free.available_permits() - turns);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use futures::FutureExt as _;
    use warifu_threshold::Suite;

    use super::*;

    #[test]
    fn turns_suffice_to_fill_the_lanes() {
        for suite in Suite::RSA {
            let lanes = suite.group_size(usize::MAX);
            assert!(SHARED_SET_RSA_DOCUMENTS_MAX.is_multiple_of(lanes), "a full frame fills a node's lanes");
            assert!(RSA_TURNS_PER_CORE >= 2 * lanes, "a full group waits while a core computes another");
        }
    }

    #[tokio::test]
    async fn queued_turns_are_granted_in_groups() {
        let turns = RsaTurns { group_wait: Duration::from_secs(3_600), ..RsaTurns::new(1) };
        let announced = Cell::new(None);
        let take = || turns.take(|group| announced.set(Some(group)));
        turns.keep_only(1);
        let only = take().now_or_never().expect("a free turn");
        let mut line = pin!(futures::future::join(take(), take()));
        assert!(line.as_mut().now_or_never().is_none());
        turns.free.add_permits(SHARED_SET_RSA_DOCUMENTS_MAX - 1);
        assert!(line.as_mut().now_or_never().is_none(), "one turn of the group is missing");
        assert_eq!(announced.get(), None);
        drop(only);
        assert!(line.now_or_never().is_some());
        assert_eq!(announced.get(), Some(SHARED_SET_RSA_DOCUMENTS_MAX));
    }
}
