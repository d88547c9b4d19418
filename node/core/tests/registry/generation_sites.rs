//! Three nodes that run the real generation of an RSA key on one log.

use warifu_core::ceremony::GenerationEffect;
use warifu_core::origin::verify_origin;
use warifu_core::registry::{
    GenerationReads as _, QueuedOrder, Registry as _, RsaRefreshReads as _, StateStore as _, decode, encode, table,
};
use warifu_core::signer::KeyShare;
use warifu_protocol::generation::{GenerationFailure, GenerationStep, RoundMessage};
use warifu_protocol::wire::CeremonyReply;
use warifu_protocol::{Blob, Command, Epoch, ObjectVersion, SealingKey, Sha256};
use warifu_testkit::sites::Sites;
use warifu_testkit::{World, apply_to, node};
use warifu_threshold::rsa::generate::BODY_BYTES_MAX;
use warifu_threshold::rsa::{Gathering, SiteSet};

use crate::generation::{enqueue, id, queue};
use crate::key_queue::without_approver;
use crate::roster::replacement;
use crate::support::two_of_three;

fn with_order() -> Sites {
    let mut world = World::founded_with(two_of_three);
    enqueue(&mut world, &[1]);
    Sites::of(world)
}

/// Runs until an attempt is void, and returns its cause and suspects.
fn void(all: &mut Sites) -> (GenerationFailure, Vec<u8>) {
    all.generate_until(|all| queue(&all.world).void.is_some() || queue(&all.world).queued == 0);
    all.generation_tick();
    assert!(all.sites.values().all(|site| site.disk.0.is_empty()), "a void attempt leaves no share");
    let void = queue(&all.world).void.unwrap();
    (void.cause, void.suspects.iter().map(|node| node.get()).collect())
}

fn aborts(effects: &[GenerationEffect], expected: GenerationFailure) -> bool {
    let [GenerationEffect::Propose(Command::RsaGeneration(signed))] = effects else { return false };
    matches!(signed.body.step, GenerationStep::Abort { cause, .. } if cause == expected)
}

#[test]
fn key_is_generated_despite_losses_or_crashes() {
    let (mut all, mut sent) = (with_order(), 0);
    all.generate_until(|all| all.round >= Some(3));
    all.restart(2);
    assert_eq!((void(&mut all), queue(&all.world).failed_attempts()), ((GenerationFailure::Interrupted, vec![2]), 1));
    all.network = Box::new(move |_, _, message| {
        sent += 1;
        (sent % 7 != 0).then_some(message)
    });
    all.generate_until(|all| all.sites.values().all(|site| site.inputs.recorded_epoch == Epoch(2)));

    // The third site's shares do not reach its disk.
    all.site(3).is_disk_full = true;
    all.generate_until(|all| {
        let attempt = queue(&all.world).attempts.remove(0);
        for number in 1..=3 {
            let effects = all.restarted(number).generation_step(&all.world.store);
            let has_confirmed = attempt.confirmed.contains_key(&node(number));
            assert!(
                if has_confirmed { effects.is_empty() } else { aborts(&effects, GenerationFailure::Interrupted) },
                "{effects:?}"
            );
        }
        attempt.confirmed.len() == 2
    });
    (0..10).for_each(|_| all.generation_tick());
    assert_eq!(all.world.credential(id(1)).key, None);

    // A forked log shows one site the attempt as void, and its shares go only then.
    let (mut fork, deceived) = (all.world.store.clone(), all.restarted(2));
    assert_eq!(deceived.generation_step(&fork), []);
    let abort = GenerationStep::Abort { cause: GenerationFailure::Storage, suspects: Vec::new() };
    apply_to(&mut fork, 900, &all.world.entry(all.world.generation_step(3, abort)));
    assert_eq!(deceived.generation_step(&fork), [GenerationEffect::Erase(id(1), Epoch(2))]);

    // A forged state asks a site with an old mark to overwrite its shares.
    let (mut forged, mut record, mut site) = (all.world.store.clone(), queue(&all.world), all.restarted(2));
    record.attempts[0].not_joined.push(node(2));
    all.world.put(table::GENERATION, &[], encode(&record));
    std::mem::swap(&mut forged, &mut all.world.store);
    site.inputs.recorded_epoch = Epoch(0);
    assert!(aborts(&site.generation_step(&forged), GenerationFailure::Unordered));

    all.site(3).is_disk_full = false;
    all.generate_until(|all| queue(&all.world).generated == 1);
    all.generation_tick();
    let (public, signers) = (all.world.store.rsa_key(id(1)).unwrap(), SiteSet::new(&[1, 3]).unwrap());
    let mut gathering = Gathering::new(&public, signers, b"never whole").unwrap();
    for site in signers.iter() {
        let stored = all.sites[&site].disk.0[&(id(1), Epoch(2))].open();
        let Ok(KeyShare::Rsa(shares)) = stored else { panic!("no RSA shares") };
        gathering.take(site, shares.part(&public, signers, b"never whole").unwrap()).unwrap();
    }
    public.key().verify(b"never whole", &gathering.signature().unwrap()).unwrap();
    let (proof, cluster) =
        (all.world.store.latest_origin_proofs().unwrap().remove(0), all.world.store.cluster().unwrap());
    verify_origin(&[cluster], &proof, (id(1), None), Sha256::new(public.key().id().0)).unwrap();
}

