//! The record of the planned Raft membership.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use warifu_protocol::{NodeId, Sha256, SpkiHash};

/// A member as membership entries must name it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlanMember {
    /// Advertised `host:port`.
    pub address: String,
    /// SPKI hash of its TLS identity.
    pub spki: SpkiHash,
    /// Hash of the signed genesis or roster that named it so.
    pub roster: Sha256,
}

/// One membership.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MembershipPlan {
    /// From 1; each is one more than the one before.
    pub number: u64,
    /// Nodes that vote.
    pub voters: BTreeSet<NodeId>,
    /// Every member; those that do not vote learn until their start on their store is in the log.
    pub nodes: BTreeMap<NodeId, PlanMember>,
}

/// The membership that stands, and the one that consensus may be leaving.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MembershipPlans {
    /// What consensus should have.
    pub current: MembershipPlan,
    /// What it had before.
    pub previous: Option<MembershipPlan>,
    /// Whether a membership entry that says exactly the current plan was applied.
    pub reached: bool,
}

impl MembershipPlans {
    /// Whether a membership entry may stand in the log here: every voter set and every member is of the current plan or
    /// the one before.
    #[must_use]
    pub fn allow(&self, voters: &[BTreeSet<NodeId>], nodes: &BTreeMap<NodeId, PlanMember>) -> bool {
        let plans = || std::iter::once(&self.current).chain(&self.previous);
        let known_set = |set: &BTreeSet<NodeId>| plans().any(|plan| plan.voters == *set);
        let known_node = |(id, node): (&NodeId, &PlanMember)| plans().any(|plan| plan.nodes.get(id) == Some(node));
        !voters.is_empty() && voters.iter().all(known_set) && nodes.iter().all(known_node)
    }

    pub(in crate::registry) fn next(self, voters: BTreeSet<NodeId>, nodes: BTreeMap<NodeId, PlanMember>) -> Self {
        let current = MembershipPlan { number: self.current.number + 1, voters, nodes };
        Self { current, previous: Some(self.current), reached: false }
    }
}
