//! A leader behind a slow link hands leadership to another node.
//!
//! A leader sends every entry once to each follower, so its link limits the whole cluster; a follower's link limits only
//! that follower. If large appends are slow to all followers, the leader's own link is the likely cause.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::abstention::{Abstention, hand_over};
use super::state::ReplicatedState;
use super::state_machine::StateMachine;
use super::types::TypeConfig;

/// Smaller appends say more about the round trip and the disk than about the link's capacity.
const MEASURED_BYTES_MIN: usize = 48 * 1024;
/// An append below this rate is slow: a link of 1 Mbit/s that two followers share.
const SLOW_BYTES_PER_SECOND: f64 = 64_000.0;
/// Slow appends to one follower, without a quick one to any, after which the slowness is no passing stall.
const SLOW_APPENDS_MIN: u32 = 3;
/// Time for a successor to get the end of the log, without which it would lose the election.
const CATCH_UP_DEADLINE: Duration = Duration::from_secs(10);
/// Pause after a handover. If every site has a slow link, leadership goes round once and then stays for this long.
const HANDOVER_PAUSE: Duration = Duration::from_secs(600);

/// The slow appends to each follower since the last quick append to any of them.
#[derive(Default)]
pub(super) struct SlowAppends {
    counts: Mutex<BTreeMap<u64, u32>>,
    counted: Notify,
}

impl SlowAppends {
    /// Notes an append that a follower has answered.
    pub(super) fn note(&self, follower: u64, bytes: usize, took: Duration) {
        if bytes < MEASURED_BYTES_MIN {
            return;
        }
        let mut counts = self.counts.lock();
        if bytes as f64 >= took.as_secs_f64() * SLOW_BYTES_PER_SECOND {
            counts.clear();
        } else {
            *counts.entry(follower).or_default() += 1;
            self.counted.notify_one();
        }
    }

    /// The voters that are reached slowly, if they are a majority and so can go on without this node's link.
    fn slow_majority(&self, voters: &[u64]) -> Option<Vec<u64>> {
        let counts = self.counts.lock();
        let is_slow = |voter: &u64| counts.get(voter).is_some_and(|count| *count >= SLOW_APPENDS_MIN);
        let slow: Vec<u64> = voters.iter().copied().filter(is_slow).collect();
        (slow.len() > voters.len() / 2).then_some(slow)
    }
}

/// Runs until it is dropped.
pub(super) async fn hand_over_when_slow<S: ReplicatedState>(
    raft: Raft<TypeConfig, StateMachine<S>>,
    appends: Arc<SlowAppends>,
    abstention: Abstention,
) {
    loop {
        appends.counted.notified().await;
        let voters: Vec<u64> = raft.metrics().borrow_watched().membership_config.voter_ids().collect();
        let Some(slow) = appends.slow_majority(&voters) else { continue };
        // The one with the longest log, and whether it has all of this node's. Only a leader knows.
        let best = |metrics: &openraft::RaftMetrics<TypeConfig>| {
            let replication = metrics.replication.as_ref()?;
            let (matched, id) = slow.iter().filter_map(|id| Some((replication.get(id)?.as_ref()?.index, *id))).max()?;
            Some((id, Some(matched) == metrics.last_log_index))
        };
        let wait = raft.wait(Some(CATCH_UP_DEADLINE));
        // Under a steady load nobody has all of it; an ordinary election then follows the handover.
        let _ = wait.metrics(|metrics| best(metrics).is_none_or(|(_, has_all)| has_all), "a successor").await;
        let Some((successor, _)) = best(&raft.metrics().borrow_watched()) else { continue };
        tracing::warn!(
            successor,
            "this node's links to all its followers are slow, so it is transferring leadership; check its network link"
        );
        hand_over(raft.clone(), successor, abstention.clone()).await;
        sleep(HANDOVER_PAUSE).await;
        appends.counts.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_is_suspected_only_after_repeated_slow_majority() {
        let (appends, voters) = (SlowAppends::default(), [1, 2, 3, 4, 5]);
        let slowly = |follower, bytes, times| {
            (0..times).for_each(|_| appends.note(follower, bytes, Duration::from_secs(2)));
        };
        slowly(2, 60_000, 3);
        slowly(3, 60_000, 3);
        slowly(4, 60_000, 2);
        slowly(5, 1_000, 9);
        slowly(6, 60_000, 3);
        assert_eq!(appends.slow_majority(&voters), None, "small appends and learners do not count");
        slowly(4, 60_000, 1);
        assert_eq!(appends.slow_majority(&voters), Some(vec![2, 3, 4]));
        appends.note(5, 60_000, Duration::from_millis(100));
        assert_eq!(appends.slow_majority(&voters), None);
    }
}
