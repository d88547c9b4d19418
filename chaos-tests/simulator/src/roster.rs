//! Replacement, addition and removal of nodes, and the processes that are set up or left running when the log records
//! them.

use std::collections::BTreeSet;
use std::sync::Arc;

use warifu_core::registry::ClusterRecord;
use warifu_protocol::{Command, Consent, NodeEntry, NodeId, OrderCommand};

use super::event::Place;
use super::site::Site;
use super::world::World;

/// The smallest and the largest cluster.
const NODES: (usize, usize) = (3, 9);
/// Identifiers that nodes come under: more than there are nodes, so that some are new and some were removed before.
const IDENTIFIERS: u8 = 11;
/// How long a node that was removed runs on before somebody switches it off.
const GONE_MILLIS: (u64, u64) = (500, 20_000);
/// From an order to a node that runs on the store that it names.
const SET_UP_MILLIS: u64 = 300;

impl World {
    /// Brings an order into the log that needs the consent of t nodes.
    pub(super) fn order_with_consents(&mut self, order: OrderCommand) {
        let Some(mut order) = self.new_order(order) else { return };
        // Administrators consent at their own nodes, which sign for them.
        let digest = order.body.digest();
        let sites =
            self.reached.values().filter(|place| self.is_member(**place)).filter_map(|place| self.sites.get(place));
        let consents =
            sites.map(|site| site.identity.sign(Consent { order: digest })).take(usize::from(self.plan.threshold));
        order.consents = consents.collect();
        self.begin_errand(None, Command::Order(order));
    }

    /// One node more, or one less for good.
    pub(super) fn change_roster(&mut self) {
        let cluster = Arc::clone(self.log.cluster());
        let (nodes, threshold) = (cluster.nodes.len(), usize::from(cluster.threshold.0));
        let (least, most) = NODES;
        let may_go = nodes > least && nodes > threshold + 1;
        let may_come = nodes < most && (cluster.minority_threshold || 2 * threshold > nodes + 1);
        let comes = if may_go && may_come { self.dice.permille(500) } else { may_come };
        let mut entries = cluster.nodes.clone();
        if comes {
            let Some(entry) = self.newcomer(&cluster) else { return };
            entries.push(entry);
            self.counters.injected("site comes by order", 1);
        } else if may_go {
            let goes = entries.remove(self.dice.below(nodes as u64) as usize).id;
            if !self.can_spare(goes) {
                return;
            }
            self.expect_to_go(goes);
            self.counters.injected("site goes by order", 1);
        } else {
            return;
        }
        self.order_sites(entries);
    }

    /// Officers order that these are the nodes; everybody else stays.
    pub(super) fn order_sites(&mut self, nodes: Vec<NodeEntry>) {
        let cluster = self.log.cluster();
        let (coordinators, officers) = (cluster.coordinators.clone(), cluster.officers.clone());
        self.order_with_consents(OrderCommand::UpdateRoster { nodes, coordinators, officers });
    }

    fn expect_to_go(&mut self, node: NodeId) {
        let version = self.log.cluster().roster_version;
        if self.going.0 != version {
            self.going = (version, BTreeSet::new());
        }
        self.going.1.insert(node);
    }

    /// Whether an order takes this node's store or place, once it is applied.
    pub(super) fn may_go(&self, node: NodeId) -> bool {
        self.going.0 == self.log.cluster().roster_version && self.going.1.contains(&node)
    }

    /// A node under an identifier that is free.
    fn newcomer(&mut self, cluster: &ClusterRecord) -> Option<NodeEntry> {
        let free: Vec<NodeId> =
            (1..=IDENTIFIERS).filter_map(NodeId::new).filter(|id| cluster.node(*id).is_none()).collect();
        let id = *self.dice.pick(&free)?;
        Some(self.people.entry(id, cluster.store_number(id)))
    }

