//! The planned Raft membership. It follows from the roster and the stores that have started; a leader cannot choose it.
//!
//! A new plan is made only when Raft has reached the previous one. Every membership entry of an honest log therefore
//! matches the current plan or the one before it, and followers accept nothing else.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::{ClusterRecord, NodeId, Refusal, Sha256};

use super::reader::{Registry, encode, key, table};
use super::records::{MembershipPlan, MembershipPlans, PlanMember};
use super::state_root;
use super::store::{Changes, Overlay, StateStore, StateStoreError};

/// The founders' membership: consensus begins with it.
pub(super) fn found(cluster: &ClusterRecord) -> MembershipPlans {
    let roster = Sha256::new(*cluster.cluster.as_bytes());
    let nodes = members(cluster, &BTreeMap::new(), roster);
    let current = MembershipPlan { number: 1, voters: nodes.keys().copied().collect(), nodes };
    MembershipPlans { current, previous: None, reached: true }
}

/// Plans the membership for a changed roster. `leaving` lost its store: it votes again only once it has started on the
/// new one.
pub(super) fn follow<S: StateStore>(
    state: &mut Overlay<'_, S>,
    cluster: &ClusterRecord,
    order: Sha256,
    leaving: Option<NodeId>,
) -> Result<Result<(), Refusal>, StateStoreError> {
    let plans = state.membership_plans()?;
    let nodes = members(cluster, &plans.current.nodes, order);
    let voters: BTreeSet<_> =
        plans.current.voters.iter().copied().filter(|id| nodes.contains_key(id) && Some(*id) != leaving).collect();
    if nodes == plans.current.nodes && voters == plans.current.voters {
        return Ok(Ok(()));
    }
    if !plans.reached {
        return Ok(Err(Refusal::MembershipPending));
    }
    if voters.len() * 2 <= nodes.len() {
        return Ok(Err(Refusal::QuorumLost { voters: voters.len() as u8, nodes: nodes.len() as u8 }));
    }
    write(state, &plans.next(voters, nodes));
    Ok(Ok(()))
}

/// Promotes the learners that have started on their admitted store, once Raft has reached the current plan.
pub(super) fn settle<S: StateStore>(state: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    let plans = state.membership_plans()?;
    if !plans.reached {
        return Ok(());
    }
    let mut voters = plans.current.voters.clone();
    for id in plans.current.nodes.keys().filter(|id| !plans.current.voters.contains(id)) {
        if state.node(*id)?.is_some_and(|record| record.has_started()) {
            voters.insert(*id);
        }
    }
    if voters != plans.current.voters {
        let nodes = plans.current.nodes.clone();
        write(state, &plans.next(voters, nodes));
    }
    Ok(())
}

/// Takes note of a membership entry of the log. Nothing happens unless it is exactly the plan.
///
/// # Errors
/// When the store fails.
pub fn membership_applied<S: StateStore>(
    state: &mut Overlay<'_, S>,
    voters: &[BTreeSet<NodeId>],
    nodes: &BTreeMap<NodeId, PlanMember>,
) -> Result<(), StateStoreError> {
    let mut plans = state.membership_plans()?;
    if plans.reached || voters != std::slice::from_ref(&plans.current.voters) || *nodes != plans.current.nodes {
        return Ok(());
    }
    plans.reached = true;
    let changes = {
        let mut pending = Overlay::new(&*state);
        write(&mut pending, &plans);
        settle(&mut pending)?;
        pending.into_changes()
    };
    commit(state, changes)
}

fn commit<S: StateStore>(state: &mut Overlay<'_, S>, changes: Changes) -> Result<(), StateStoreError> {
    let all = {
        let mut merged = Overlay::new(&*state);
        merged.absorb(changes.clone());
        state_root::update(&mut merged, &changes)?;
        merged.into_changes()
    };
    state.absorb(all);
    Ok(())
}

pub(super) fn members(
    cluster: &ClusterRecord,
    before: &BTreeMap<NodeId, PlanMember>,
    roster: Sha256,
) -> BTreeMap<NodeId, PlanMember> {
    let member = |node: &warifu_protocol::NodeEntry| match before.get(&node.id) {
        Some(old) if old.address == node.address && old.spki == node.tls_spki => old.clone(),
        Some(_) | None => PlanMember { address: node.address.clone(), spki: node.tls_spki, roster },
    };
    cluster.nodes.iter().map(|node| (node.id, member(node))).collect()
}

pub(super) fn write<S: StateStore>(state: &mut Overlay<'_, S>, plans: &MembershipPlans) {
    state.put(key(table::MEMBERSHIP_PLAN, &[]), encode(plans));
}
