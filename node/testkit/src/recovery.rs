//! Finished recovery plans, from offers without keys or journals.

use warifu_core::identity::NodeIdentity;
use warifu_core::recovery::{Extract, OfferedPoint, PlanBody, PlanFile, PointSummary, RecoveryOffer, RecoveryPlan};
use warifu_protocol::{FinishedPlan, NodeEntry, RosterChain, Sha256, UnixMillis};

use crate::roster::{identity, node_entry_of, node_key};
use crate::world::World;

/// A plan that the officers and every named site have signed.
pub struct Recovery {
    pub finished: FinishedPlan,
    /// The chain after it.
    pub chain: RosterChain,
    /// The new identities of the named sites.
    pub sites: Vec<NodeIdentity>,
}

impl Recovery {
    /// Sites 1 to 3 recover the cluster as it was founded.
    pub fn first(world: &World) -> Self {
        let sites = [1, 2, 3].map(|site| identity(world.cluster(), site));
        Self::of(world, &RosterChain::founded(&world.genesis), &sites, 40)
    }

    /// As [`Self::first`], with journals that end at this future time.
    pub fn from_future(world: &World, future: UnixMillis) -> Self {
        let sites = [1, 2, 3].map(|site| identity(world.cluster(), site));
        Self::of_journals(world, &RosterChain::founded(&world.genesis), &sites, 40, Some(future))
    }

    /// The same sites recover it again.
    pub fn second(&self, world: &World) -> Self {
        Self::of(world, &self.chain, &self.sites, 50)
    }

    /// These sites recover the cluster of this chain. Site k gets the keys of number `seed` + k.
    pub fn of(world: &World, before: &RosterChain, named: &[NodeIdentity], seed: u8) -> Self {
        Self::of_journals(world, before, named, seed, None)
    }

    fn of_journals(
        world: &World,
        before: &RosterChain,
        named: &[NodeIdentity],
        seed: u8,
        future: Option<UnixMillis>,
    ) -> Self {
        let successor =
            |old: &NodeIdentity| NodeIdentity::new(old.node(), world.cluster(), node_key(seed + old.node().get()));
        let offers = named.iter().map(|old| {
            let entry = node_entry_of(old.node(), seed + old.node().get());
            let mut offer = offer(world, before, NodeEntry { identity: successor(old).public_key(), ..entry });
            offer.journal.end = future.unwrap_or_default();
            old.sign(offer)
        });
        let mut body = PlanBody::new(world.now, offers.collect());
        body.accepts_future_time.extend(named.iter().map(NodeIdentity::node).filter(|_| future.is_some()));
        let plan = RecoveryPlan::of(&world.genesis, body.clone()).unwrap();
        let orders = Vec::from_iter(plan.replacements().map(|order| world.officers.approve(order.clone(), &[])));
        let approvals =
            (0..2).map(|officer| orders.iter().map(|order| order.approvals[officer].clone()).collect()).collect();
        let mut file = PlanFile { plan: body, approvals, consents: Vec::new() };
        file.consents = named.iter().flat_map(|old| plan.consent(&file, old, &successor(old))).collect();
        Self {
            finished: plan.finished(&world.genesis, &file).unwrap(),
            chain: plan.signed_chain(&world.genesis, &file).unwrap(),
            sites: named.iter().map(successor).collect(),
        }
    }
}

fn offer(world: &World, chain: &RosterChain, successor: NodeEntry) -> RecoveryOffer {
    let point = PointSummary {
        index: 1,
        at: world.now,
        root: Sha256::new([1; 32]),
        revision: 0,
        keys: 0,
        unfinished: Vec::new(),
    };
    RecoveryOffer {
        cluster: world.cluster(),
        made_at: world.now,
        successor: Some(successor),
        points: vec![OfferedPoint { point, shares: 0, is_journalled: true }],
        journal: Extract { roster: chain.orders().to_vec(), consents: chain.consents().to_vec(), ..Extract::default() },
    }
}
