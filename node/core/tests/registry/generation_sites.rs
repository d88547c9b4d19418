//! Three nodes that run the real generation of an RSA key on one log.

use std::sync::Arc;

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::{GenerationEffect, GenerationInputs, RsaGenerations, SystemKeys};
use warifu_core::origin::verify_origin;
use warifu_core::registry::{
    GenerationReads as _, MemoryStore, QueuedOrder, Registry as _, RsaRefreshReads as _, StateStore as _, decode,
    encode, table,
};
use warifu_core::signer::KeyShare;
use warifu_protocol::generation::{GenerationFailure, GenerationStep, RoundMessage};
use warifu_protocol::wire::CeremonyReply;
use warifu_protocol::{Blob, Command, Epoch, ObjectVersion, SealingKey, Sha256, Threshold};
use warifu_testkit::{World, apply_to, identity, node};
use warifu_threshold::rsa::generate::{BODY_BYTES_MAX, OneThread};
use warifu_threshold::rsa::{Gathering, SiteSet};

use crate::generation::{enqueue, id, queue};
use crate::key_queue::without_approver;
use crate::roster::{reach, replacement};
use crate::rsa_sites::Disk;

const ROSTER: ObjectVersion = ObjectVersion(1);
const TICKS_MAX: usize = 5_000;

struct Site {
    generations: RsaGenerations,
    inputs: GenerationInputs,
    disk: Disk,
    is_disk_full: bool,
}

impl Site {
    fn step(&self, state: &MemoryStore) -> Vec<GenerationEffect> {
        let mut rng = ChaCha20Rng::seed_from_u64(self.inputs.now.0);
        self.generations.step(&self.inputs, state, &self.disk, &mut rng).unwrap().0
    }
}

/// Changes or drops a message, given its sender and recipient.
type Network = Box<dyn FnMut(u8, u8, RoundMessage) -> Option<RoundMessage>>;

struct Cluster {
    world: World,
    sites: Vec<Site>,
    network: Network,
    /// The highest round that was sent in any attempt.
    round: Option<u32>,
}

impl Cluster {
    fn with_order() -> Self {
        let mut world = World::founded_with(|body| {
            body.nodes.truncate(3);
            (body.threshold, body.liars) = (Threshold(2), 0);
        });
        enqueue(&mut world, &[1]);
        let site = |number| Site {
            generations: RsaGenerations::new(
                identity(world.cluster(), number),
                world.genesis.clone().into(),
                SystemKeys,
            ),
            inputs: GenerationInputs {
                now: world.now,
                recorded_epoch: Epoch(0),
                has_latest_proof: true,
                away: Vec::new(),
                leads: number == 1,
                are_refreshes_due: false,
                may_compute: true,
                workers: Arc::new(OneThread),
            },
            disk: Disk::default(),
            is_disk_full: false,
        };
        Self {
            sites: (1..=3).map(site).collect(),
            world,
            network: Box::new(|_, _, message| Some(message)),
            round: None,
        }
    }

    /// Lets a second pass, in which each site takes one step.
    fn tick(&mut self) {
        self.world.now = self.world.now.plus(1_000);
        for (place, from) in (0..3).zip(1..) {
            self.sites[place].inputs.now = self.world.now;
            for effect in self.sites[place].step(&self.world.store) {
                let site = &mut self.sites[place];
                match effect {
                    GenerationEffect::Propose(command) => drop(self.world.apply(command)),
                    GenerationEffect::RecordEpoch(_) | GenerationEffect::Store(_) if site.is_disk_full => {}
                    GenerationEffect::RecordEpoch(epoch) => site.inputs.recorded_epoch = epoch,
                    GenerationEffect::Store(shares) => {
                        drop(site.disk.0.insert((shares.credential, shares.epoch), shares))
                    }
                    GenerationEffect::Erase(credential, epoch) => drop(site.disk.0.remove(&(credential, epoch))),
                    GenerationEffect::Send { to, message } => {
                        let (epoch, round, recipient) =
                            (message.epoch, message.round, &self.sites[usize::from(to.get() - 1)]);
                        self.round = self.round.max(Some(round));
                        if (self.network)(from, to.get(), message).is_some_and(|message| {
                            recipient.generations.handle(node(from), ROSTER, message) == CeremonyReply::Taken
                        }) {
                            self.sites[place].generations.acknowledged(to, epoch, round);
                        }
                    }
                }
            }
        }
    }