    /// A node is replaced by order: its old store and keys are worth nothing from then on.
    pub(super) fn replace_site(&mut self, node: NodeId) {
        let Some(place) = self.reached.get(&node).copied() else { return };
        let Some(site) = self.sites.get(&place) else { return };
        let store_number = site.store_number + 1;
        let lost = self.reached_sites().filter(|(_, site)| site.is_lost).count();
        if lost > self.reached.len().saturating_sub(usize::from(self.plan.threshold)) {
            return;
        }
        let (entry, store) = (self.people.entry(node, store_number), self.store_id(node, store_number));
        self.counters.injected("site replaced by order", 1);
        self.expect_to_go(node);
        let Some(order) = self.new_order(OrderCommand::ReplaceStore { node: entry, store }) else { return };
        let consent = Consent { order: order.body.digest() };
        let sites = self.reached_sites().filter(|(_, site)| !site.is_lost);
        for consent in Vec::from_iter(sites.map(|(_, site)| site.identity.sign(consent.clone()))) {
            self.begin_errand(None, Command::ReplacementConsented(consent));
        }
        self.begin_errand(None, Command::Order(order));
    }

    /// A node whose replacement or coming is in the log is set up on its new store; one that was removed is nobody's
    /// any more.
    pub(super) fn follow_roster(&mut self) {
        let cluster = Arc::clone(self.log.cluster());
        let gone: Vec<NodeId> = self.reached.keys().copied().filter(|node| cluster.node(*node).is_none()).collect();
        for node in gone {
            self.leave(node);
        }
        for entry in &cluster.nodes {
            let place = Place { node: entry.id, copy: 0 };
            let is_there = self.reached.contains_key(&entry.id);
            if is_there && self.sites.get(&place).is_some_and(|site| site.identity.public_key() == entry.identity) {
                continue;
            }
            if !self.is_absent(entry.id) {
                self.set_up(place, &cluster);
            }
        }
    }

    /// Whether a site was absent from a recovery, and has not been replaced since.
    pub(super) fn is_absent(&self, node: NodeId) -> bool {
        self.log.cluster().node(node).is_some_and(|entry| self.recovering.unowned.contains(&entry.identity))
    }

    fn set_up(&mut self, place: Place, cluster: &Arc<ClusterRecord>) {
        self.outdated.remove(&place.node);
        self.end_copy(place.node);
        self.crash(place);
        if !self.plan.corrupt.contains_key(&place.node) {
            self.suspects.remove(&place.node);
        }
        let store_number = self.recovering.first_store() + cluster.store_number(place.node);
        let mut fresh = self.new_site(place.node, store_number, Some(Arc::clone(cluster)));
        if let Some(mut volume) = self.sites.get_mut(&place).and_then(|site| site.volume.take()) {
            // The lost store's journal still counts, but no longer follows its points.
            volume.points.clear();
            volume.begin(0, self.unix());
            fresh.volume = Some(volume);
        }
        let before = self.sites.get(&place).map(|site| site.generation);
        if before.is_none() {
            self.after(SET_UP_MILLIS, move |world| world.replicate(place));
        }
        self.sites.insert(place, Site { generation: before.map_or(0, |generation| generation + 1), ..fresh });
        self.gone.remove(&place.node);
        self.reached.insert(place.node, place);
        self.after(SET_UP_MILLIS, move |world| world.start_site(place));
    }

    /// It runs on for a while, and the adversary can still reach it.
    fn leave(&mut self, node: NodeId) {
        self.end_copy(node);
        self.reached.remove(&node);
        self.gone.insert(node);
        let after = self.dice.within(GONE_MILLIS);
        self.after(after, move |world| world.switch_off(node));
    }

    /// A node that was removed is switched off, unless it is back on a new store.
    pub(super) fn switch_off(&mut self, node: NodeId) {
        let place = Place { node, copy: 0 };
        if !self.gone.contains(&node) {
            return;
        }
        if let Some(site) = self.sites.get_mut(&place) {
            site.is_lost = true;
            site.image = None;
        }
        self.crash(place);
    }
}
