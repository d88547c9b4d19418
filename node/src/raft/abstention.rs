//! A former leader does not stand in the election of its successor.
//!
//! It would nearly always win: it has the longest log, and the followers wait for its lease to expire before they stand.
//! Each new term restarts the transfers in flight, so a leader that is replaced for being slow would never commit again.

use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::timeout;

use super::propose::led_by_another_than;
use super::state::ReplicatedState;
use super::state_machine::StateMachine;
use super::types::TypeConfig;

/// Starts no election until another node leads. `limit` ends the wait, because this node may be the only one that can
/// win. The node still votes.
async fn abstain<S: ReplicatedState>(raft: &Raft<TypeConfig, StateMachine<S>>, limit: Duration) {
    raft.runtime_config().elect(false);
    let _ = timeout(limit, led_by_another_than(raft, *raft.node_id())).await;
    raft.runtime_config().elect(true);
}

/// Transfers leadership. If the successor lacks the end of the log, the other nodes hold an ordinary election.
pub(super) async fn hand_over<S: ReplicatedState>(
    raft: Raft<TypeConfig, StateMachine<S>>,
    successor: u64,
    limit: Duration,
) {
    // If raft has stopped there is nothing to hand over.
    let _ = raft.trigger().transfer_leader(successor).await;
    abstain(&raft, limit).await;
}

/// Runs until Raft stops.
pub(super) async fn abstain_when_replaced<S: ReplicatedState>(
    raft: Raft<TypeConfig, StateMachine<S>>,
    limit: Duration,
) {
    let mut server = raft.server_metrics();
    let mut was_leader = false;
    loop {
        let is_leader = server.borrow_watched().state.is_leader();
        if was_leader && !is_leader {
            abstain(&raft, limit).await;
        }
        was_leader = is_leader;
        if server.changed().await.is_err() {
            return;
        }
    }
}
