//! One simulated node: its disk, its process with the cores that the daemon drives, and its identity.

mod apply;
mod backup;
mod ceremony;
mod confirm;
mod destroy;
mod fence;
mod generation;
mod health;
mod import;
mod process;
mod sign;
mod snapshot;
mod stop;
mod storage;
mod witness;

pub(crate) use fence::Mount;
pub(crate) use process::Process;

use std::sync::Arc;

use warifu_core::identity::NodeIdentity;
use warifu_core::registry::ClusterRecord;
use warifu_core::signer::MonotonicMillis;
use warifu_core::site::{DurableFile, Reading};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, OrderCall, OrderReply, Read, SignCall};
use warifu_protocol::{Command, NodeId, StoreId, UnixMillis};
use warifu_testkit::{Dice, founded_store};

use super::disk::{Disk, Survive};
use super::event::{Party, Place, Reply, ReplyTo, Request};
use super::fact::Fact;
use super::outages::Stall;
use super::plan::Misbehaviour;
use super::volume::Volume;
use super::world::World;

/// A node's clockwork: as often as the daemon looks at ceremonies and holds.
const TICK_MILLIS: u64 = 250;
/// Time for a proposal, as the daemon's.
const PROPOSE_DEADLINE: u64 = 8_000;
/// Somebody starts a process again that died, after a while.
const RESTART_MILLIS: (u64, u64) = (200, 6_000);

pub(crate) struct Site {
    pub(crate) identity: NodeIdentity,
    /// Which of its stores this is, from 0.
    pub(crate) store_number: u32,
    pub(crate) disk: Disk,
    /// Only runs that recover or have outages have journals and backups.
    pub(crate) volume: Option<Volume>,
    pub(crate) mount: Mount,
    pub(crate) process: Option<Process>,
    /// Raised by each start and end of the process.
    pub(crate) generation: u64,
    /// By how much its wall clock is off.
    pub(crate) skew: i64,
    /// How late it hears of entries.
    pub(crate) lag: u64,
    /// What it does differently.
    pub(crate) mischief: Option<Misbehaviour>,
    /// Its change to the audit log that it shows, which outlasts the faults.
    pub(crate) tampering: Option<witness::Tampering>,
    /// Its disk takes no writes until then.
    pub(crate) full_until: u64,
    pub(crate) stall: Option<Stall>,
    /// An image of its disk, to be put back.
    pub(crate) image: Option<Disk>,
    /// It was turned away, or stopped for good: only an order brings the node back.
    pub(crate) is_lost: bool,
    /// It was started again for an alarm whose cause is gone.
    pub(crate) is_tried_again: bool,
    /// The cluster as its administrator told it, for a node on a new store.
    pub(crate) roster: Option<Arc<ClusterRecord>>,
    pub(crate) dice: Dice,
}

impl Site {
    /// Whether a roster has it under this number, with its keys.
    pub(crate) fn is_in(&self, cluster: &ClusterRecord, node: NodeId) -> bool {
        cluster.node(node).is_some_and(|entry| entry.identity == self.identity.public_key())
    }

    /// The stall of this file, if it has one.
    pub(crate) fn stall_of(&mut self, file: DurableFile) -> Option<&mut Stall> {
        self.stall.as_mut().filter(|stall| stall.file == file)
    }
}

impl World {
    /// Sets every node up with an empty disk.
    pub(super) fn place_sites(&mut self) {
        let ids: Vec<NodeId> = self.people.genesis.body().nodes.iter().map(|node| node.id).collect();
        for node in ids {
            let place = Place { node, copy: 0 };
            let site = self.new_site(node, 0, None);
            self.sites.insert(place, site);
            self.reached.insert(node, place);
        }
    }

    pub(super) fn new_site(&self, node: NodeId, store_number: u32, roster: Option<Arc<ClusterRecord>>) -> Site {
        let mut dice = self.tree.rng("site", u64::from(node.get()) << 32 | u64::from(store_number));
        let store = self.store_id(node, store_number);
        let most = self.faults.skew_max;
        let skew = dice.below(2 * most + 1) as i64 - most as i64;
        let lag = dice.below(self.plan.faults.log_lag_max.max(1));
        Site {
            identity: self.people.identity(node, store_number),
            store_number,
            disk: Disk::new(node, self.people.cluster(), store, founded_store(&self.people.genesis)),
            volume: (self.plan.recoveries > 0 || self.plan.has_outages()).then(|| Volume::new(self.unix())),
            mount: Mount::Whole,
            process: None,
            generation: 0,
            skew,
            lag,
            mischief: self.plan.corrupt.get(&node).copied().filter(|_| !self.is_quiet),
            tampering: None,
            full_until: 0,
            stall: None,
            image: None,
            is_lost: false,
            is_tried_again: false,
            roster,
            dice,
        }
    }