#[test]
fn attempt_waits_for_absent_site_or_refresh() {
    let mut all = with_order();
    let inputs = &mut all.site(1).inputs;
    (inputs.away, inputs.are_refreshes_due) = (vec![node(3)], true);
    (0..400).for_each(|_| all.generation_tick());
    assert_eq!(all.world.store.dealing_epoch().unwrap(), Epoch(0));
    all.site(1).inputs.away.clear();
    (0..100).for_each(|_| all.generation_tick());
    // One missed probe does not begin the delay again.
    all.site(1).inputs.away.push(node(2));
    all.generation_tick();
    all.site(1).inputs.away.clear();
    assert_eq!(all.generate_until(|all| queue(&all.world).attempts.len() == 1), 200);
}

#[test]
fn site_joins_only_with_prerequisites_on_disk() {
    let mut all = with_order();
    all.site(3).is_disk_full = true;
    assert_eq!(
        (void(&mut all), all.round, queue(&all.world).failed_attempts()),
        ((GenerationFailure::Overdue, vec![3]), None, 0)
    );
    let mut all = with_order();
    all.site(2).inputs.has_latest_proofs = false;
    assert_eq!((void(&mut all), all.round), ((GenerationFailure::Storage, vec![2]), None));
}

#[test]
fn site_joins_no_epoch_twice() {
    let mut all = with_order();
    all.site(2).inputs.recorded_epoch = Epoch(1);
    assert_eq!((void(&mut all), all.round), ((GenerationFailure::Interrupted, vec![2]), None));
}

#[test]
fn forged_state_gets_no_message() {
    let mut all = with_order();
    let (place, bytes) =
        all.world.store.scan(&[table::GENERATION_QUEUE], &[table::GENERATION_PLACE], 1).unwrap().remove(0);
    let mut queued: QueuedOrder = decode(&bytes).unwrap();
    queued.order.approvals.truncate(1);
    all.world.put(table::GENERATION_QUEUE, &place[1..], encode(&queued));
    assert_eq!((void(&mut all).0, all.round), (GenerationFailure::Unordered, None));
}

