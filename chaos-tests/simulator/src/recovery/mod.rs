//! Recoveries. At a random moment some sites recover on spare machines, from their [volumes](crate::volume).
//!
//! From then on there are two clusters, and each is a [`World`] with its own log and invariants: that of the
//! `old_machines` runs for a while, and its `successor` carries the run on.

mod old_machines;
mod successor;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use warifu_core::recovery::{PlanFile, RecoveryError, RecoveryPlan};
use warifu_core::registry::MemoryStore;
use warifu_protocol::{Command, FinishedPlan, NodeId, Order, PublicKey, RosterChain};

use super::invariants::Violation;
use super::site::Site;
use super::volume::{Volume, finish, plan_body};
use super::world::{WARM_MILLIS_MAX, World};

/// The keys of a site's stores are numbered. Each recovery skips so many, so that two clusters never draw the same.
const STORES_APART: u32 = 1_000;
/// While no plan is possible, the loss is put off by a second. After so many the run goes on without it.
const DELAYS_MAX: u32 = 30;

/// A cluster's part in recoveries.
#[derive(Default)]
pub(super) struct Recovering {
    /// When the next backup point is due.
    pub(super) point_at: Option<u64>,
    /// True once another cluster has taken this one's place. Nobody looks after it then.
    pub(super) is_left_behind: bool,
    /// The identities that the last plan gave to the absent sites.
    pub(super) unowned: Vec<PublicKey>,
    /// The plans that led to this cluster.
    plans: Vec<FinishedPlan>,
    /// The orders that they lost.
    lost: Vec<Order>,
    /// Lost orders and old logins that are still to be sent again.
    replays: Vec<Command>,
}

/// A finished plan, and what the named sites derive from it.
struct Recovery {
    plan: RecoveryPlan,
    finished: FinishedPlan,
    chain: RosterChain,
    states: BTreeMap<NodeId, MemoryStore>,
}

impl Recovering {
    /// Returns the number of the keys that a site's first store has in this cluster.
    pub(super) fn first_store(&self) -> u32 {
        self.plans.len() as u32 * STORES_APART
    }
}

impl World {
    /// Goes through the run's recoveries. This world is the last cluster afterwards.
    pub(super) fn go_through_recoveries(&mut self) {
        self.recovering.point_at = Some(self.now);
        for _ in 0..self.plan.recoveries {
            if let Err(error) = self.lose_and_recover() {
                let what = format!("{error:#}");
                self.violations.push(Violation { invariant: "true_offers_recover_the_cluster", what });
            }
        }
    }

    fn lose_and_recover(&mut self) -> Result<()> {
        let Some(recovery) = self.run_until_loss()? else { return Ok(()) };
        self.timeline.mark("recovery", self.now);
        self.count(&recovery.plan);
        let (mut next, inherited) = self.successor(&recovery)?;
        let fates = self.draw_fates(&recovery);
        self.run_old_machines(&recovery, &fates)?;
        if !self.violations.is_empty() {
            return Ok(());
        }
        next.now = self.now;
        std::mem::swap(&mut next.trace, &mut self.trace);
        next.counters = std::mem::take(&mut self.counters);
        next.timeline = std::mem::take(&mut self.timeline);
        *self = next;
        self.restore_shares(&recovery, inherited);
        let calm = if self.dice.permille(500) { WARM_MILLIS_MAX } else { 0 };
        self.begin(calm);
        for plan in self.recovering.plans.clone() {
            for place in self.places() {
                ensure!(!self.show_plan(place, &plan)?, "a plan stops node {} of the recovered cluster", place.node);
            }
        }
        Ok(())
    }

    fn run_until_loss(&mut self) -> Result<Option<Recovery>> {
        let mut millis = self.dice.below(self.plan.safety_millis / 2);
        for _ in 0..DELAYS_MAX {
            self.run_for(millis);
            if !self.violations.is_empty() {
                return Ok(None);
            }
            let named = self.draw_sites();
            if let Some(recovery) = self.recover(&named)? {
                return Ok(Some(recovery));
            }
            millis = 1_000;
        }
        Ok(None)
    }