    /// The id that a node's `store_number`th store has.
    pub(super) fn store_id(&self, node: NodeId, store_number: u32) -> StoreId {
        StoreId::new(self.tree.rng("store", u64::from(node.get()) << 32 | u64::from(store_number)).bytes())
    }

    pub(super) fn process(&self, place: Place) -> Option<&Process> {
        self.sites.get(&place)?.process.as_ref()
    }

    pub(super) fn process_mut(&mut self, place: Place) -> Option<&mut Process> {
        self.sites.get_mut(&place)?.process.as_mut()
    }

    /// Where messages to the nodes of the roster arrive.
    pub(super) fn places(&self) -> Vec<Place> {
        self.reached.values().copied().collect()
    }

    /// The nodes at these places.
    pub(super) fn reached_sites(&self) -> impl Iterator<Item = (NodeId, &Site)> {
        self.reached.iter().filter_map(|(node, place)| Some((*node, self.sites.get(place)?)))
    }

    /// The time that a node goes by: its earlier clock while it doubts a jump.
    pub(super) fn clock_of(&self, place: Place) -> UnixMillis {
        let now = self.clocks_of(place);
        self.process(place).map_or(now.wall, |process| process.jumps.lock().look(now))
    }

    fn clocks_of(&self, place: Place) -> Reading {
        let skew = self.sites.get(&place).map_or(0, |site| site.skew);
        Reading { wall: UnixMillis(self.unix().0.saturating_add_signed(skew)), boot: self.boot_clock() }
    }

    pub(super) fn doubts_clock(&self, place: Place) -> bool {
        self.clock_of(place);
        self.process(place).is_some_and(|process| process.jumps.lock().doubt().is_some())
    }

    /// The clock of a node that only goes on.
    pub(super) const fn boot_clock(&self) -> MonotonicMillis {
        // A machine is up for a while before its node is.
        MonotonicMillis(self.now + 1_000_000)
    }

    pub(super) fn is_running(&self, place: Place) -> bool {
        self.process(place).is_some_and(|process| !process.is_admitting())
    }

    /// The cluster as a node knows it.
    pub(super) fn cluster_of(&self, place: Place) -> Option<&Arc<ClusterRecord>> {
        let site = self.sites.get(&place)?;
        let applied = &site.disk.state.cluster;
        Some(site.roster.as_ref().filter(|roster| roster.revision() > applied.revision()).unwrap_or(applied))
    }

    /// Whether whoever asks or waits has `place` in its roster, with these keys: the transport takes nobody else.
    pub(super) fn is_of_roster(&self, asker: Party, place: Place) -> bool {
        let cluster = match asker {
            Party::Site(asker) => self.cluster_of(asker),
            Party::Coordinator(_) => Some(self.log.cluster()),
        };
        cluster.zip(self.sites.get(&place)).is_some_and(|(cluster, site)| site.is_in(cluster, place.node))
    }

    /// Whether consensus counts this process as the node's.
    pub(super) fn is_member(&self, place: Place) -> bool {
        self.reached.get(&place.node) == Some(&place)
            && self.sites.get(&place).is_some_and(|site| site.is_in(self.log.cluster(), place.node))
    }

    pub(super) fn crash(&mut self, place: Place) {
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.take() else { return };
        site.generation += 1;
        let boot = process.gate.boot();
        let (local, state) = process.writes_under_way();
        let mut drawn = |under_way: usize| site.dice.below(under_way as u64 + 1) as usize;
        let survive = Survive { local: drawn(local.len()), state: drawn(state.len()) };
        // Something of one store is there, and something of the other is not.
        let is_apart =
            (survive.local > 0 && survive.state < state.len()) || (survive.state > 0 && survive.local < local.len());
        self.counters.injected("stores torn apart by a crash", u64::from(is_apart));
        site.disk.crash(local, state, survive);
        self.counters.injected("process killed", 1);
        self.tell(Fact::Crashed { site: place.node, boot });
        if self.log.leader == Some(place.node) && self.reached.get(&place.node) == Some(&place) {
            self.depose();
        }
        if place.copy == 0 {
            let after = self.dice.within(RESTART_MILLIS);
            self.after(after, move |world| world.start_site(place));
        }
    }