    /// Returns the seconds that it took.
    fn run_until(&mut self, mut is_done: impl FnMut(&Self) -> bool) -> usize {
        let mut tick = || {
            self.tick();
            is_done(self)
        };
        (1..TICKS_MAX).find(|_| tick()).expect("the condition comes true")
    }

    /// Runs until an attempt is void, and returns its cause and suspects.
    fn void(&mut self) -> (GenerationFailure, Vec<u8>) {
        self.run_until(|all| queue(&all.world).void.is_some() || queue(&all.world).queued == 0);
        self.tick();
        assert!(self.sites.iter().all(|site| site.disk.0.is_empty()), "a void attempt leaves no share");
        let void = queue(&self.world).void.unwrap();
        (void.cause, void.suspects.iter().map(|node| node.get()).collect())
    }

    /// Returns a new process on a copy of a site's disk.
    fn restarted(&self, place: usize) -> Site {
        let (site, identity) = (&self.sites[place], identity(self.world.cluster(), place as u8 + 1));
        Site {
            generations: RsaGenerations::new(identity, self.world.genesis.clone().into(), SystemKeys),
            inputs: site.inputs.clone(),
            disk: Disk(site.disk.0.clone()),
            is_disk_full: false,
        }
    }
}

fn aborts(effects: &[GenerationEffect], expected: GenerationFailure) -> bool {
    let [GenerationEffect::Propose(Command::RsaGeneration(signed))] = effects else { return false };
    matches!(signed.body.step, GenerationStep::Abort { cause, .. } if cause == expected)
}

#[test]
fn key_is_generated_despite_losses_or_crashes() {
    let (mut all, mut sent) = (Cluster::with_order(), 0);
    all.run_until(|all| all.round >= Some(3));
    all.sites[1] = all.restarted(1);
    assert_eq!((all.void(), queue(&all.world).failed_attempts), ((GenerationFailure::Interrupted, vec![2]), 1));
    all.network = Box::new(move |_, _, message| {
        sent += 1;
        (sent % 7 != 0).then_some(message)
    });
    all.run_until(|all| all.sites.iter().all(|site| site.inputs.recorded_epoch == Epoch(2)));

    // The third site's shares do not reach its disk.
    all.sites[2].is_disk_full = true;
    all.run_until(|all| {
        let attempt = queue(&all.world).attempt.unwrap();
        for (place, number) in (0..3).zip(1..) {
            let effects = all.restarted(place).step(&all.world.store);
            let has_confirmed = attempt.confirmed.contains_key(&node(number));
            assert!(
                if has_confirmed { effects.is_empty() } else { aborts(&effects, GenerationFailure::Interrupted) },
                "{effects:?}"
            );
        }
        attempt.confirmed.len() == 2
    });
    (0..10).for_each(|_| all.tick());
    assert_eq!(all.world.credential(id(1)).key, None);

    // A forked log shows one site the attempt as void, and its shares go only then.
    let (mut fork, deceived) = (all.world.store.clone(), all.restarted(1));
    assert_eq!(deceived.step(&fork), []);
    let abort = GenerationStep::Abort { cause: GenerationFailure::Storage, suspects: Vec::new() };
    apply_to(&mut fork, 900, &all.world.entry(all.world.generation_step(3, abort)));
    assert_eq!(deceived.step(&fork), [GenerationEffect::Erase(id(1), Epoch(2))]);

    // A forged state asks a site with an old mark to overwrite its shares.
    let (mut forged, mut record, mut site) = (all.world.store.clone(), queue(&all.world), all.restarted(1));
    record.attempt.as_mut().unwrap().not_joined.push(node(2));
    all.world.put(table::GENERATION, &[], encode(&record));
    std::mem::swap(&mut forged, &mut all.world.store);
    site.inputs.recorded_epoch = Epoch(0);
    assert!(aborts(&site.step(&forged), GenerationFailure::Unordered));

    all.sites[2].is_disk_full = false;
    all.run_until(|all| queue(&all.world).generated == 1);
    all.tick();
    let (public, signers) = (all.world.store.rsa_key(id(1)).unwrap(), SiteSet::new(&[1, 3]).unwrap());
    let mut gathering = Gathering::new(&public, signers, b"never whole").unwrap();
    for site in signers.iter() {
        let stored = all.sites[usize::from(site - 1)].disk.0[&(id(1), Epoch(2))].open();
        let Ok(KeyShare::Rsa(shares)) = stored else { panic!("no RSA shares") };
        gathering.take(site, shares.part(&public, signers, b"never whole").unwrap()).unwrap();
    }
    public.key().verify(b"never whole", &gathering.signature().unwrap()).unwrap();
    let (proof, cluster) =
        (all.world.store.latest_origin_proof().unwrap().unwrap(), all.world.store.cluster().unwrap());
    verify_origin(&[cluster], &proof, (id(1), None), Sha256::new(public.key().id().0)).unwrap();
}

