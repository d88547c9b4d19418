//! A former leader does not stand in the election of its successor.
//!
//! It would nearly always win: it has the longest log, and the followers wait for its lease to expire before they stand.
//! Each new term restarts the transfers in flight, so a leader that is replaced for being slow would never commit again.

use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::propose::led_by_another_than;
use super::state::ReplicatedState;
use super::state_machine::StateMachine;
use super::types::TypeConfig;

/// The owner of Raft's election switch, for one node.
#[derive(Clone)]
pub(super) struct Abstention {
    /// Ends each wait, because this node may be the only one that can win.
    limit: Duration,
    /// The waits overlap when a handover makes this node step down.
    waits: Arc<Mutex<usize>>,
}

impl Abstention {
    pub(super) fn new(limit: Duration) -> Self {
        Self { limit, waits: Arc::default() }
    }

    /// Starts no election until another node leads. The node still votes.
    async fn abstain<S: ReplicatedState>(&self, raft: &Raft<TypeConfig, StateMachine<S>>) {
        self.until(led_by_another_than(raft, *raft.node_id()), |may_stand| raft.runtime_config().elect(may_stand))
            .await;
    }

    async fn until(&self, event: impl Future, allow_elections: impl Fn(bool)) {
        *self.waits.lock() += 1;
        allow_elections(false);
        let _ = timeout(self.limit, event).await;
        let mut waits = self.waits.lock();
        *waits -= 1;
        allow_elections(*waits == 0);
    }
}

/// Transfers leadership. If the successor lacks the end of the log, the other nodes hold an ordinary election.
pub(super) async fn hand_over<S: ReplicatedState>(
    raft: Raft<TypeConfig, StateMachine<S>>,
    successor: u64,
    abstention: Abstention,
) {
    // If raft has stopped there is nothing to hand over.
    let _ = raft.trigger().transfer_leader(successor).await;
    abstention.abstain(&raft).await;
}

/// Runs until Raft stops.
pub(super) async fn abstain_when_replaced<S: ReplicatedState>(
    raft: Raft<TypeConfig, StateMachine<S>>,
    abstention: Abstention,
) {
    let mut server = raft.server_metrics();
    let mut was_leader = false;
    loop {
        let is_leader = server.borrow_watched().state.is_leader();
        if was_leader && !is_leader {
            abstention.abstain(&raft).await;
        }
        was_leader = is_leader;
        if server.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn elections_resume_only_after_the_last_of_two_waits() {
        let (abstention, may_stand) = (Abstention::new(Duration::MAX), Cell::new(true));
        let switch = |allowed| may_stand.set(allowed);
        let second_wait = async {
            abstention.until(ready(()), switch).await;
            assert!(!may_stand.get());
        };
        abstention.until(second_wait, switch).await;
        assert!(may_stand.get());
    }
}
