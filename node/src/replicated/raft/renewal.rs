//! A leader makes a new snapshot when a follower refuses one of an earlier leader's time.
//!
//! The follower needs other nodes to vouch for the snapshot's position, and a node that has installed a later snapshot
//! knows no earlier position. Only an earlier leader can have sent such a later one. A snapshot of this leader's own
//! time is therefore never renewed: that would not help, and would change the hash that an administrator is about to
//! accept.

use std::sync::Arc;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::Notify;

use super::state::ReplicatedState;
use super::state_machine::StateMachine;
use super::types::{SnapshotMeta, TypeConfig, Vote};

/// The wish for a new snapshot.
#[derive(Default)]
pub(super) struct Renewal(Notify);

impl Renewal {
    /// Notes that a follower has refused a snapshot that was sent under this vote.
    pub(super) fn refused(&self, vote: &Vote, meta: &SnapshotMeta) {
        if meta.last_log_id.is_none_or(|last| last.leader_id != vote.leader_id) {
            self.0.notify_one();
        }
    }
}

/// Runs until it is dropped.
pub(super) async fn renew_when_refused<S: ReplicatedState>(
    raft: Raft<TypeConfig, StateMachine<S>>,
    renewal: Arc<Renewal>,
) {
    loop {
        renewal.0.notified().await;
        let metrics = raft.metrics().borrow_watched().clone();
        if metrics.snapshot < metrics.last_applied {
            tracing::info!("a follower refused a snapshot from an earlier term; making a new one");
            // If raft has stopped there is nothing to make one of.
            let _ = raft.trigger().snapshot().await;
        }
    }
}
