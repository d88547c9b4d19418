//! The members of the cluster, as the registry's plans and Raft's membership entries name them.

use std::collections::BTreeMap;

use warifu_core::registry::PlanMember;
use warifu_protocol::NodeId;

use super::raft::RosterNode;

/// The members of a plan as membership entries name them.
#[must_use]
pub fn roster_nodes(nodes: &BTreeMap<NodeId, PlanMember>) -> BTreeMap<NodeId, RosterNode> {
    let node =
        |member: &PlanMember| RosterNode { address: member.address.clone(), spki: member.spki, roster: member.roster };
    nodes.iter().map(|(id, member)| (*id, node(member))).collect()
}

/// The members of a membership entry as plans name them.
#[must_use]
pub fn plan_members(nodes: &BTreeMap<NodeId, RosterNode>) -> BTreeMap<NodeId, PlanMember> {
    let member = |node: &RosterNode| PlanMember { address: node.address.clone(), spki: node.spki, roster: node.roster };
    nodes.iter().map(|(id, node)| (*id, member(node))).collect()
}
