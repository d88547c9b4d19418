//! Tallies of other nodes' attestations of this node's state, after a start or for a received snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;

use warifu_protocol::{BootId, ClusterRecord, NodeEntry, NodeId, NodeSigned, Sha256, StateMark, StateRoot};

use crate::ceremony::terms::is_signed_by;

/// The roots that others signed for the entry of one `NodeStarted`. A node counts once, and only under its key in the
/// roster.
#[derive(Clone, Debug)]
pub struct RootTally {
    cluster: Arc<ClusterRecord>,
    own: NodeId,
    boot: BootId,
    index: u64,
    root: Sha256,
    same: BTreeSet<NodeId>,
    other: BTreeSet<NodeId>,
}

/// The verdict on the responses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RootVerdict {
    /// More others than may lie have the same root: the state is fresh.
    Confirmed {
        /// Those that said so, ascending.
        by: Vec<NodeId>,
    },
    /// More others than may lie have another root: this node's state is wrong.
    Diverged {
        /// Those that said so, ascending.
        with: Vec<NodeId>,
    },
}

impl RootTally {
    /// For node `own`, whose start under `boot` is in the log at `index` and left it with this root.
    #[must_use]
    pub const fn new(cluster: Arc<ClusterRecord>, own: NodeId, boot: BootId, index: u64, root: Sha256) -> Self {
        Self { cluster, own, boot, index, root, same: BTreeSet::new(), other: BTreeSet::new() }
    }

    /// Takes the answer of a node that was asked; one that is not valid counts for nothing.
    pub fn hear(&mut self, asked: NodeId, signed: &NodeSigned<StateRoot>) -> Option<RootVerdict> {
        let body = &signed.body;
        // Boot id and index tie the answer to this start, so that no answer to an earlier one can be replayed.
        let is_of_this_start = body.boot == self.boot && body.index == self.index;
        if asked == self.own || !is_of_this_start || !is_signed_by(&self.cluster, asked, signed) {
            return None;
        }
        if body.root == self.root {
            self.same.insert(asked);
        } else {
            self.other.insert(asked);
        }
        // One node may lie about its root; f+1 that differ mean that this node's state is wrong.
        let needed = usize::from(self.cluster.liars) + 1;
        if self.same.len() >= needed {
            return Some(RootVerdict::Confirmed { by: self.same.iter().copied().collect() });
        }
        (self.other.len() >= needed).then(|| RootVerdict::Diverged { with: self.other.iter().copied().collect() })
    }
}

/// Time for enough others to have applied a snapshot's last entry. The sender tries again after it.
pub const VOUCH_MILLIS: u64 = 5_000;
/// The time for which snapshots are refused from a node that sent a forged one, so that a forgery costs it more than
/// its victims. It may lead in the meantime: only nodes that need a snapshot from it wait.
pub const FORGER_PAUSE_MILLIS: u64 = 600_000;

/// Other nodes' signed attestations of the state at the position of a snapshot. A node counts once, and only under its
/// key in the newest cluster that the caller has verified.
///
/// t of them must vouch, not f + 1: a forged state can hold a forged session, and one deceived node completes t − 1
/// liars.
#[derive(Clone, Debug)]
pub struct MarkTally {
    cluster: ClusterRecord,
    own: NodeId,
    index: u64,
    found: Sha256,
    needed: usize,
    same: BTreeSet<NodeId>,
    other: BTreeSet<NodeId>,
}

/// The verdict on the responses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MarkVerdict {
    /// Enough others had this state there, and no more than may lie another: it may be installed.
    Vouched,
    /// More others than may lie had another: it is forged.
    Contradicted {
        /// Those that said so, ascending.
        by: Vec<NodeId>,
    },
}

impl MarkTally {
    /// For node `own`, which was sent a snapshot whose last entry is `index` and whose content has the mark `found`.
    #[must_use]
    pub fn new(cluster: ClusterRecord, own: NodeId, index: u64, found: Sha256) -> Self {
        let needed = usize::from(cluster.threshold.0);
        Self { cluster, own, index, found, needed, same: BTreeSet::new(), other: BTreeSet::new() }
    }

    /// The same for a snapshot that the administrator has accepted: nobody need vouch, but others can still contradict.
    #[must_use]
    pub fn accepted(self) -> Self {
        Self { needed: 0, ..self }
    }

    /// The nodes that are to be asked, or asked again.
    #[must_use]
    pub fn silent(&self) -> Vec<NodeEntry> {
        let has_answered = |node: NodeId| node == self.own || self.same.contains(&node) || self.other.contains(&node);
        self.cluster.nodes.iter().filter(|node| !has_answered(node.id)).cloned().collect()
    }

    /// Records a node's answer. An invalid one is ignored, and so is a second one.
    pub fn hear(&mut self, asked: NodeId, signed: &NodeSigned<StateMark>) {
        let valid = asked != self.own && signed.body.index == self.index && is_signed_by(&self.cluster, asked, signed);
        if !valid || self.same.contains(&asked) || self.other.contains(&asked) {
            return;
        }
        if signed.body.mark == self.found {
            self.same.insert(asked);
        } else {
            self.other.insert(asked);
        }
    }

