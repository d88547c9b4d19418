//! Random faults, their end, and the test for complete recovery.

use std::collections::BTreeSet;

use warifu_core::registry::{CredentialRecord, KeyReads as _, Registry as _, RsaRefreshReads as _, StoreNumbers};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Epoch, NodeId, StopId, StopKind, StopObject};

use super::event::{Fault, Party, Place};
use super::fact::Fact;
use super::knowledge::{is_over_for_good, state_of};
use super::people::desk;
use super::plan::Faults;
use super::site::{Process, Site};
use super::workload::Acknowledged;
use super::world::World;

const CUT_MILLIS: (u64, u64) = (300, 8_000);
const FULL_MILLIS: (u64, u64) = (500, 6_000);
/// How long a copy of a node runs.
const COPY_MILLIS: (u64, u64) = (2_000, 12_000);
/// A node that is set back may be cut off for so long that it hears from nobody before it joins: its restart and all
/// questions.
const UNHEARD_MILLIS: u64 = 9_000;
/// From taking an image of a disk to putting it back.
const IMAGE_MILLIS: (u64, u64) = (200, 15_000);

impl World {
    /// The faults that are on, each with about how often it comes.
    fn recurring(&self) -> impl Iterator<Item = (u64, Fault)> + use<> {
        let faults = &self.faults;
        let all = [
            (faults.cut_every, Fault::Cut),
            (faults.crash_every, Fault::Crash),
            (faults.full_every, Fault::Full),
            (faults.restore_every, Fault::Restore),
            (faults.clone_every, Fault::Clone),
            (faults.jump_every, Fault::Jump),
            (faults.coordinator_crash_every, Fault::CoordinatorCrash),
            (faults.election_every, Fault::Election),
            (faults.attack_every, Fault::Attack),
            (faults.replace_every, Fault::Replace),
            (faults.rot_every, Fault::Rot),
            (faults.roster_every, Fault::Roster),
        ];
        all.into_iter().filter(|(every, _)| *every > 0)
    }

    pub(super) fn schedule_faults(&mut self) {
        for (every, fault) in self.recurring() {
            let after = self.dice.below(2 * every);
            self.after(after, move |world| world.fault(fault));
        }
        if self.plan.has_outages() {
            self.after(1, Self::outage_tick);
        }
    }

    fn fault(&mut self, fault: Fault) {
        let Some((every, _)) = self.recurring().find(|(_, on)| *on == fault) else { return };
        let after = 1 + self.dice.below(2 * every);
        self.after(after, move |world| world.fault(fault));
        self.strike(fault);
    }

    pub(super) fn strike(&mut self, fault: Fault) {
        // An adversary that is on asks all the time.
        if fault != Fault::Attack {
            self.timeline.mark(fault.name(), self.now);
        }
        match fault {
            Fault::Cut => self.cut(),
            Fault::Crash => {
                if let Some(place) = self.pick_site() {
                    self.crash(place);
                }
            }
            Fault::Full => self.fill_disk(),
            Fault::Restore => self.restore(),
            Fault::Clone => self.copy_site(),
            Fault::Jump => self.jump(),
            Fault::CoordinatorCrash => {
                let number = self.dice.below(self.coordinators.len() as u64) as usize;
                self.crash_coordinator(number);
            }
            Fault::Election => {
                self.counters.injected("leader changed", 1);
                self.depose();
            }
            Fault::Attack => self.attack(),
            Fault::Replace => {
                if let Some(place) = self.pick_site().filter(|place| self.can_spare(place.node)) {
                    self.replace_site(place.node);
                }
            }
            Fault::Rot => self.lose_share(),
            Fault::Roster => self.change_roster(),
        }
    }

    fn pick_site(&mut self) -> Option<Place> {
        let places = self.places();
        self.dice.pick(&places).copied()
    }

    fn cut(&mut self) {
        let mut parties: Vec<Party> = self.reached.values().map(|place| Party::Site(*place)).collect();
        parties.extend((0..self.coordinators.len()).map(Party::Coordinator));
        let until = self.now + self.dice.within(CUT_MILLIS);
        let (from, to) = (self.dice.pick(&parties).copied(), self.dice.pick(&parties).copied());
        let (Some(from), Some(to)) = (from, to) else { return };
        if from == to {
            // A whole node is cut off, both ways.
            self.cut_off(from, &parties, until);
            self.counters.injected("site cut off", 1);
        } else {
            self.cuts.insert((from, to), until);
            self.counters.injected("one-way cut", 1);
        }
    }

