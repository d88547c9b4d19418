//! A coordinator: the production core of signing and stops, driven as the coordinator's shell drives it.

mod orders;
mod signing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use warifu_coordinator_core::{Commitments, Fleet, GroupKey, MonotonicMillis, NodeNote, Signing, StopProgress};
use warifu_core::registry::CredentialRecord;
use warifu_protocol::health::clock_offset_millis;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{CredentialView, OrderCall, OrderReply, SignCall, SignReply};
use warifu_protocol::{Blob, Command, CredentialId, Epoch, Name, NodeId, OrderId, SignedRequest, StopCommand, StopId};
use warifu_testkit::{Dice, SeedTree};

use super::attack::{Hoard, hoard};
use super::cost::{self, Of};
use super::event::{Party, Reply, Request};
use super::fact::{AskedFor, Fact, asked_for};
use super::outages::Answers;
use super::people::coordinator_name;
use super::plan::FaultPlan;
use super::world::World;

/// Deadlines and pauses of the coordinator's shell.
const UPKEEP_CALL_DEADLINE: u64 = 1_000;
const UPKEEP_EVERY: u64 = 200;
const STATUS_EVERY: u64 = 1_000;
const STOP_PURSUE_PAUSE: u64 = 2_000;

pub(crate) struct Coordinator {
    pub(crate) name: Name,
    pub(crate) generation: u64,
    pub(crate) is_up: bool,
    /// It asks for what it should not, beside what clients ask it for.
    pub(crate) lies: bool,
    pub(crate) fleet: Fleet,
    pub(crate) answers: Answers,
    pub(crate) dice: Dice,
    /// A liar keeps commitments for itself.
    pub(crate) hoard: BTreeMap<NodeId, Hoard>,
    jobs: BTreeMap<u64, Pursuit>,
    views: BTreeMap<CredentialId, CachedView>,
    reading: BTreeMap<CredentialId, Reading>,
    stops: BTreeMap<StopId, StopErrand>,
    errands: BTreeMap<u64, (Command, u64)>,
    status_at: u64,
    pursued_at: u64,
}

/// What a client asked to be signed.
#[derive(Clone, Debug)]
pub(crate) enum Wish {
    Document(CredentialId, SignedRequest),
    Csr(CredentialId),
    NextCsr {
        credential: CredentialId,
        key: KeyHandle,
        /// The next key's record, with the version of the credential.
        seen: Box<CredentialRecord>,
    },
    /// The first signature of a dealt key.
    KeyTest {
        order: OrderId,
        credential: CredentialId,
        epoch: Epoch,
        /// What the log has of the key.
        state: Blob,
    },
}

struct Pursuit {
    wish: Wish,
    signing: Option<(Signing, Vec<u8>)>,
    views_left: u32,
    due_at: Option<u64>,
}

/// A stop on its way to the nodes.
struct StopErrand {
    stop: StopCommand,
    progress: StopProgress,
    /// Whether the client was told.
    is_acknowledged: bool,
    /// Sent again until then.
    until: u64,
}

#[derive(Clone)]
struct CachedView {
    view: CredentialView,
    key: Arc<GroupKey>,
    asked_at: u64,
}

#[derive(Default)]
struct Reading {
    waits: BTreeSet<NodeId>,
    answers: Vec<Option<CredentialView>>,
    jobs: Vec<u64>,
}

impl Wish {
    pub(crate) const fn credential(&self) -> CredentialId {
        match self {
            Self::Document(credential, _)
            | Self::Csr(credential)
            | Self::KeyTest { credential, .. }
            | Self::NextCsr { credential, .. } => *credential,
        }
    }

    /// The document that is wanted, if it is one.
    pub(crate) fn asked_for(&self) -> Option<AskedFor> {
        match self {
            Self::Document(_, signed) => Some(asked_for(&signed.request)),
            Self::Csr(_) | Self::KeyTest { .. } | Self::NextCsr { .. } => None,
        }
    }
}

impl Coordinator {
    pub(crate) fn new(number: usize, plan: &FaultPlan, tree: &SeedTree) -> Self {
        Self {
            name: coordinator_name(number),
            generation: 0,
            is_up: false,
            lies: plan.faults.attack_every > 0 && number + 1 == usize::from(plan.coordinators),
            fleet: Fleet::new([]),
            answers: Answers::default(),
            dice: tree.rng("coordinator", number as u64),
            hoard: BTreeMap::new(),
            jobs: BTreeMap::new(),
            views: BTreeMap::new(),
            reading: BTreeMap::new(),
            stops: BTreeMap::new(),
            errands: BTreeMap::new(),
            status_at: 0,
            pursued_at: 0,
        }
    }
}

impl World {
    pub(crate) const fn coordinator_clock(&self) -> MonotonicMillis {
        MonotonicMillis(self.now + 1_000)
    }

    /// A coordinator, if this process of it still runs.
    fn running_coordinator(&mut self, number: usize, generation: u64) -> Option<&mut Coordinator> {
        self.coordinators.get_mut(number).filter(|one| one.is_up && one.generation == generation)
    }