    /// Returns the verdict on the responses so far, given the number of nodes that may still respond in this round;
    /// `None` while they could change it.
    #[must_use]
    pub fn verdict(&self, waiting: usize) -> Option<MarkVerdict> {
        let liars = usize::from(self.cluster.liars);
        // Nodes that have yet to respond count as contradicting, so that the quickest answers do not decide alone.
        if self.same.len() >= self.needed && self.other.len() + waiting <= liars {
            return Some(MarkVerdict::Vouched);
        }
        if waiting > 0 {
            return None;
        }
        if self.other.len() > liars {
            return Some(MarkVerdict::Contradicted { by: self.other.iter().copied().collect() });
        }
        None
    }

    /// Nodes that had this state there, and how many of them are needed.
    #[must_use]
    pub fn vouching(&self) -> (Vec<NodeId>, usize) {
        (self.same.iter().copied().collect(), self.needed)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::identity::NodeIdentity;

    use warifu_protocol::ClusterId;
    use warifu_testkit::{cluster_record, node, node_key};

    pub(crate) const BOOT: BootId = BootId::new([7; 16]);
    pub(crate) const ROOT: Sha256 = Sha256::new([1; 32]);

    pub(crate) fn identity(number: u8) -> NodeIdentity {
        NodeIdentity::new(node(number), ClusterId::new([9; 32]), node_key(number))
    }

    pub(crate) fn cluster() -> ClusterRecord {
        cluster_record(ClusterId::new([9; 32]))
    }

    pub(crate) fn said(number: u8, boot: BootId, index: u64, root: Sha256) -> NodeSigned<StateRoot> {
        identity(number).sign(StateRoot { boot, index, root })
    }

    #[test]
    fn one_more_other_node_than_may_lie_confirms_or_contradicts() {
        let (cluster, other) = (Arc::new(cluster()), Sha256::new([2; 32]));
        let mut tally = RootTally::new(Arc::clone(&cluster), node(1), BOOT, 4, ROOT);
        assert_eq!(tally.hear(node(2), &said(2, BOOT, 4, other)), None, "one may lie");
        assert_eq!(tally.hear(node(3), &said(3, BOOT, 4, ROOT)), None, "one is not enough");
        assert_eq!(tally.hear(node(3), &said(3, BOOT, 4, ROOT)), None, "the same one again is not two");
        let by = vec![node(3), node(5)];
        assert_eq!(tally.hear(node(5), &said(5, BOOT, 4, ROOT)), Some(RootVerdict::Confirmed { by }));
        let mut tally = RootTally::new(cluster, node(1), BOOT, 4, ROOT);
        tally.hear(node(2), &said(2, BOOT, 4, other));
        let with = vec![node(2), node(4)];
        assert_eq!(tally.hear(node(4), &said(4, BOOT, 4, other)), Some(RootVerdict::Diverged { with }));
    }

    #[test]
    fn snapshot_verdict_follows_vouching_thresholds() {
        let (cluster, other) = (cluster(), Sha256::new([2; 32]));
        let mark = |number: u8, index, mark| identity(number).sign(StateMark { index, mark });
        let mut tally = MarkTally::new(cluster.clone(), node(1), 4, ROOT);
        assert_eq!(tally.silent().len(), 4);
        tally.hear(node(2), &mark(2, 4, ROOT));
        assert_eq!(tally.verdict(0), None, "one may lie");
        tally.hear(node(2), &mark(2, 4, ROOT));
        for (asked, wrong) in
            [(3, mark(3, 5, ROOT)), (3, mark(4, 4, ROOT)), (1, mark(1, 4, ROOT)), (9, mark(9, 4, ROOT))]
        {
            tally.hear(node(asked), &wrong);
        }
        assert_eq!(
            (tally.vouching(), tally.silent().len()),
            ((vec![node(2)], 3), 3),
            "what is of another entry or node counts for nothing"
        );
        tally.hear(node(3), &mark(3, 4, ROOT));
        assert_eq!(tally.verdict(0), None, "t - 1 may lie");
        tally.hear(node(4), &mark(4, 4, ROOT));
        assert_eq!(tally.verdict(1), Some(MarkVerdict::Vouched));
        tally.hear(node(5), &mark(5, 4, other));
        assert_eq!(tally.verdict(0), Some(MarkVerdict::Vouched), "one may lie");

        let mut tally = MarkTally::new(cluster, node(1), 4, ROOT).accepted();
        assert_eq!(tally.verdict(2), None, "two that are still to answer could contradict it");
        tally.hear(node(4), &mark(4, 4, other));
        assert_eq!((tally.verdict(1), tally.verdict(0)), (None, Some(MarkVerdict::Vouched)));
        tally.hear(node(5), &mark(5, 4, other));
        assert_eq!(tally.verdict(0), Some(MarkVerdict::Contradicted { by: vec![node(4), node(5)] }));
    }

    #[test]
    fn what_is_of_another_start_entry_node_or_key_counts_for_nothing() {
        let mut tally = RootTally::new(Arc::new(cluster()), node(1), BOOT, 4, ROOT);
        tally.hear(node(2), &said(2, BOOT, 4, ROOT));
        let mut forged = said(4, BOOT, 4, ROOT);
        forged.node = node(3);
        for (asked, wrong) in [
            (3, said(3, BootId::new([8; 16]), 4, ROOT)),
            (3, said(3, BOOT, 5, ROOT)),
            (3, said(4, BOOT, 4, ROOT)),
            (3, forged),
            (1, said(1, BOOT, 4, ROOT)),
        ] {
            assert_eq!(tally.hear(node(asked), &wrong), None, "{wrong:?}");
        }
    }
}
