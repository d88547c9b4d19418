//! A node's in-memory state, and its recovery at startup.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::{CeremonyEffect, RsaGenerations};
use warifu_core::map_items::InTurn;
use warifu_core::signer::NoncePools;
use warifu_core::site::gate::Gate;
use warifu_core::site::holds::Holds;
use warifu_core::site::{
    ANSWER_MILLIS, Admission, AuditWrite, Ceremonies, Confirming, HoldRecord, JumpWatch, OwnStart,
    REFUSALS_AUDITED_PER_SECOND, RateBound, ShareIssuer,
};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{AuditEntry, AuditEvent, BootId, NodeId};
use warifu_testkit::Dice;

use super::apply::AppliedBatch;
use super::ceremony::SWEEP_REST;
use super::storage::Queued;
use crate::disk::{LocalOutcome, LocalWrite, StateWrite};
use crate::event::{Party, Place};
use crate::fact::Fact;
use crate::sealing::{Sealing, TrialKeys};
use crate::world::{Then, World};

pub(crate) struct Process {
    pub(crate) gate: Gate,
    pub(crate) holds: Holds,
    pub(crate) pools: Mutex<NoncePools>,
    pub(super) jumps: Mutex<JumpWatch>,
    pub(super) refusals: RateBound,
    pub(super) ceremonies: Ceremonies<Sealing, TrialKeys>,
    pub(super) generations: RsaGenerations<TrialKeys>,
    /// Writes that the next step of these waits for.
    pub(super) generation_writes: usize,
    /// What it makes one-time keys with.
    pub(super) one_time_keys: TrialKeys,
    pub(super) dice: Dice,
    /// Last index that it has heard of.
    pub(crate) known: u64,
    pub(super) is_applying: bool,
    pub(super) own_start: Option<OwnStart>,
    /// While peers are asked whether they remember more of the store than there is.
    pub(super) admission: Option<Admission>,
    /// Until it is confirmed, or stops with an alarm.
    pub(super) confirming: Option<Confirming>,
    /// Effects of a ceremony that wait for the one before them.
    pub(super) effects: VecDeque<CeremonyEffect>,
    /// Shares that were stored for the next command that is proposed.
    pub(super) stored: u64,
    pub(super) is_busy: bool,
    pub(super) local: VecDeque<Queued<LocalWrite, Then<LocalOutcome>>>,
    pub(super) state: VecDeque<Queued<StateWrite, AppliedBatch>>,
    pub(super) local_done_at: u64,
    pub(super) state_done_at: u64,
    pub(super) local_failed: bool,
    pub(super) state_failed: bool,
    pub(super) shred_at: Option<u64>,
    pub(super) is_destroying: bool,
    pub(super) sweep_at: u64,
    pub(super) checkpoint: (u64, u64),
    pub(super) witnessing: super::witness::Witnessing,
    /// A snapshot that others are asked about.
    pub(super) judging: Option<Box<super::snapshot::Judging>>,
    /// Who sent a forged one, and when.
    pub(super) forgers: BTreeMap<NodeId, u64>,
}

impl Process {
    /// Whether peers are still asked whether they remember more of the store than there is.
    pub(super) const fn is_admitting(&self) -> bool {
        self.admission.is_some()
    }

    /// Takes snapshots from every node again, and drops the one that it is verifying.
    pub(crate) fn pardon_forgers(&mut self) {
        self.forgers.clear();
        self.judging = None;
    }

    pub(super) const fn share_giver(&self, node: NodeId) -> ShareIssuer<'_, InTurn> {
        let Self { gate, holds, pools, refusals, .. } = self;
        ShareIssuer { node, gate, holds, pools, refusals, mapper: InTurn }
    }

    /// Whether a store has failed: nothing is written until the next start.
    pub(crate) const fn has_failed(&self) -> bool {
        self.local_failed || self.state_failed
    }

    /// The entry of its start, while it asks others for their roots there.
    #[cfg(test)]
    pub(crate) fn gathers_at(&self) -> Option<u64> {
        self.own_start.as_ref().filter(|_| self.confirming.is_some()).map(|start| start.index)
    }

    /// Nobody confirms it any more.
    #[cfg(test)]
    pub(crate) fn keep_unconfirmed(&mut self, boot: BootId) {
        self.gate.unconfirm(boot);
        self.confirming = None;
    }

    /// How far its confirmation is, in words.
    pub(crate) fn confirmation(&self) -> String {
        match (&self.admission, &self.confirming) {
            (Some(admission), _) => format!("asks {:?} what they remember", admission.silent()),
            (None, Some(_)) => format!("is to be confirmed for {:?}", self.own_start),
            (None, None) => "is done with it".to_owned(),
        }
    }

    /// Writes that were not told to be done.
    pub(super) fn writes_under_way(self) -> (VecDeque<LocalWrite>, VecDeque<StateWrite>) {
        let local = self.local.into_iter().filter_map(|queued| queued.is_sound().then_some(queued.write)).collect();
        let state = self.state.into_iter().filter_map(|queued| queued.is_sound().then_some(queued.write)).collect();
        (local, state)
    }
}

