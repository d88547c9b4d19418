//! Membership changes at the leader, which moves Raft step by step towards the plan in applied state.
//!
//! Voters come first, joint and then uniform, then the other members. Followers accept a membership entry only if
//! each voter set and member in it is of the plan in applied state, or of the one before. Of a batch that holds an
//! order and its consequence they take the part before the consequence, and the leader sends the rest again. *If
//! the leader crashes anywhere, the next one compares consensus with the plan and goes on.*

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use warifu_core::registry::MembershipPlan;
use warifu_protocol::NodeId;

use crate::disk::store::{StoreChanges, quiet_if};
use crate::replicated::adapter::NodeRaft;
use crate::replicated::current::CurrentCluster;
use crate::replicated::members::roster_nodes;
use crate::replicated::raft::{MembershipView, RaftStatus, RosterNode};

/// The interval at which the leader compares the Raft membership with the plan, and retries a failed step.
const LOOK: Duration = Duration::from_millis(200);
/// Time for one step to be committed: several elections.
const STEP_DEADLINE: Duration = Duration::from_secs(5);

/// Does nothing while this node does not lead.
pub(crate) async fn run(raft: NodeRaft, current: Arc<CurrentCluster>, mut changes: StoreChanges) {
    let mut is_reached = false;
    loop {
        changes.tick(LOOK, quiet_if(is_reached)).await;
        let status = raft.status();
        let plan = current.plans().current.clone();
        let nodes = roster_nodes(&plan.nodes);
        is_reached = status.members.as_ref().is_some_and(|members| is(members, &plan, &nodes));
        if is_reached || members_to_change(status).is_none() {
            continue;
        }
        tracing::info!(plan = plan.number, voters = ?plan.voters, "changing the Raft membership to the planned members");
        if let Err(error) = raft.approach(&plan.voters, &nodes, STEP_DEADLINE).await {
            tracing::info!(%error, "the Raft membership has not changed yet");
        }
    }
}

/// Returns the members, if this node may change them now.
fn members_to_change(status: RaftStatus) -> Option<MembershipView> {
    let me = status.leader.filter(|_| status.is_leader)?;
    // A new leader that has applied no entry of its own may have an outdated plan, and would undo a change.
    status.applied.filter(|applied| applied.term == status.term)?;
    // A leader that has removed itself leads for another moment, and must leave the next step to its successor.
    status.members.filter(|members| members.nodes.contains_key(&me))
}

fn is(members: &MembershipView, plan: &MembershipPlan, nodes: &BTreeMap<NodeId, RosterNode>) -> bool {
    members.voters.as_slice() == std::slice::from_ref::<BTreeSet<NodeId>>(&plan.voters) && members.nodes == *nodes
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{Sha256, SpkiHash};
    use warifu_testkit::node;

    use super::*;
    use crate::disk::store::StoreHealth;
    use crate::replicated::raft::LogPosition;

    #[test]
    fn only_up_to_date_member_leader_changes_membership() {
        let member = RosterNode { address: String::new(), spki: SpkiHash::new([1; 32]), roster: Sha256::new([1; 32]) };
        let members = MembershipView { voters: vec![[node(1)].into()], nodes: [(node(1), member)].into() };
        let position = Some(LogPosition { term: 2, leader: 1, index: 9 });
        let leader = RaftStatus {
            leader: Some(node(1)),
            is_leader: true,
            has_lost_majority: false,
            term: 2,
            last_log_index: Some(9),
            committed: position,
            is_behind: false,
            applied: position,
            snapshot: None,
            purged: None,
            members: Some(members.clone()),
            failed: None,
            store: StoreHealth::Sound,
        };
        assert_eq!(members_to_change(leader.clone()), Some(members));
        assert_eq!(members_to_change(RaftStatus { is_leader: false, ..leader.clone() }), None, "a follower");
        assert_eq!(members_to_change(RaftStatus { term: 3, ..leader.clone() }), None, "a new leader");
        assert_eq!(members_to_change(RaftStatus { leader: Some(node(2)), ..leader }), None, "a removed leader");
    }
}
