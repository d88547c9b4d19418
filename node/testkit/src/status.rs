//! What a node says of itself.

use warifu_protocol::wire::NodeStatus;
use warifu_protocol::{BootId, Checkpoint, ClusterId, NodeId, Sha256};

use crate::NOW;

/// Returns the status of a node that is confirmed, has applied its whole log, and follows node 1.
pub fn node_status(node: NodeId) -> NodeStatus {
    NodeStatus {
        node,
        cluster: ClusterId::new([1; 32]),
        boot: BootId::new([1; 16]),
        confirmed: true,
        reasons: Vec::new(),
        leader: NodeId::new(1),
        term: 1,
        applied: 9,
        last_log: 9,
        now: NOW,
        audit: Checkpoint { size: 0, root: Sha256::new([0; 32]) },
        shares_given: 0,
        version: "test".to_owned(),
    }
}
