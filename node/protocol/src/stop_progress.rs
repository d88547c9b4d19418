//! The progress of a stop: the nodes that obey, those that are missing, and the time at which it is complete.

use std::collections::BTreeMap;

use crate::limits::NONCE_LIFE_MILLIS;
use crate::wire::StopAnswer;
use crate::{
    ClusterId, ClusterRecord, DestructionReceipt, NodeEntry, NodeId, NodeSigned, Receipt, ReceiptQuorum, Refusal,
    StopCommand, StopKind, StopObject, UnixMillis, check_gone, check_receipt,
};

/// The nodes whose receipts count, and the number needed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StopRules {
    pub cluster: ClusterId,
    /// Its nodes.
    pub nodes: Vec<NodeEntry>,
    /// n, t and f.
    pub quorum: ReceiptQuorum,
    /// The largest allowed offset between a node's clock and this machine's.
    pub clock_skew_millis_max: u64,
}

impl StopRules {
    /// Returns the rules under this roster and policy.
    #[must_use]
    pub fn of(cluster: &ClusterRecord) -> Self {
        Self {
            cluster: cluster.cluster,
            nodes: cluster.nodes.clone(),
            quorum: ReceiptQuorum { nodes: cluster.nodes.len(), threshold: cluster.threshold, liars: cluster.liars },
            clock_skew_millis_max: cluster.policy.clock_skew_millis_max,
        }
    }
}

/// One stop on its way to all nodes.
#[derive(Clone, Debug)]
pub struct StopProgress {
    rules: StopRules,
    stop: StopCommand,
    object: StopObject,
    kind: StopKind,
    obeyed: BTreeMap<NodeId, Obeyed>,
    missing: BTreeMap<NodeId, Missing>,
    logged: Option<u64>,
    gone: BTreeMap<NodeId, NodeSigned<DestructionReceipt>>,
}

#[derive(Clone, Debug)]
struct Obeyed {
    receipt: NodeSigned<Receipt>,
    /// By then the node held the object, by this machine's clock.
    by: UnixMillis,
}

#[derive(Clone, Debug)]
struct Missing {
    reason: String,
    refusal: Option<Refusal>,
}

/// The state of a stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StopState {
    /// Too few receipts: t nodes could still start a signature.
    Incomplete,
    /// No t nodes are left that would start one; shares given before may still be completed until then.
    Draining {
        /// The time at which the last earlier nonce expires.
        until: UnixMillis,
    },
    /// Nothing can be completed any more.
    Done { since: UnixMillis },
}

impl StopProgress {
    /// The reason recorded for a node that has not responded yet.
    pub const NOT_ASKED: &'static str = "not asked yet";

    /// Starts without receipts; `None` for an order that stops nothing.
    #[must_use]
    pub fn new(rules: StopRules, stop: StopCommand) -> Option<Self> {
        let (object, kind) = stop.target()?;
        let missing = rules
            .nodes
            .iter()
            .map(|node| (node.id, Missing { reason: Self::NOT_ASKED.to_owned(), refusal: None }))
            .collect();
        Some(Self { rules, stop, object, kind, obeyed: BTreeMap::new(), missing, logged: None, gone: BTreeMap::new() })
    }

    /// Returns the rules by which receipts are counted.
    #[must_use]
    pub const fn rules(&self) -> &StopRules {
        &self.rules
    }

    /// Records a node's response. An invalid receipt becomes the reason why the node is missing.
    pub fn answered(&mut self, now: UnixMillis, node: NodeId, answer: StopAnswer) {
        let (reason, refusal) = match answer {
            StopAnswer::Obeyed(receipt) => return self.receipt(now, node, receipt),
            StopAnswer::Unconfirmed => (
                "it blocks the object, but has not been confirmed since it started, or does not know it".to_owned(),
                None,
            ),
            StopAnswer::Refused(refusal) => (refusal.to_string(), Some(refusal)),
            StopAnswer::Failed { reason } => (reason, None),
        };
        self.note(node, reason, refusal);
    }

