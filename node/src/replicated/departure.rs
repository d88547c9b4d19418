//! Orders that take a node or its store away, and whether the cluster would survive them.
//!
//! The registry cannot know which nodes run, so the leader checks this before it proposes. Applying never checks it.

use std::collections::BTreeSet;

use futures::stream::{FuturesUnordered, StreamExt as _};
use warifu_protocol::{ClusterRecord, NodeId, Order, Refusal};

use super::context::NodeContext;
use super::peer_watch::{self, PeerWatch};

/// The removal of a node, or the replacement of its store.
pub(crate) struct Departure {
    node: NodeId,
    /// The other nodes that vote.
    others: BTreeSet<NodeId>,
    /// t, and a majority of the present roster, which must commit the change of members without this node.
    needed: usize,
}

impl Departure {
    /// Returns `None` for other orders, and for those that the registry would refuse for their signatures or content.
    pub(crate) fn of(context: &NodeContext, order: &Order) -> Option<Self> {
        let cluster = context.current.cluster();
        let node = cluster.leaving(&order.body.command)?;
        cluster.follow(order).ok()?;
        Some(Self::new(&cluster, &context.current.plans().current.voters, node))
    }

    fn new(cluster: &ClusterRecord, voters: &BTreeSet<NodeId>, node: NodeId) -> Self {
        let others = voters.iter().copied().filter(|voter| *voter != node).collect();
        Self { node, others, needed: usize::from(cluster.threshold.0).max(cluster.nodes.len() / 2 + 1) }
    }

    /// Asks the nodes now. It waits for silent ones only while too few others have answered.
    pub(crate) async fn check(&self, context: &NodeContext) -> Result<(), Refusal> {
        let own = context.identity.node();
        let asked = self.others.iter().copied().chain([self.node]).filter(|node| *node != own);
        let mut answers: FuturesUnordered<_> = asked.map(|node| peer_watch::ask(context, node)).collect();
        let mut answering = BTreeSet::from([own]);
        while self.others.intersection(&answering).count() < self.needed
            && let Some(answer) = answers.next().await
        {
            answering.extend(answer.map(|peer| peer.node));
        }
        self.judge(|node| answering.contains(&node))
    }

    /// Predicts [`Self::check`] from the last comparison with the peers, which is some seconds old.
    pub(crate) fn predict(&self, watch: &PeerWatch) -> Result<(), Refusal> {
        self.judge(|node| watch.has_answered(node) != Some(false))
    }

    fn judge(&self, answers: impl Fn(NodeId) -> bool) -> Result<(), Refusal> {
        let (node, needed) = (self.node, self.needed);
        let left = self.others.iter().filter(|other| answers(**other)).count();
        if !answers(node) || left >= needed {
            return Ok(());
        }
        let reason = format!(
            "node {node} is running, and the cluster would stop without it: it needs {needed} nodes that answer and \
             would have {left}; the officers must check the node's number, or first bring back the nodes that \
             `warifu status` shows as unreachable"
        );
        Err(Refusal::RosterRefused { reason })
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::Threshold;
    use warifu_testkit::{Officers, node};

    use super::*;

    #[test]
    fn running_node_leaves_only_if_quorum_remains() {
        let founded = ClusterRecord::founded(&Officers::default().found(|_| ()));
        let table: [(usize, u8, &[u8], bool); 9] = [
            (3, 2, &[1, 2, 3], true),
            (3, 2, &[1, 2], false),
            (3, 2, &[2, 3], true),
            (5, 3, &[1, 2, 3, 4], true),
            (5, 3, &[1, 2, 3], false),
            (5, 4, &[1, 2, 3, 4], false),
            (5, 4, &[2, 3, 4], true),
            (5, 2, &[1, 2, 3], false),
            (4, 2, &[1, 2, 3], false),
        ];
        for (nodes, threshold, answering, may_leave) in table {
            let mut cluster = ClusterRecord { threshold: Threshold(threshold), ..founded.clone() };
            cluster.nodes.truncate(nodes);
            let departure = Departure::new(&cluster, &cluster.node_ids().into_iter().collect(), node(1));
            let judged = departure.judge(|node| answering.contains(&node.get()));
            assert_eq!(judged.is_ok(), may_leave, "{threshold} of {nodes}, {answering:?}");
        }
    }
}