    fn fill_disk(&mut self) {
        let until = self.now + self.dice.within(FULL_MILLIS);
        if let Some(site) = self.pick_site().and_then(|place| self.sites.get_mut(&place)) {
            site.full_until = until;
            self.counters.injected("disk full", 1);
        }
    }

    fn jump(&mut self) {
        let most = 2 * self.faults.skew_max.max(3_000);
        let skew = self.dice.below(2 * most + 1) as i64 - most as i64;
        let Some(place) = self.pick_site() else { return };
        let Some(site) = self.sites.get_mut(&place) else { return };
        let by = site.skew.abs_diff(skew);
        site.skew = skew;
        if by > warifu_core::signer::CLOCK_JUMP_MILLIS
            && let Some(process) = &site.process
        {
            process.pools.lock().drop_all();
        }
        self.counters.injected("clock jumped", 1);
    }

    /// Takes an image of a disk, or puts one back. No more nodes at once are set back than may lie.
    fn restore(&mut self) {
        let Some(place) = self.sites.iter().find(|(_, site)| site.image.is_some()).map(|(place, _)| *place) else {
            if let Some(place) = self.pick_site()
                && let Some(site) = self.sites.get_mut(&place).filter(|site| !site.is_lost && site.mischief.is_none())
            {
                site.image = Some(site.disk.clone());
                let after = self.dice.within(IMAGE_MILLIS);
                self.after(after, |world| world.fault(Fault::Restore));
            }
            return;
        };
        if !self.may_be_set_back(place.node) || !self.can_spare(place.node) {
            if let Some(site) = self.sites.get_mut(&place) {
                site.image = None;
            }
            return;
        }
        self.crash(place);
        let remembered = self.truth().node(place.node).ok().flatten();
        let Some(site) = self.sites.get_mut(&place) else { return };
        if site.process.is_some() {
            return;
        }
        let Some(image) = site.image.take() else { return };
        if image.local.starts.store != site.disk.local.starts.store {
            return;
        }
        site.disk = image;
        let is_less = remembered.is_some_and(|record| site.disk.is_less_than(&record));
        self.suspects.insert(place.node);
        self.counters.injected("old disk put back", 1);
        self.tell(Fact::Disk { site: place.node, copy: place.copy, what: "an old image was put back", is_less });
        if self.dice.permille(500) {
            // Nobody tells it what they remember: then the log must.
            let others: Vec<Party> =
                self.reached.values().filter(|other| **other != place).map(|other| Party::Site(*other)).collect();
            self.cut_off(Party::Site(place), &others, self.now + UNHEARD_MILLIS);
        }
    }

    /// Whether no more nodes are set back or copied at once than may lie, with this one.
    fn may_be_set_back(&self, node: NodeId) -> bool {
        let set_back = self.suspects.iter().filter(|node| !self.plan.corrupt.contains_key(node)).count();
        set_back < usize::from(self.plan.liars.max(1)) || self.suspects.contains(&node)
    }

    /// Whether t other nodes are left that hold their shares of every key, in the log and on their disks, and a
    /// majority of the voters, none of them set back, copied or about to go themselves: more is not survived, and need
    /// not be, also before there is a key: nodes that all start anew need t to be let in. A disk may have a share of an
    /// attempt at key generation that came to nothing.
    pub(super) fn can_spare(&self, node: NodeId) -> bool {
        let stores = StoreNumbers::of(self.log.cluster());
        let is_sound = |node: NodeId| self.plan.corrupt.contains_key(&node) || !self.suspects.contains(&node);
        let is_whole = |(other, site): &(NodeId, &Site)| {
            *other != node
                && is_sound(*other)
                && !self.may_go(*other)
                && !site.is_lost
                && !self.generating.deceived.contains(other)
        };
        let others: Vec<_> = self.reached_sites().filter(is_whole).collect();
        let threshold = usize::from(self.plan.threshold);
        let refresh = self.truth().rsa_refresh().ok().flatten();
        let is_sparing = |(id, record): &(CredentialId, CredentialRecord)| {
            // A corrupt node may have confirmed new shares that it has not stored.
            let is_refreshed = refresh.as_ref().is_some_and(|open| open.keys.iter().any(|(key, _)| key == id));
            let has_share = |(node, site): &&(NodeId, &Site)| {
                !(is_refreshed && self.plan.corrupt.contains_key(node))
                    && stores.holds(&record.share_nodes, *node)
                    && site.disk.local.shares.contains_key(&(*id, record.epoch))
            };
            !record.needs_shares() || others.iter().filter(has_share).count() >= threshold
        };
        let voters = self.voters();
        let left = others.iter().filter(|(node, _)| voters.contains(node)).count();
        others.len() >= threshold && left * 2 > voters.len() && self.keys.iter().all(is_sparing)
    }