#[test]
fn attempt_waits_for_absent_site_or_refresh() {
    let mut all = Cluster::with_order();
    (all.sites[0].inputs.away, all.sites[0].inputs.are_refreshes_due) = (vec![node(3)], true);
    (0..400).for_each(|_| all.tick());
    assert_eq!(all.world.store.dealing_epoch().unwrap(), Epoch(0));
    all.sites[0].inputs.away.clear();
    (0..100).for_each(|_| all.tick());
    // One missed probe does not begin the delay again.
    all.sites[0].inputs.away.push(node(2));
    all.tick();
    all.sites[0].inputs.away.clear();
    assert_eq!(all.run_until(|all| queue(&all.world).attempt.is_some()), 200);
}

#[test]
fn site_joins_only_with_prerequisites_on_disk() {
    let mut all = Cluster::with_order();
    all.sites[2].is_disk_full = true;
    assert_eq!(
        (all.void(), all.round, queue(&all.world).failed_attempts),
        ((GenerationFailure::Overdue, vec![3]), None, 0)
    );
    let mut all = Cluster::with_order();
    all.sites[1].inputs.has_latest_proof = false;
    assert_eq!((all.void(), all.round), ((GenerationFailure::Storage, vec![2]), None));
}

#[test]
fn site_joins_no_epoch_twice() {
    let mut all = Cluster::with_order();
    all.sites[1].inputs.recorded_epoch = Epoch(1);
    assert_eq!((all.void(), all.round), ((GenerationFailure::Interrupted, vec![2]), None));
}

#[test]
fn forged_state_gets_no_message() {
    let mut all = Cluster::with_order();
    let (place, bytes) =
        all.world.store.scan(&[table::GENERATION_QUEUE], &[table::GENERATION_PLACE], 1).unwrap().remove(0);
    let mut queued: QueuedOrder = decode(&bytes).unwrap();
    queued.order.approvals.truncate(1);
    all.world.put(table::GENERATION_QUEUE, &place[1..], encode(&queued));
    assert_eq!((all.void().0, all.round), (GenerationFailure::Unordered, None));
}

