//! Replacement of a leader whose entries are held back because their times are too old or in the future.
//!
//! Followers append no entry of the present term that is older than clocks may differ, so that no leader can hold the
//! log's time back. One that was without a majority for longer has such entries, and would lead for ever without being
//! followed. In a new term, which the same node may well win, they are what an earlier one left behind, and are taken.
//! A leader whose clock is fast has entries of the future, which are taken in no term: and since its log is the longest
//! for them, others would leave it every election. So nobody who has refused them votes for it for a while.

use std::sync::Arc;
use std::time::Duration;

use crate::replicated::adapter::NodeRaft;
use crate::replicated::stale_entries::StaleEntries;

/// Rest after a new term was begun: several elections.
const REST: Duration = Duration::from_secs(5);

pub(crate) async fn run(raft: NodeRaft, stale: Arc<StaleEntries>) {
    loop {
        stale.until_persistent().await;
        tracing::warn!(
            "the leader's entries are held back because their time is too far from this node's clock; starting a new election"
        );
        raft.replace_leader().await;
        tokio::time::sleep(REST).await;
    }
}