    /// Draws the sites of a plan among those whose journal names their present store.
    fn draw_sites(&mut self) -> BTreeSet<NodeId> {
        let can_offer = |(node, site): &(NodeId, &Site)| {
            let applied = &site.disk.state.cluster;
            site.is_in(self.log.cluster(), *node)
                && site.is_in(applied, *node)
                && site.volume.as_ref().is_some_and(|volume| volume.revision() == applied.revision())
        };
        let mut sites = Vec::from_iter(self.reached_sites().filter(can_offer).map(|(node, _)| node));
        sites.sort_by_cached_key(|_| self.dice.below(u64::MAX));
        let cluster = self.log.cluster();
        sites.truncate(self.dice.between(cluster.recovery_quorum() as u64, cluster.nodes.len() as u64) as usize);
        sites.into_iter().collect()
    }

    /// Goes through the procedure. Returns `None` if the backups of these sites do not suffice.
    fn recover(&self, named: &BTreeSet<NodeId>) -> Result<Option<Recovery>> {
        let genesis = &self.people.genesis;
        let now = self.unix().plus(1);
        let mut offers = Vec::new();
        let mut identities = Vec::new();
        for (node, site) in self.reached_sites().filter(|(node, _)| named.contains(node)) {
            let store = site.store_number + STORES_APART + 1;
            let mut offer = self.volume(node)?.offer(genesis, self.people.entry(node, store), now);
            if self.plan.corrupt.contains_key(&node) {
                offer.journal.restrictions.clear();
                offer.journal.others.clear();
                offer.journal.crls.clear();
            }
            offers.push(site.identity.sign(offer));
            identities.push((site.identity.clone(), self.people.identity(node, store)));
        }
        let plan = match RecoveryPlan::of(genesis, plan_body(offers, Vec::new(), now)) {
            Err(
                RecoveryError::TooFewSites { .. }
                | RecoveryError::NoCommonPoint { .. }
                | RecoveryError::JournalGaps { .. },
            ) => return Ok(None),
            plan => plan?,
        };
        let file = finish(&plan, &self.people.officers, &identities)?;
        let chain = plan.signed_chain(genesis, &file)?;
        let states = named.iter().map(|node| Ok((*node, self.derive_at(*node, &file)?))).collect::<Result<_>>()?;
        let finished = plan.finished(genesis, &file)?;
        Ok(Some(Recovery { plan, finished, chain, states }))
    }

    /// Derives the state from a site's own copy of the file, in which its consents come last.
    fn derive_at(&self, node: NodeId, file: &PlanFile) -> Result<MemoryStore> {
        let mut copy: PlanFile = serde_json::from_slice(&serde_json::to_vec(file)?)?;
        copy.consents.sort_by_key(|consent| consent.node == node);
        let plan = RecoveryPlan::of(&self.people.genesis, copy.plan.clone())?;
        let chain = plan.signed_chain(&self.people.genesis, &copy)?;
        let holders = plan.share_nodes();
        let source = holders.get(&node).or_else(|| holders.first()).context("no site has the point")?;
        self.volume(*source)?.recover(&plan, &chain)
    }

    fn volume(&self, node: NodeId) -> Result<&Volume> {
        let site = self.reached.get(&node).and_then(|place| self.sites.get(place));
        site.and_then(|site| site.volume.as_ref()).with_context(|| format!("site {node} has no volume"))
    }

    fn count(&mut self, plan: &RecoveryPlan) {
        let named = plan.sites();
        let liars = named.iter().filter(|node| self.plan.corrupt.contains_key(node)).count();
        for (what, times) in [
            ("recovery", 1),
            ("recovery: again from an earlier cluster's point", usize::from(plan.point.index < self.log.first())),
            ("recovery: site absent", self.reached.len() - named.len()),
            ("recovery: site without the point", named.len() - plan.share_nodes().len()),
            ("recovery: journal hidden by a liar", liars),
            ("recovery: restriction carried", plan.restrictions.certain.len()),
            (
                "recovery: switch carried",
                plan.restrictions.certain.iter().filter(|one| one.order.body.command.kind() == "key-switched").count(),
            ),
            ("recovery: order lost", plan.lost.len()),
        ] {
            self.counters.injected(what, times as u64);
        }
    }

    /// Sends the next lost order or old login again, once no missing CRL would refuse it anyway.
    pub(super) fn replay_lost(&mut self) {
        if self.workload.lists_wanted.is_empty()
            && let Some(command) = self.recovering.replays.pop()
        {
            self.counters.injected("recovery: lost command sent again", 1);
            self.begin_errand(None, command);
        }
    }
}
