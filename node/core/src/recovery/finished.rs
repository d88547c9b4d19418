//! Finished plans in their short form, and the two rules by which one stops a node for good.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::cluster::revisions;
use warifu_protocol::{
    Approval, ClusterRecord, Consent, FinishedPlan, Genesis, NodeId, NodeSigned, Order, PlanProof, PublicKey,
    RosterChain, RosterChainError, Sha256,
};

use super::plan::unowned;
use super::signatures::with_approvals;
use super::{PlanFile, RecoveryError, RecoveryPlan};

/// The reason why a plan does not stop a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanIgnored {
    #[error("the plan's roster does not follow from this cluster's genesis")]
    Chain(#[source] Box<RosterChainError>),
    #[error("the plan is not finished")]
    Unfinished,
    #[error("this node's own roster has the plan")]
    Applied,
    #[error("too few sites of this node's roster have consented to the plan, or to the replacements before it")]
    Unvouched,
}

impl RecoveryPlan {
    /// Returns the short form, if the officers and all named sites have signed.
    pub fn finished(&self, genesis: &Genesis, file: &PlanFile) -> Result<FinishedPlan, RecoveryError> {
        let chain = self.signed_chain(genesis, file)?;
        let proof = PlanProof {
            plan: self.digest,
            revision: self.chain.orders().len() as u64,
            consents: self.chain.cluster().valid_consents(with_approvals(self.digest, &file.approvals), &file.consents),
        };
        Ok(FinishedPlan { proof, orders: chain.orders().to_vec(), consents: chain.consents().to_vec() })
    }
}

/// Succeeds if the plan stops the node with this identity key, whose state has applied this chain.
///
/// # Security
/// No setting of the node counts. With fewer consents, two officers could invent a plan with machines of their own.
pub fn judge_plan(
    genesis: &Genesis,
    applied: &RosterChain,
    identity: &PublicKey,
    shown: &FinishedPlan,
) -> Result<(), PlanIgnored> {
    // Copies of a false consent must not cost a verification each.
    let consents = BTreeMap::from_iter(shown.consents.iter().map(|one| ((one.body.order, one.node), one.clone())));
    let chain = RosterChain::verify(genesis, shown.orders.clone(), &Vec::from_iter(consents.into_values()))
        .map_err(|error| PlanIgnored::Chain(Box::new(error)))?;
    let Proved { end, whole } =
        prove(&chain, &rosters(genesis, &chain), &shown.proof).ok_or(PlanIgnored::Unfinished)?;
    // A later replacement is no part of the plan, and may never have been applied.
    if end != chain.orders().len() {
        return Err(PlanIgnored::Unfinished);
    }
    if applied.goes_through(chain.hash()) {
        return Err(PlanIgnored::Applied);
    }
    let own = applied.cluster();
    // A new store of the recovered cluster begins with the genesis, which is not its own roster.
    let is_admitted = own.nodes.iter().any(|node| node.identity == *identity);
    let has_own_consents = own.valid_consents(whole, &shown.proof.consents).len() >= own.threshold.0.into();
    let is_retired = chain.cluster().retired.iter().any(|node| node.identity == *identity);
    let follows_own = chain.check_pin(applied.hash()).is_ok();
    if (is_admitted && has_own_consents) || (is_retired && follows_own) { Ok(()) } else { Err(PlanIgnored::Unvouched) }
}

/// Returns the plans of a chain for which one of the proofs holds, oldest first.
#[must_use]
pub fn finished_plans(genesis: &Genesis, chain: &RosterChain, proofs: Vec<PlanProof>) -> Vec<FinishedPlan> {
    let rosters = rosters(genesis, chain);
    let mut plans = BTreeMap::new();
    for proof in proofs {
        if plans.contains_key(&proof.revision) {
            continue;
        }
        let Some(Proved { end, .. }) = prove(chain, &rosters, &proof) else { continue };
        let orders = chain.orders()[..end].to_vec();
        let digests = BTreeSet::from_iter(orders.iter().map(|order| order.body.digest()));
        let consents = chain.consents().iter().filter(|one| digests.contains(&one.body.order)).cloned().collect();
        plans.insert(proof.revision, FinishedPlan { proof, orders, consents });
    }
    plans.into_values().collect()
}

/// Returns the number of recoveries among these orders.
#[must_use]
pub fn count_recoveries(orders: &[Order]) -> usize {
    orders.iter().filter(|order| super::begins_recovery(order)).count()
}

struct Proved {
    /// The length of the chain up to the plan's last replacement.
    end: usize,
    /// The digest that a site signs only in its consent to this plan.
    whole: Sha256,
}

/// Checks the signatures that [`RecoveryPlan::signed_chain`] demands. The plan names each site whose new keys have an owner.
fn prove(chain: &RosterChain, rosters: &[ClusterRecord], proof: &PlanProof) -> Option<Proved> {
    let start = usize::try_from(proof.revision).ok()?;
    let before = rosters.get(start).filter(|before| proof.consents.len() <= before.nodes.len())?;
    let end = start + before.nodes.len();
    let replacements = chain.orders().get(start..end)?;
    let named = before.nodes.iter().filter(|&old| rosters[end].node(old.id) != Some(&unowned(proof.plan, old.clone())));
    let named: Vec<NodeId> = named.map(|node| node.id).collect();
    let have_all = |valid: &[NodeSigned<Consent>], digest: Sha256| {
        named.iter().all(|site| valid.iter().any(|one| one.node == *site && one.body.order == digest))
    };
    let whole = with_approvals(proof.plan, &by_officer(replacements)?);
    let is_finished = named.len() >= before.recovery_quorum()
        && replacements.iter().all(|order| have_all(chain.consents(), order.body.digest()))
        && have_all(&before.valid_consents(whole, &proof.consents), whole);
    is_finished.then_some(Proved { end, whole })
}

/// Returns the approvals as the plan's file has them.
fn by_officer(replacements: &[Order]) -> Option<Vec<Vec<Approval>>> {
    let of_one = |place: usize| -> Option<Vec<Approval>> {
        replacements.iter().map(|order| order.approvals.get(place).cloned()).collect()
    };
    (0..replacements.first()?.approvals.len()).map(of_one).collect()
}

fn rosters(genesis: &Genesis, chain: &RosterChain) -> Vec<ClusterRecord> {
    revisions(genesis, chain.orders()).expect("the roster chain is verified")
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{OrderCommand, StoreId};
    use warifu_testkit::World;

    use super::*;

    #[test]
    fn a_plan_that_names_no_site_is_not_finished() {
        let mut world = World::legacy_at(5);
        let plan = Sha256::new([1; 32]);
        let mut orders = Vec::new();
        for old in ClusterRecord::founded(&world.genesis).nodes {
            let store = StoreId::new([old.id.get(); 16]);
            let mut body = world.order_body(OrderCommand::ReplaceStore { node: unowned(plan, old), store });
            body.object_version.0 += orders.len() as u64;
            orders.push(world.officers.approve(body, &[]));
        }
        let chain = RosterChain::verify(&world.genesis, orders, &[]).expect("a legacy chain");
        let proof = PlanProof { plan, revision: 0, consents: Vec::new() };
        assert_eq!(finished_plans(&world.genesis, &chain, vec![proof]), []);
    }
}
