//! The task that compares this node with its peers.
//!
//! A leader whose clock is wrong dates entries that no follower takes, so it hands over to a node whose clock is right.

use std::sync::Arc;

use crate::replicated::adapter::NodeRaft;
use crate::replicated::context::NodeContext;
use crate::replicated::peer_watch::{INTERVAL, PeerWatch};

pub(crate) async fn run(watch: Arc<PeerWatch>, context: NodeContext, raft: NodeRaft) {
    let mut reported = 0;
    loop {
        tokio::time::sleep(INTERVAL).await;
        compare(&watch, &context, &raft).await;
        let reasons = watch.reasons(raft.status().applied.map_or(0, |position| position.index));
        match (std::mem::replace(&mut reported, reasons.len()) != reasons.len(), reasons.is_empty()) {
            (true, true) => tracing::info!("this node's log, clock and links agree with its peers' again"),
            (true, false) => tracing::warn!("{}", reasons.join("; ")),
            (false, _) => {}
        }
    }
}

async fn compare(watch: &PeerWatch, context: &NodeContext, raft: &NodeRaft) {
    let applied = raft.status().applied.map_or(0, |position| position.index);
    let majority = watch.compare(context, applied).await;
    if let Some(successor) = majority.filter(|_| raft.status().is_leader) {
        tracing::warn!(to = %successor, "this node's clock differs from the majority's; transferring leadership");
        raft.transfer_leadership(successor);
    }
}