    /// Records a receipt of this node.
    pub fn receipt(&mut self, now: UnixMillis, node: NodeId, receipt: NodeSigned<Receipt>) {
        if receipt.node != node {
            return self.note(node, format!("it returned a receipt in the name of node {}", receipt.node), None);
        }
        match check_receipt(self.rules.cluster, &self.rules.nodes, &self.stop, &receipt) {
            Ok(()) => {
                // The receipt is here, so the hold is not later than now. If the node's clock is right within the skew,
                // it is not later than what the receipt says and the skew either: a coordinator that hears of the stop
                // late need not wait again.
                let by = now.min(receipt.body.held_since.plus(self.rules.clock_skew_millis_max));
                self.missing.remove(&node);
                let obeyed = self.obeyed.entry(node).or_insert(Obeyed { receipt, by });
                obeyed.by = obeyed.by.min(by);
            }
            Err(error) => self.note(node, error.to_string(), None),
        }
    }

    /// Records this node's receipt that a destroyed credential is erased. An invalid receipt is ignored.
    pub fn gone(&mut self, node: NodeId, gone: NodeSigned<DestructionReceipt>) {
        if gone.node == node && check_gone(self.rules.cluster, &self.rules.nodes, &self.stop, &gone).is_ok() {
            self.gone.insert(node, gone);
        }
    }

    /// Returns the destruction receipts, in ascending order of node.
    #[must_use]
    pub fn all_gone(&self) -> Vec<NodeSigned<DestructionReceipt>> {
        self.gone.values().cloned().collect()
    }

    /// Notes that a node gave no answer.
    pub fn failed(&mut self, node: NodeId, reason: String) {
        self.note(node, reason, None);
    }

    /// Notes that the log has the stop.
    pub fn logged(&mut self, index: u64) {
        self.logged.get_or_insert(index);
    }

    /// Returns the log index of the stop, if it is known.
    #[must_use]
    pub const fn logged_at(&self) -> Option<u64> {
        self.logged
    }

    /// The stop itself.
    #[must_use]
    pub const fn stop(&self) -> &StopCommand {
        &self.stop
    }

    /// Returns the stopped object and the kind of stop.
    #[must_use]
    pub const fn target(&self) -> (StopObject, StopKind) {
        (self.object, self.kind)
    }

    /// n, t and f.
    #[must_use]
    pub const fn quorum(&self) -> ReceiptQuorum {
        self.rules.quorum
    }

    /// The receipts that count, ascending by node.
    #[must_use]
    pub fn receipts(&self) -> Vec<NodeSigned<Receipt>> {
        self.obeyed.values().map(|obeyed| obeyed.receipt.clone()).collect()
    }

    /// The nodes without one, ascending, and why.
    #[must_use]
    pub fn missing(&self) -> Vec<(NodeId, String)> {
        self.missing.iter().map(|(node, missing)| (*node, missing.reason.clone())).collect()
    }

    /// Returns the first node's refusal if too many nodes refused for the rest to complete the stop.
    #[must_use]
    pub fn refused(&self) -> Option<Refusal> {
        let refusals: Vec<&Refusal> = self.missing.values().filter_map(|missing| missing.refusal.as_ref()).collect();
        let can_still = self.rules.quorum.nodes.saturating_sub(refusals.len());
        refusals.first().filter(|_| can_still < self.rules.quorum.needed()).map(|refusal| (*refusal).clone())
    }

    /// Returns the state of the stop.
    #[must_use]
    pub fn state(&self, now: UnixMillis) -> StopState {
        let mut by: Vec<UnixMillis> = self.obeyed.values().map(|obeyed| obeyed.by).collect();
        by.sort_unstable();
        let Some(last) = self.rules.quorum.needed().checked_sub(1).and_then(|place| by.get(place)) else {
            return StopState::Incomplete;
        };
        let until = last.plus(NONCE_LIFE_MILLIS);
        if now < until { StopState::Draining { until } } else { StopState::Done { since: until } }
    }

    fn note(&mut self, node: NodeId, reason: String, refusal: Option<Refusal>) {
        if let Some(missing) = self.missing.get_mut(&node) {
            *missing = Missing { reason, refusal };
        }
    }
}