impl World {
    pub(crate) fn start_site(&mut self, place: Place) {
        let (rank, boot_now) = (u64::from(place.node.get()) - 1, self.boot_clock());
        let jumps = JumpWatch::new(self.clocks_of(place), self.log.cluster().policy.clock_skew_millis_max, None);
        let Some(site) = self.sites.get_mut(&place) else { return };
        if site.process.is_some() || site.is_lost {
            return;
        }
        let sealing = self.people.sealing_for(self.people.entry(place.node, site.store_number).sealing_key.as_slice());
        site.generation += 1;
        let generation = site.generation;
        let boot = BootId::new(site.dice.bytes());
        let one_time_keys = self.people.one_time_keys(place, generation);
        let left = site.disk.open(boot);
        let held: Vec<HoldRecord> =
            site.disk.local.holds.values().filter(|record| record.ended.is_none()).cloned().collect();
        let mut dice = Dice(rand_chacha::ChaCha20Rng::from_seed(site.dice.bytes()));
        let gate = Gate::new(boot);
        site.process = Some(Process {
            confirming: Some(Confirming::new(place.node, &gate)),
            gate,
            holds: Holds::new(held, rank, boot_now),
            pools: Mutex::new(NoncePools::new(&mut dice.0)),
            jumps: Mutex::new(jumps),
            refusals: RateBound::new(REFUSALS_AUDITED_PER_SECOND),
            ceremonies: Ceremonies::new(site.identity.clone(), boot, sealing, one_time_keys.clone(), SWEEP_REST),
            generations: RsaGenerations::new(
                site.identity.clone(),
                self.people.genesis.clone().into(),
                one_time_keys.at_full_length(),
            ),
            generation_writes: 0,
            one_time_keys,
            known: site.disk.log_through.max(site.disk.state.applied),
            dice,
            is_applying: false,
            own_start: None,
            admission: None,
            effects: VecDeque::new(),
            stored: 0,
            is_busy: false,
            local: VecDeque::new(),
            state: VecDeque::new(),
            local_done_at: 0,
            state_done_at: 0,
            local_failed: false,
            state_failed: false,
            shred_at: None,
            is_destroying: false,
            sweep_at: 0,
            checkpoint: (self.now, 0),
            witnessing: super::witness::Witnessing::default(),
            judging: None,
            forgers: BTreeMap::new(),
        });
        let store = site.disk.local.starts.store;
        let incarnation = site.disk.local.starts.incarnation;
        for outcome in left {
            self.tell_stored(place, &outcome);
        }
        self.tell(Fact::Started { site: place.node, copy: place.copy, store, boot });
        let event = AuditEvent::Started { store, incarnation, boot, version: "simulated".to_owned() };
        let entry = AuditWrite::plain(AuditEntry::new(self.clock_of(place), event));
        self.write_local(place, LocalWrite::Audit(vec![entry]));
        self.judge_self(place);
        self.after(1, move |world| world.site_tick(place, generation));
        self.ask_what_is_remembered(place);
    }

    /// Before it joins, a node asks the others what they remember of it.
    fn ask_what_is_remembered(&mut self, place: Place) {
        let Some(cluster) = self.cluster_of(place).cloned() else { return };
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut() else { return };
        let call = CeremonyCall::Starting { boot: process.gate.boot(), earlier: site.disk.local.starts.earlier() };
        let others = process.admission.insert(Admission::new(place.node, &cluster)).silent().clone();
        for node in others {
            let then = move |world: &mut Self, reply| world.remembered_answered(place, node, reply);
            self.ask_peer(place, node, call.clone(), ANSWER_MILLIS, then);
        }
    }

    fn remembered_answered(&mut self, place: Place, node: NodeId, reply: Option<CeremonyReply>) {
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(admission) = site.process.as_mut().and_then(|process| process.admission.as_mut()) else { return };
        let starts = &site.disk.local.starts;
        admission.hear(node, reply.as_ref(), starts.store, &starts.boots);
        if !admission.silent().is_empty() {
            return;
        }
        let admission = site.process.as_mut().and_then(|process| process.admission.take());
        if admission.is_some_and(|admission| admission.verdict().is_ok()) {
            return self.apply_next(place);
        }
        site.process = None;
        site.generation += 1;
        site.is_lost = true;
        self.tell(Fact::TurnedAway { site: place.node });
    }

    /// Whether the node still belongs to the cluster, as far as its own state says.
    pub(super) fn judge_self(&self, place: Place) {
        if let Some(process) = self.process(place)
            && !self.is_of_roster(Party::Site(place), place)
        {
            process.gate.retire("it was replaced or removed by order".to_owned());
        }
    }
}
