//! The node that another fault of the round affects, and the number of further nodes that may go down.

use warifu_protocol::NodeId;

#[derive(Debug)]
pub(super) struct FaultedSites {
    pub(super) all: Vec<NodeId>,
    pub(super) threshold: usize,
    /// The node of the round's second fault: nobody else touches it, waits for it, or counts on it.
    pub(super) second: Option<NodeId>,
}

impl FaultedSites {
    pub(super) fn has(&self, node: NodeId) -> bool {
        self.second == Some(node)
    }

    /// The nodes that no other fault has.
    pub(super) fn free(&self) -> Vec<NodeId> {
        self.all.iter().copied().filter(|node| !self.has(*node)).collect()
    }

    /// As many as may be away beside the one that another fault has: n - t in sum.
    pub(super) fn spare(&self) -> usize {
        self.free().len().saturating_sub(self.threshold)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_fault_leaves_threshold_of_sites() {
        let nodes: Vec<NodeId> = (1..=5).filter_map(NodeId::new).collect();
        let mut taken = FaultedSites { all: nodes.clone(), threshold: 3, second: None };
        assert_eq!((taken.spare(), taken.free()), (2, nodes.clone()));
        taken.second = Some(nodes[0]);
        assert_eq!((taken.spare(), taken.free()), (1, nodes[1..].to_vec()));
    }
}