    /// Starts a second process on a copy of a node's disk, with the same keys, beside the first. Which of them messages
    /// reach is by chance.
    fn copy_site(&mut self) {
        let Some(place) = self.pick_site().filter(|place| place.copy == 0) else { return };
        let copy = Place { copy: 1, ..place };
        if self.sites.contains_key(&copy) || !self.may_be_set_back(place.node) || !self.can_spare(place.node) {
            return;
        }
        let Some(site) = self.sites.get(&place).filter(|site| !site.is_lost && site.mischief.is_none()) else { return };
        let twin = Site {
            disk: site.disk.clone(),
            volume: site.volume.clone(),
            mount: site.mount,
            skew: site.skew,
            lag: site.lag,
            mischief: None,
            dice: self.tree.rng("copy", u64::from(place.node.get()) << 40 | self.now),
            ..self.new_site(place.node, site.store_number, site.roster.clone())
        };
        let is_less =
            self.truth().node(place.node).ok().flatten().is_some_and(|record| twin.disk.is_less_than(&record));
        self.suspects.insert(place.node);
        self.sites.insert(copy, twin);
        self.tell(Fact::Disk { site: copy.node, copy: copy.copy, what: "a copy was made", is_less });
        if self.dice.permille(700) {
            self.reached.insert(place.node, copy);
        }
        self.after(1, move |world| world.start_site(copy));
        self.after(1, move |world| world.replicate(copy));
        let after = self.dice.within(COPY_MILLIS);
        self.after(after, move |world| world.end_copy(place.node));
        self.counters.injected("site copied", 1);
    }

    /// The copy of a node is switched off; messages reach the node itself again.
    pub(super) fn end_copy(&mut self, node: NodeId) {
        let copy = Place { node, copy: 1 };
        self.crash(copy);
        if self.sites.remove(&copy).is_some() {
            self.reached.insert(node, Place { node, copy: 0 });
        }
    }

    /// A share is gone from a disk, of a key that every node holds.
    fn lose_share(&mut self) {
        let Some(place) = self.pick_site() else { return };
        let (stores, ids) = (StoreNumbers::of(self.log.cluster()), self.reached.len());
        if !self.can_spare(place.node) {
            return;
        }
        let truth = self.truth();
        let Some(site) = self.sites.get(&place).filter(|site| !site.is_lost) else { return };
        let is_held_by_all = |credential, epoch| {
            let Ok(Some(record)) = truth.key_record(credential) else { return false };
            let is_only_epoch = record.epoch == epoch && record.previous.is_none();
            is_only_epoch && record.needs_shares() && stores.share_nodes(&record.share_nodes).len() == ids
        };
        // One that is gone elsewhere is held until its node has seen that it is.
        let is_on_all_disks = |key: &(CredentialId, Epoch)| {
            self.reached_sites().all(|(_, site)| site.disk.local.shares.contains_key(key))
        };
        let mut keys = site.disk.local.shares.keys().copied();
        let Some(key) = keys.find(|key| is_held_by_all(key.0, key.1) && is_on_all_disks(key)) else { return };
        if let Some(site) = self.sites.get_mut(&place) {
            site.disk.local.shares.remove(&key);
            self.counters.injected("share lost from a disk", 1);
        }
    }

    /// From here on nothing goes wrong any more, and everybody is honest.
    pub(super) fn end_faults(&mut self) {
        self.tell(Fact::FaultsOff);
        self.faults = Faults::none();
        self.is_quiet = true;
        self.cuts.clear();
        self.gone.clone().into_iter().for_each(|node| self.switch_off(node));
        let copies: Vec<NodeId> = self.sites.keys().filter(|place| place.copy > 0).map(|place| place.node).collect();
        copies.into_iter().for_each(|node| self.end_copy(node));
        for site in self.sites.values_mut() {
            site.skew = 0;
            site.full_until = 0;
            site.lag = 0;
            site.mischief = None;
            site.image = None;
            // A new store may wait by design until a forger's pause ends, which is later than the end of the run.
            if let Some(process) = &mut site.process {
                process.pardon_forgers();
            }
        }
    }