#[test]
fn sites_join_for_approvers_who_have_left_but_not_under_other_nodes() {
    for has_new_store in [false, true] {
        let mut all = with_order();
        let record = queue(&all.world);
        let (place, order) =
            all.world.store.scan(&[table::GENERATION_QUEUE], &[table::GENERATION_PLACE], 1).unwrap().remove(0);
        all.world.reach_plan();
        all.world.must_order(if has_new_store { replacement(3, 1) } else { without_approver(&all.world) });
        // Only a forged state still has the order in the queue of other nodes.
        all.world.put(table::GENERATION, &[], encode(&record));
        all.world.put(table::GENERATION_QUEUE, &place[1..], order);
        all.world.must(all.world.generation_step(1, GenerationStep::Start));
        let effects = all.sites[&1].generation_step(&all.world.store);
        assert_eq!(aborts(&effects, GenerationFailure::Unordered), has_new_store, "{effects:?}");
        assert_eq!(effects == [GenerationEffect::RecordEpoch(Epoch(1))], !has_new_store);
    }
}

#[test]
fn snapshot_cannot_change_a_running_attempt() {
    let other_context = |world: &mut World| {
        let mut record = queue(world);
        record.attempts[0].context = Sha256::new([1; 32]);
        world.put(table::GENERATION, &[], encode(&record));
    };
    let other_roster = |world: &mut World| {
        let mut cluster = world.store.cluster().unwrap();
        cluster.roster_version.0 += 1;
        world.put(table::CLUSTER, &[], encode(&cluster));
    };
    for forge in [other_context, other_roster] {
        let mut all = with_order();
        all.generate_until(|all| all.round.is_some());
        forge(&mut all.world);
        assert!(aborts(&all.sites[&1].generation_step(&all.world.store), GenerationFailure::Unordered));
    }
}

#[test]
fn replaced_one_time_key_gets_no_seed() {
    let (mut all, foreign) = (with_order(), SealingKey::generate().unwrap().public().clone());
    all.network = Box::new(move |from, _, message| {
        Some(if (from, message.round) == (3, 0) { RoundMessage { body: foreign.clone(), ..message } } else { message })
    });
    assert_eq!(
        (void(&mut all).0, all.round),
        (GenerationFailure::CheckFailed, Some(1)),
        "only keys and echoes were sent"
    );
}

#[test]
fn silent_site_or_closed_gate_ends_attempt() {
    let mut all = with_order();
    all.network = Box::new(|from, _, message| (from != 3).then_some(message));
    assert_eq!(void(&mut all), (GenerationFailure::Silence, vec![3]));
    let mut all = with_order();
    all.generate_until(|all| all.round.is_some());
    all.site(3).generations.forget();
    assert_eq!(void(&mut all), (GenerationFailure::Interrupted, vec![3]));
}

#[test]
fn duplicate_or_foreign_messages_are_ignored() {
    let mut all = with_order();
    let send = |all: &Sites, from, roster, epoch, round, bytes| {
        let message = RoundMessage { epoch: Epoch(epoch), round, body: Blob(vec![0; bytes]) };
        all.sites[&1].generations.handle(node(from), ObjectVersion(roster), message)
    };
    assert_eq!(send(&all, 2, 1, 1, 0, 1), CeremonyReply::NotYet, "it has not joined");
    all.site(1).inputs.may_compute = false;
    (0..10).for_each(|_| all.generation_tick());
    assert_eq!(all.round, Some(1), "the others are one round ahead of a site that is busy signing");
    for (roster, epoch, round) in [(2, 1, 0), (1, 0, 0), (1, 2, 0), (1, 1, 2)] {
        assert_eq!(send(&all, 2, roster, epoch, round, 1), CeremonyReply::NotYet);
    }
    for (from, bytes) in [(1, 1), (4, 1), (2, BODY_BYTES_MAX + 1)] {
        assert!(matches!(send(&all, from, 1, 1, 0, bytes), CeremonyReply::Refused(_)));
    }
    assert_eq!([0, 1].map(|round| send(&all, 2, 1, 1, round, 1)), [CeremonyReply::Taken, CeremonyReply::Taken]);
    all.site(1).inputs.may_compute = true;
    all.generate_until(|all| all.round >= Some(3));
    assert_eq!(queue(&all.world).void, None);
}
