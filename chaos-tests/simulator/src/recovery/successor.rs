//! The cluster that a recovery founds, and what it owes to the one before.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use warifu_core::recovery::{RecoveryPlan, store_of};
use warifu_core::registry::{KeyReads as _, state_root};
use warifu_protocol::{Command, CredentialId, NodeId, Order, OrderCommand, StopId, StopKind, StopObject};
use warifu_testkit::SeedTree;

use super::Recovery;
use crate::disk::{Disk, LocalWrite};
use crate::event::Place;
use crate::fact::{Fact, Inherited};
use crate::log::OrderedLog;
use crate::site::Site;
use crate::workload::Acknowledged;
use crate::world::World;

/// The latest logins that are sent again.
const LOGINS_REPLAYED: usize = 8;

impl World {
    /// Founds the recovered cluster. Nothing runs yet, and its stores have no shares.
    pub(super) fn successor(&self, recovery: &Recovery) -> Result<(Self, Inherited)> {
        let plan = &recovery.plan;
        let truth = recovery.states.values().next().context("the plan names no site")?;
        let tree = SeedTree::new(self.tree.rng("successor", 0).below(u64::MAX));
        let mut next = Self::found_with(self.plan.clone(), tree, false)?;
        next.now = self.now;
        next.outdated.clear();
        next.log = OrderedLog::beginning(plan.index(), truth.clone())?;
        next.keys = truth.key_records(None, usize::MAX)?;
        next.secrets.clone_from(&self.secrets);
        next.renewing.clone_from(&self.renewing);
        next.known = self.known.after_recovery(plan.point.index);
        next.workload.continue_from(&self.workload);
        next.adversary.continue_from(&self.adversary);
        next.recovering.plans = self.recovering.plans.iter().chain([&recovery.finished]).cloned().collect();
        for node in recovery.chain.cluster().node_ids() {
            let site = next.recovered_site(node, recovery, self)?;
            next.sites.insert(Place { node, copy: 0 }, site);
        }

        let stops = self.stops_in_force();
        next.known.settled.extend(stops.iter().map(|(stop, ..)| *stop));
        next.workload.acknowledged =
            stops.iter().map(|&(id, object, kind)| Acknowledged::Stop(id, object, kind)).collect();
        let lost = self.lost_orders(plan)?;
        let logins = self.log.commands().rev().filter(|command| matches!(command, Command::SessionOpened(_)));
        let orders = lost.iter().rev().cloned().map(Command::Order);
        next.recovering.replays = logins.take(LOGINS_REPLAYED).chain(orders).collect();
        let inherited = Inherited {
            index: plan.index(),
            root: state_root::root(truth)?,
            stops,
            keys: self.keys_left(plan)?,
            sessions: self.known.sessions.clone(),
            lost: lost.iter().map(|order| order.body.digest()).collect(),
        };
        next.recovering.lost = lost;
        Ok((next, inherited))
    }

    /// Sets up a named site's spare machine. An absent site waits for its replacement, as after a lost disk.
    fn recovered_site(&mut self, node: NodeId, recovery: &Recovery, old: &Self) -> Result<Site> {
        let Recovery { plan, chain, states, .. } = recovery;
        let identity = chain.cluster().node(node).context("the site is not in the roster")?.identity;
        let site = self.new_site(node, self.recovering.first_store() + chain.cluster().store_number(node), None);
        let Some(state) = states.get(&node) else {
            self.recovering.unowned.push(identity);
            return Ok(Site { is_lost: true, ..site });
        };
        let mut disk = Disk::new(node, self.people.cluster(), store_of(&identity), state.clone());
        disk.state.install(state.clone(), plan.index(), state_root::root(state)?);
        disk.log_through = plan.index();
        let mut volume = old.volume(node)?.clone();
        volume.apply(plan, chain);
        Ok(Site { disk, volume: Some(volume), ..site })
    }

    /// Puts the point's shares on the new disks, and has the invariants judge the recovery.
    pub(super) fn restore_shares(&mut self, recovery: &Recovery, inherited: Inherited) {
        for place in self.places() {
            let point = self.volume(place.node).ok().and_then(|volume| volume.points.get(&recovery.plan.point.index));
            for share in point.map(|point| point.shares.clone()).unwrap_or_default() {
                let Some(site) = self.sites.get_mut(&place) else { continue };
                let outcome = site.disk.local.write(LocalWrite::Shares(vec![share]));
                self.tell_stored(place, &outcome);
            }
        }
        self.tell(Fact::Recovered(Box::new(inherited)));
        for (site, state) in &recovery.states {
            let root = state_root::root(state).expect("a map in memory does not fail");
            self.tell(Fact::Applied { site: *site, index: recovery.plan.index(), root });
        }
    }

    /// Returns the acknowledged stops that no order has lifted. A card on a CRL stays stopped by that CRL.
    fn stops_in_force(&self) -> Vec<(StopId, StopObject, StopKind)> {
        let is_listed = |object| match object {
            StopObject::Card { card, .. } => self.known.cards.get(&card).is_some_and(|life| life.listed_at.is_some()),
            _ => false,
        };
        let stops = self.workload.acknowledged.iter().filter_map(|told| match *told {
            Acknowledged::Stop(stop, object, kind) => Some((stop, object, kind)),
            _ => None,
        });
        stops.filter(|&(stop, object, _)| !self.known.lifted.contains(&(object, stop)) && !is_listed(object)).collect()
    }

    /// Returns the grants after the point that an honest named site has journalled, and those that were lost before.
    fn lost_orders(&self, plan: &RecoveryPlan) -> Result<Vec<Order>> {
        let mut journalled = BTreeSet::new();
        for node in plan.sites().difference(&self.suspects) {
            journalled.extend(self.volume(*node)?.grants_after(plan.point.index));
        }
        let lost = self.known.applied_orders.values().filter(|order| journalled.contains(&order.body.digest()));
        Ok(self.recovering.lost.iter().chain(lost).cloned().collect())
    }

    /// Returns the keys in use at the point that no carried order ends.
    fn keys_left(&self, plan: &RecoveryPlan) -> Result<Vec<(CredentialId, [u8; 32])>> {
        let ended =
            BTreeSet::from_iter(plan.restrictions.certain.iter().filter_map(|one| match one.order.body.command {
                OrderCommand::Revoke { credential } | OrderCommand::Destroy { credential } => Some(credential),
                OrderCommand::CancelNextKey { key, .. } => Some(key),
                _ => None,
            }));
        let holder = plan.share_nodes().pop_first().context("no site has the point")?;
        let point = &self.volume(holder)?.points[&plan.point.index].registry;
        let is_ended = |id| ended.contains(&id) || point.owner_of_key(id).is_ok_and(|owner| ended.contains(&owner));
        let mut credentials = point.key_records(None, usize::MAX)?;
        credentials.retain(|(id, record)| record.needs_shares() && !is_ended(*id));
        Ok(credentials.into_iter().filter_map(|(id, record)| Some((id, record.key?.group_key))).collect())
    }
}