#[test]
fn sites_join_for_approvers_who_have_left_but_not_under_other_nodes() {
    for has_new_store in [false, true] {
        let mut all = Cluster::with_order();
        let record = queue(&all.world);
        let (place, order) =
            all.world.store.scan(&[table::GENERATION_QUEUE], &[table::GENERATION_PLACE], 1).unwrap().remove(0);
        reach(&mut all.world);
        all.world.must_order(if has_new_store { replacement(3, 1) } else { without_approver(&all.world) });
        // Only a forged state still has the order in the queue of other nodes.
        all.world.put(table::GENERATION, &[], encode(&record));
        all.world.put(table::GENERATION_QUEUE, &place[1..], order);
        all.world.must(all.world.generation_step(1, GenerationStep::Start));
        let effects = all.sites[0].step(&all.world.store);
        assert_eq!(aborts(&effects, GenerationFailure::Unordered), has_new_store, "{effects:?}");
        assert_eq!(effects == [GenerationEffect::RecordEpoch(Epoch(1))], !has_new_store);
    }
}

#[test]
fn snapshot_cannot_change_a_running_attempt() {
    let other_context = |world: &mut World| {
        let mut record = queue(world);
        record.attempt.as_mut().unwrap().context = Sha256::new([1; 32]);
        world.put(table::GENERATION, &[], encode(&record));
    };
    let other_roster = |world: &mut World| {
        let mut cluster = world.store.cluster().unwrap();
        cluster.roster_version.0 += 1;
        world.put(table::CLUSTER, &[], encode(&cluster));
    };
    for forge in [other_context, other_roster] {
        let mut all = Cluster::with_order();
        all.run_until(|all| all.round.is_some());
        forge(&mut all.world);
        assert!(aborts(&all.sites[0].step(&all.world.store), GenerationFailure::Unordered));
    }
}

#[test]
fn replaced_one_time_key_gets_no_seed() {
    let (mut all, foreign) = (Cluster::with_order(), SealingKey::generate().unwrap().public().clone());
    all.network = Box::new(move |from, _, message| {
        Some(if (from, message.round) == (3, 0) { RoundMessage { body: foreign.clone(), ..message } } else { message })
    });
    assert_eq!((all.void().0, all.round), (GenerationFailure::CheckFailed, Some(1)), "only keys and echoes were sent");
}

#[test]
fn silent_site_or_closed_gate_ends_attempt() {
    let mut all = Cluster::with_order();
    all.network = Box::new(|from, _, message| (from != 3).then_some(message));
    assert_eq!(all.void(), (GenerationFailure::Silence, vec![3]));
    let mut all = Cluster::with_order();
    all.run_until(|all| all.round.is_some());
    all.sites[2].generations.forget();
    assert_eq!(all.void(), (GenerationFailure::Interrupted, vec![3]));
}

#[test]
fn duplicate_or_foreign_messages_are_ignored() {
    let mut all = Cluster::with_order();
    let send = |all: &Cluster, from, roster, epoch, round, bytes| {
        let message = RoundMessage { epoch: Epoch(epoch), round, body: Blob(vec![0; bytes]) };
        all.sites[0].generations.handle(node(from), ObjectVersion(roster), message)
    };
    assert_eq!(send(&all, 2, 1, 1, 0, 1), CeremonyReply::NotYet, "it has not joined");
    all.sites[0].inputs.may_compute = false;
    (0..10).for_each(|_| all.tick());
    assert_eq!(all.round, Some(1), "the others are one round ahead of a site that is busy signing");
    for (roster, epoch, round) in [(2, 1, 0), (1, 0, 0), (1, 2, 0), (1, 1, 2)] {
        assert_eq!(send(&all, 2, roster, epoch, round, 1), CeremonyReply::NotYet);
    }
    for (from, bytes) in [(1, 1), (4, 1), (2, BODY_BYTES_MAX + 1)] {
        assert!(matches!(send(&all, from, 1, 1, 0, bytes), CeremonyReply::Refused(_)));
    }
    assert_eq!([0, 1].map(|round| send(&all, 2, 1, 1, round, 1)), [CeremonyReply::Taken, CeremonyReply::Taken]);
    all.sites[0].inputs.may_compute = true;
    all.run_until(|all| all.round >= Some(3));
    assert_eq!(queue(&all.world).void, None);
}