    /// An operator looks after the nodes: a process that is stuck is started again, and a node that was turned away is
    /// replaced. An alarm may be another node's lie: while faults are on its node is replaced only if the others can
    /// spare it, and once nobody lies any more it is started again first, and replaced if it raises one again.
    fn look_after(&mut self) {
        for place in self.places() {
            let is_quiet = self.is_quiet;
            let Some(site) = self.sites.get_mut(&place) else { continue };
            let is_alarmed = site.process.as_ref().is_some_and(|process| process.gate.alarm().is_some());
            if is_alarmed && is_quiet && !std::mem::replace(&mut site.is_tried_again, true) {
                self.crash(place);
            } else if site.is_lost || is_alarmed {
                let is_lost = site.is_lost;
                let is_member = site.is_in(self.log.cluster(), place.node) || self.is_absent(place.node);
                if is_member && !self.is_roster_awaited() && (is_lost || is_quiet || self.can_spare(place.node)) {
                    self.replace_site(place.node);
                }
            } else if site.process.as_ref().is_some_and(Process::has_failed) {
                self.crash(place);
            }
        }
    }

    /// Called now and then.
    pub(super) fn tend(&mut self) {
        if self.recovering.is_left_behind {
            return;
        }
        self.follow_roster();
        self.upgrade_a_site();
        if self.is_quiet || self.dice.permille(300) {
            self.look_after();
        }
    }

    /// Whether the cluster is set up as far as the plan wants before anything goes wrong.
    pub(super) fn is_warm(&self) -> bool {
        let is_equipped = self.workload.lists_wanted.is_empty()
            && self.truth().terminal(desk(self.workload.desk)).is_ok_and(|desk| desk.is_some());
        let is_confirmed = |place: &Place| self.process(*place).is_some_and(|process| process.gate.is_open());
        let has_session = || {
            self.workload.holders.iter().all(|holder| holder.session.as_ref().is_some_and(|session| session.is_open))
        };
        is_equipped && self.reached.values().all(is_confirmed) && (!self.plan.warms_up || has_session())
    }

    /// Whether everything is as it should be some time after the last fault.
    pub(super) fn is_well(&self) -> bool {
        self.why_not_well().is_empty()
    }

    /// What is not well yet; empty when everything is.
    pub(super) fn why_not_well(&self) -> String {
        if let Some(lack) = self.upgrade_lacks() {
            return lack.to_owned();
        }
        let last = self.log.last();
        for (node, site) in self.reached_sites() {
            let Some(process) = &site.process else { return format!("node {node} is not running") };
            if !process.gate.is_open() {
                return format!(
                    "node {node} may not sign: {:?}; it {}",
                    process.gate.reasons(),
                    process.confirmation()
                );
            }
            if site.disk.state.applied + 3 < last {
                return format!("node {node} has applied {} of {last} entries", site.disk.state.applied);
            }
        }
        let truth = self.truth();
        let credentials = truth.key_records(None, usize::MAX).unwrap_or_default();
        let stores = StoreNumbers::of(self.log.cluster());
        for (id, record) in &credentials {
            if record.needs_shares() && stores.share_nodes(&record.share_nodes).len() < self.reached.len() {
                return format!("credential {id} is held by {:?} only", stores.share_nodes(&record.share_nodes));
            }
            if record.previous.is_some() {
                return format!("credential {id} has two epochs");
            }
            let is_removed = |site: &NodeId| !self.reached.contains_key(site);
            if record.needs_shares() && record.epoch_made.given.iter().any(is_removed) {
                return format!("credential {id} has shares at a node that was removed: {:?}", record.epoch_made.given);
            }
        }
        for acknowledged in &self.workload.acknowledged {
            let is_there = match acknowledged {
                // The record of an order goes once it is past its end.
                Acknowledged::Order(order) => self.known.orders.contains(order),
                Acknowledged::Session(session) => truth.session(*session).is_ok_and(|record| record.is_some()),
                Acknowledged::SessionEnd(session) => {
                    is_over_for_good(truth, StopObject::Session(*session), StopKind::CloseSession)
                }
                Acknowledged::Stop(stop, object, kind) => {
                    self.known.settled.contains(stop) || is_over_for_good(truth, *object, *kind)
                }
            };
            if !is_there {
                return format!("a client was told of {acknowledged:?}, and the log does not have it");
            }
        }
        for (number, holder) in self.workload.holders.iter().enumerate() {
            let state = state_of(truth, holder.credential);
            if state != Some(CredentialState::Active) || !holder.has_signed {
                return format!("holder {number} has not signed since; credential {} is {state:?}", holder.credential);
            }
        }
        if !self.open_holds().is_empty() {
            return format!("stops are held that the log does not have: {:?}", self.open_holds());
        }
        String::new()
    }

    /// Stops that nodes hold and the log does not have.
    pub(super) fn open_holds(&self) -> Vec<StopId> {
        let processes = self.reached_sites().filter_map(|(_, site)| site.process.as_ref());
        let open: BTreeSet<StopId> = processes.flat_map(|process| process.holds.open()).map(|(stop, _)| stop).collect();
        open.into_iter().collect()
    }
}
