//! The nodes that another fault of the round affects, and the number of further nodes that may go down.

use std::collections::BTreeSet;

use warifu_protocol::NodeId;

/// Nodes that another fault of this round has: nobody else touches them, waits for them, or counts on them.
#[derive(Debug)]
pub(super) struct FaultedSites {
    nodes: Vec<NodeId>,
    threshold: usize,
    taken: BTreeSet<NodeId>,
}

impl FaultedSites {
    pub(super) const fn new(nodes: Vec<NodeId>, threshold: usize) -> Self {
        Self { nodes, threshold, taken: BTreeSet::new() }
    }

    pub(super) fn take(&mut self, node: NodeId) {
        self.taken.insert(node);
    }

    pub(super) fn give_back(&mut self, node: NodeId) {
        self.taken.remove(&node);
    }

    pub(super) fn has(&self, node: NodeId) -> bool {
        self.taken.contains(&node)
    }

    pub(super) const fn nodes(&self) -> &BTreeSet<NodeId> {
        &self.taken
    }

    pub(super) fn all(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The nodes that no other fault has.
    pub(super) fn free(&self) -> Vec<NodeId> {
        self.nodes.iter().copied().filter(|node| !self.has(*node)).collect()
    }

    /// As many as may be away beside those that another fault has: n - t in sum.
    pub(super) fn spare(&self) -> usize {
        (self.nodes.len() - self.threshold).saturating_sub(self.taken.len())
    }

    /// How many more nodes a signature takes than are left.
    pub(super) const fn missing(&self, left: usize) -> usize {
        self.threshold.saturating_sub(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_fault_leaves_threshold_of_sites() {
        let nodes: Vec<NodeId> = (1..=5).filter_map(NodeId::new).collect();
        let mut taken = FaultedSites::new(nodes.clone(), 3);
        for (count, node) in nodes.iter().take(2).enumerate() {
            assert_eq!(taken.spare() + count, 2);
            taken.take(*node);
            assert!(!taken.free().contains(node) && taken.free().len() == 4 - count);
        }
        assert_eq!(taken.spare(), 0);
        taken.give_back(nodes[0]);
        assert!(taken.spare() == 1 && taken.free().contains(&nodes[0]));
    }
}