    pub(crate) fn start_coordinator(&mut self, number: usize) {
        let nodes = self.log.cluster().node_ids();
        let Some(coordinator) = self.coordinators.get_mut(number).filter(|one| !one.is_up) else { return };
        coordinator.generation += 1;
        coordinator.is_up = true;
        coordinator.fleet = Fleet::with_spare(nodes, usize::from(self.plan.spare));
        let generation = coordinator.generation;
        self.after(1, move |world| world.coordinator_tick(number, generation));
    }

    /// Its process dies: whoever waits for it hears nothing.
    pub(crate) fn crash_coordinator(&mut self, number: usize) {
        let Some(coordinator) = self.coordinators.get_mut(number).filter(|one| one.is_up) else { return };
        coordinator.is_up = false;
        let jobs = std::mem::take(&mut coordinator.jobs);
        let errands = std::mem::take(&mut coordinator.errands);
        coordinator.views.clear();
        coordinator.reading.clear();
        coordinator.stops.clear();
        self.counters.injected("coordinator killed", 1);
        for job in jobs.into_keys() {
            self.wish_over(job, None);
        }
        for errand in errands.into_keys() {
            self.errand_over(errand, None);
        }
        self.after(1_000, move |world| world.start_coordinator(number));
    }

    fn coordinator_tick(&mut self, number: usize, generation: u64) {
        let (clock, now, nodes) = (self.coordinator_clock(), self.now, self.log.cluster().node_ids());
        let Some(coordinator) = self.running_coordinator(number, generation) else { return };
        let asks_status = now >= coordinator.status_at + STATUS_EVERY;
        let pursues = now >= coordinator.pursued_at + STOP_PURSUE_PAUSE;
        coordinator.fleet.set_nodes(nodes.iter().copied());
        if asks_status {
            coordinator.status_at = now;
        }
        if pursues {
            coordinator.pursued_at = now;
        }
        self.after(UPKEEP_EVERY, move |world| world.coordinator_tick(number, generation));
        for node in nodes {
            let coordinator = &mut self.coordinators[number];
            let wanted = coordinator.fleet.commitments_wanted(node, clock);
            if wanted > 0 {
                coordinator.fleet.call_started(node, 1);
                let request = Request::Sign(coordinator.name.clone(), SignCall::Commitments { count: wanted as u16 });
                let then = move |world: &mut Self, reply| world.sign_replied(number, node, (wanted, now), reply);
                self.call(Party::Coordinator(number), node, request, UPKEEP_CALL_DEADLINE, then);
            }
            if asks_status {
                let then = move |world: &mut Self, reply| world.health_answered(number, node, now, reply);
                self.call(
                    Party::Coordinator(number),
                    node,
                    Request::Order(OrderCall::Health),
                    UPKEEP_CALL_DEADLINE,
                    then,
                );
            }
        }
        if pursues {
            self.pursue_stops(number);
        }
        self.look_at_stops(number);
    }

    fn health_answered(&mut self, number: usize, node: NodeId, asked: u64, reply: Option<Reply>) {
        let (clock, now, millis) = (self.coordinator_clock(), self.unix(), self.now - asked);
        let coordinator = &mut self.coordinators[number];
        let Some(Reply::Order(OrderReply::Health(health))) = reply else {
            return coordinator.answers.note(node, None, self.plan.liars, clock);
        };
        coordinator.fleet.status_answered(node, millis * 1_000);
        if health.status.confirmed {
            coordinator.fleet.ready(node);
        } else {
            coordinator.fleet.note(node, clock, NodeNote::Unready { millis: 2 * STATUS_EVERY });
        }
        let offset = clock_offset_millis(health.status.now, now.minus(millis), now);
        coordinator.answers.note(node, Some((*health, offset)), self.plan.liars, clock);
    }

    /// What every answer on the signing path says of a node, beside the answer.
    fn sign_replied(&mut self, number: usize, node: NodeId, (wanted, asked): (usize, u64), reply: Option<Reply>) {
        let (clock, now) = (self.coordinator_clock(), self.now);
        if let Some(Reply::Sign(SignReply { commitments, .. })) = &reply {
            self.overhear(number, node, commitments);
        }
        let coordinator = &mut self.coordinators[number];
        let asked_at = MonotonicMillis(asked + 1_000);
        match reply {
            Some(Reply::Sign(SignReply { mut commitments, .. })) => {
                coordinator.fleet.call_answered(node, 1, (now - asked) * 1_000, MonotonicMillis(now + 1_000));
                // Of a single one it would take all that its own pool gets.
                if coordinator.lies
                    && commitments.len() > 1
                    && let Some(one) = commitments.pop()
                {
                    hoard(coordinator.hoard.entry(node).or_default(), now, [one]);
                }
                let sent = commitments.len().min(wanted);
                let fresh = commitments.into_iter().take(wanted);
                let parsed: Vec<_> =
                    cost::of(Of::Threshold, || fresh.filter_map(|one| Commitments::parse(one).ok()).collect());
                let all_good = parsed.len() == sent;
                coordinator.fleet.add_commitments(node, asked_at, wanted, parsed);
                if !all_good {
                    coordinator.fleet.note(node, clock, NodeNote::Culprit);
                    let coordinator = coordinator.name.clone();
                    self.tell(Fact::Blamed { coordinator, site: node });
                }
            }
            Some(_) | None => {
                coordinator.fleet.call_failed(node, 1, clock);
                coordinator.fleet.add_commitments(node, asked_at, wanted, Vec::new());
            }
        }
    }
}
