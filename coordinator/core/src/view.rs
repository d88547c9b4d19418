//! The rule for refreshing the cached view of a credential.

use std::collections::BTreeSet;

use warifu_protocol::NodeId;

use crate::limits::{LACKING_VIEW_LIFE_MILLIS, LACKING_VIEW_LIFE_MILLIS_MIN};

/// Returns true if a view of this age must be read again although no node has called it stale. That is the case while
/// some nodes of the cluster hold no share: they can be repaired without any other node's view changing, and by then
/// the old view may have no signers left.
///
/// Age counts from the last attempt to read, even a failed one, and the cached view serves until the next attempt. That
/// comes sooner for a document that [is short of signers](crate::Signing::is_short_of_signers).
#[must_use]
pub fn is_view_due(age_millis: u64, is_short: bool, share_nodes: &BTreeSet<NodeId>, nodes: &[NodeId]) -> bool {
    let life = if is_short { LACKING_VIEW_LIFE_MILLIS_MIN } else { LACKING_VIEW_LIFE_MILLIS };
    age_millis >= life && lacks_share_nodes(share_nodes, nodes)
}

/// Returns true if any of the cluster's `nodes` holds no share according to a view.
#[must_use]
pub fn lacks_share_nodes(share_nodes: &BTreeSet<NodeId>, nodes: &[NodeId]) -> bool {
    nodes.iter().any(|node| !share_nodes.contains(node))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn view_expires_when_node_without_share_joins() {
        let node = |number| NodeId::new(number).expect("a node id");
        let share_nodes: BTreeSet<NodeId> = [1, 2, 3].map(node).into();
        for (late, is_short) in [(LACKING_VIEW_LIFE_MILLIS, false), (LACKING_VIEW_LIFE_MILLIS_MIN, true)] {
            let is_due = |age, nodes: &[NodeId]| is_view_due(age, is_short, &share_nodes, nodes);
            assert!(!is_due(late, &[1, 2, 3].map(node)), "every remaining node has a share");
            assert!(!is_due(late, &[2, 3].map(node)), "one has left");
            assert!(is_due(late, &[2, 3, 4].map(node)));
            assert!(!is_due(late - 1, &[2, 3, 4].map(node)), "not at every document");
        }
    }
}