    /// The process may die at this effect. Says whether it did.
    pub(super) fn dies_here(&mut self, place: Place) -> bool {
        let Some(site) = self.sites.get_mut(&place) else { return false };
        let dies = site.process.is_some() && site.dice.permille(self.faults.crash_at_effect);
        if dies {
            self.crash(place);
        }
        dies
    }

    fn site_tick(&mut self, place: Place, generation: u64) {
        if self.sites.get(&place).is_none_or(|site| site.generation != generation || site.process.is_none()) {
            return;
        }
        let jitter = self.dice.below(20);
        self.after(TICK_MILLIS + jitter, move |world| world.site_tick(place, generation));
        if !self.is_running(place) {
            return;
        }
        let boot_now = self.boot_clock();
        if let Some(process) = self.process(place) {
            process.pools.lock().drop_expired(boot_now);
            process.gate.doubt_clock(self.doubts_clock(place).then(|| "this node doubts its clock".to_owned()));
        }
        self.confirm_step(place);
        self.look_at_snapshot(place);
        self.ceremony_step(place);
        self.generation_step(place);
        self.holds_tick(place);
        self.destroy_tick(place);
        self.offer_checkpoint(place);
        self.witness_tick(place);
        self.backup_tick(place);
        self.fence_tick(place);
    }

    pub(super) fn asked(&mut self, place: Place, from: ReplyTo, request: Request) {
        if !self.is_running(place) || self.dies_here(place) {
            return;
        }
        if let Party::Site(asker) = from.party
            && !self.is_of_roster(Party::Site(place), asker)
        {
            return;
        }
        match request {
            Request::Sign(coordinator, SignCall::Commitments { count }) => {
                self.give_commitments(place, from, &coordinator, count)
            }
            Request::Sign(coordinator, SignCall::SignBatch { items, refill }) => {
                self.sign_batch(place, from, coordinator, items, refill)
            }
            Request::Order(OrderCall::Propose(command)) => match self.refusal_of_key(place, &command) {
                Some(refusal) => self.reply(place, from, Reply::Order(refusal)),
                None => self
                    .propose_then(place, *command, move |world, reply| world.reply(place, from, Reply::Order(reply))),
            },
            Request::Order(OrderCall::Stop(stop)) => self.obey(place, from, *stop),
            Request::Order(OrderCall::Read(read)) => self.give_view(place, from, &read),
            Request::Order(OrderCall::Health) => self.give_health(place, from),
            Request::Order(OrderCall::ImportPacket(packet)) => self.take_packet(place, from, &packet),
            Request::Order(OrderCall::KeyPacket(packet)) => self.take_key_packet(place, from, &packet),
            // No simulated caller asks for anything else.
            Request::Order(_) | Request::Sign(..) => {}
            Request::Ceremony(call) => self.ceremony_called(place, from, call),
            Request::Forward(command) => self.take_command(place, command, Some(from)),
        }
    }

    /// Calls another node on `warifu-ceremony/1`.
    fn ask_peer(
        &mut self,
        place: Place,
        peer: NodeId,
        call: CeremonyCall,
        deadline: u64,
        then: impl FnOnce(&mut Self, Option<CeremonyReply>) + 'static,
    ) {
        self.call(Party::Site(place), peer, Request::Ceremony(call), deadline, |world, reply| match reply {
            Some(Reply::Ceremony(reply)) => then(world, Some(reply)),
            Some(_) | None => then(world, None),
        });
    }

    /// Brings a command into the log, where nothing depends on the answer.
    pub(super) fn propose(&mut self, place: Place, command: Command) {
        self.propose_then(place, command, |_, _| {});
    }

    fn propose_then(&mut self, place: Place, command: Command, then: impl FnOnce(&mut Self, OrderReply) + 'static) {
        let unknown = |reason: &str| OrderReply::Unknown { reason: reason.to_owned() };
        let Some(leader) = self.log.leader else { return then(self, unknown("no leader")) };
        let request = Request::Forward(command);
        self.call(Party::Site(place), leader, request, PROPOSE_DEADLINE, move |world, reply| match reply {
            Some(Reply::Order(reply)) => then(world, reply),
            Some(_) | None => then(world, unknown("no answer")),
        });
    }

    fn give_view(&mut self, place: Place, from: ReplyTo, read: &Read) {
        let Some(site) = self.sites.get(&place) else { return };
        let view = warifu_core::directory::view(&site.disk.state.registry, read).unwrap_or_default();
        self.reply(place, from, Reply::Order(OrderReply::View(view)));
    }
}
