//! Several attempts to generate RSA keys that are open at once.

use std::collections::BTreeSet;

use crate::recovery::Disaster;
use warifu_core::ceremony::GenerationEffect;
use warifu_core::directory::view;
use warifu_core::registry::{GenerationReads as _, RsaRefreshReads as _, encode, table};
use warifu_protocol::generation::GenerationStep::{self, Abort, Start};
use warifu_protocol::generation::{GenerationFailure, RoundMessage};
use warifu_protocol::genesis::FORMAT_STRICT;
use warifu_protocol::wire::{Read, View};
use warifu_protocol::{Blob, Command, CredentialId, Epoch, OrderCommand};
use warifu_testkit::sites::Sites;
use warifu_testkit::{World, node};

use crate::generation::{abort, enqueue, holder, id, queue, queued};
use crate::key_queue::enqueue_single;
use crate::roster::{replacement, revise};
use crate::support::{Steps as _, two_of_three};

const MINUTE: u64 = 60_000;

/// Opens four attempts, with the epochs 1 to 4. Returns for each a confirmation of a key of its own.
fn begin_four(world: &mut World) -> [GenerationStep; 4] {
    [0, 1, 2, 3].map(|key| {
        world.begin_generation();
        world.confirmation_of(key)
    })
}

fn confirm(world: &mut World, epoch: u32, step: &GenerationStep) {
    (1..=5).for_each(|node| drop(world.must(world.generation_step_in(Epoch(epoch), node, step.clone()))));
}

fn log(world: &mut World, epoch: u32, step: GenerationStep) {
    world.must(world.generation_step_in(Epoch(epoch), 3, step));
}

fn open_keys(world: &World) -> Vec<CredentialId> {
    queue(world).attempts.iter().map(|attempt| attempt.credential).collect()
}

#[track_caller]
fn refuses_start(world: &mut World, why: &str) {
    world.refuses(why, "ceremony-step", world.generation_step(1, Start));
}

#[test]
fn four_attempts_are_for_different_keys_and_end_in_any_order() {
    let mut world = queued(&[1, 2]);
    enqueue(&mut world, &[3, 4, 5]);
    let mut unjoined = world.clone();
    unjoined.must(unjoined.generation_step(1, Start));
    refuses_start(&mut unjoined, "the sites have not said yet whether they have room");
    let confirmations = begin_four(&mut world);
    assert_eq!(open_keys(&world), [1, 2, 3, 4].map(id));
    refuses_start(&mut world, "a fifth");
    world.refuses("another attempt's", "malformed", world.generation_step_in(Epoch(1), 1, confirmations[2].clone()));

    confirm(&mut world, 3, &confirmations[2]);
    assert_eq!([1, 3].map(|number| world.credential(id(number)).key.is_some()), [false, true]);
    assert!(!world.store.is_epoch_over(&world.credential(id(1)), Epoch(1)).unwrap());
    world.begin_generation();
    assert_eq!(open_keys(&world), [1, 2, 4, 5].map(id));
    world.must_order(OrderCommand::Revoke { credential: id(2) });
    assert_eq!(open_keys(&world), [1, 4, 5].map(id));
    refuses_start(&mut world, "every key has its attempt");
}

#[test]
fn two_open_attempts_cannot_confirm_one_modulus() {
    let mut world = queued(&[1, 2]);
    let same = [(); 2].map(|()| {
        world.begin_generation();
        world.confirmation_of(0)
    });
    confirm(&mut world, 2, &same[1]);
    confirm(&mut world, 1, &same[0]);
    assert_eq!(world.credential(id(1)).key, None);
    assert_eq!(queue(&world).void.unwrap().cause, GenerationFailure::CheckFailed);
}

#[test]
fn state_keeps_the_proofs_that_a_site_may_not_have_archived() {
    let mut world = queued(&[1, 2, 3, 4, 5]);
    let kept = |world: &World| {
        BTreeSet::from_iter(world.store.latest_origin_proofs().unwrap().iter().map(|proof| proof.credential))
    };
    for (step, epoch) in begin_four(&mut world).iter().zip(1..) {
        confirm(&mut world, epoch, step);
    }
    assert_eq!(kept(&world), [1, 2, 3, 4].map(id).into());
    world.generate_queued(4);
    assert_eq!(kept(&world), [2, 3, 4, 5].map(id).into());
}

#[test]
fn one_outage_counts_against_each_key_and_pauses_once() {
    let mut world = queued(&[1, 2, 3, 4, 5]);
    let confirmations = begin_four(&mut world);
    let paused_until = world.now.plus(MINUTE);
    log(&mut world, 1, Abort { cause: GenerationFailure::Storage, suspects: Vec::new() });
    log(&mut world, 2, Abort { cause: GenerationFailure::CheckFailed, suspects: Vec::new() });
    log(&mut world, 3, abort());
    confirm(&mut world, 4, &confirmations[3]);
    let record = queue(&world);
    assert_eq!(record.failures, [1, 2, 3].map(|number| (id(number), 1)).into());
    let void = record.void.expect("a key that was open during the outage does not end the pause");
    assert_eq!((void.count, void.cause, void.paused_until), (1, GenerationFailure::CheckFailed, paused_until));

    world.now = paused_until;
    world.begin_generation();
    refuses_start(&mut world, "one key must succeed alone first");
    world.all_nodes_log(&world.confirmation_of(0));
    (0..3).for_each(|_| world.begin_generation());
    assert_eq!((open_keys(&world), queue(&world).void), ([2, 3, 5].map(id).into(), None));
}

#[test]
fn single_keys_between_its_attempts_do_not_shorten_the_pauses_of_a_key() {
    let (mut world, mut pauses) = (queued(&[1]), Vec::new());
    for key in 0..3 {
        world.begin_generation();
        world.must(world.generation_step(3, abort()));
        let paused_until = queue(&world).void.unwrap().paused_until;
        pauses.push(paused_until.distance(world.now) / MINUTE);
        world.now = paused_until;
        enqueue_single(&mut world, 10 + key as u64);
        assert_eq!(world.generate_queued(key).credential, id(10 + key as u64));
    }
    assert_eq!((pauses, queue(&world).failures), (vec![1, 2, 4], [(id(1), 3)].into()));
}

#[test]
fn no_key_of_a_list_starts_beside_a_single_key() {
    let mut world = queued(&[1, 2]);
    world.begin_generation();
    enqueue_single(&mut world, 6);
    enqueue_single(&mut world, 7);
    (0..2).for_each(|_| world.begin_generation());
    assert_eq!(open_keys(&world), [1, 6, 7].map(id));
    refuses_start(&mut world, "somebody waits for the single keys");
}

#[test]
fn change_of_the_nodes_ends_all_attempts() {
    let mut world = queued(&[1, 2, 3, 4]);
    let confirmations = begin_four(&mut world);
    revise(&mut world, replacement(5, 1));
    assert_eq!((open_keys(&world), world.store.waiting_keys().unwrap().count), (Vec::new(), 4));
    for (step, epoch) in confirmations.into_iter().zip(1..) {
        world.refuses("it has ended", "ceremony-step", world.generation_step_in(Epoch(epoch), 1, step));
        assert!(world.store.is_epoch_over(&world.credential(id(epoch.into())), Epoch(epoch)).unwrap());
    }
}

#[test]
fn log_of_version_5_has_one_attempt_and_one_proof() {
    let mut world = World::founded_with(|body| body.format = FORMAT_STRICT);
    enqueue(&mut world, &[1, 2, 3, 4]);
    (0..2).for_each(|key| drop(world.generate_queued(key)));
    world.begin_generation();
    refuses_start(&mut world, "a second");
    let tables = [table::GENERATION, table::GENERATION_SERIAL, table::ORIGIN_LATEST];
    assert_eq!(tables.map(|table| world.records_in(table)), [0, 1, 1]);
}

#[test]
fn estimate_counts_the_time_of_overlapping_attempts_once_and_no_idle_time() {
    let mut world = queued(&[1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    world.now = world.now.plus(60 * MINUTE);
    for (step, epoch) in begin_four(&mut world).iter().zip(1..) {
        assert_eq!(view(&world.store, &Read::QueueSeconds).unwrap(), None, "too few keys");
        world.now = world.now.plus(MINUTE);
        confirm(&mut world, epoch, step);
    }
    assert_eq!(view(&world.store, &Read::QueueSeconds).unwrap(), Some(View::QueueSeconds(6 * 60)));

    let longer = world.generation_order(vec![holder(11), holder(12)], 3072);
    world.must(Command::Order(longer));
    assert_eq!(queue(&world).millis_left(), Some((6 + 2 * 4) * MINUTE), "a longer key takes four times as long");
    for (withdrawn, minutes) in [(11, 6 + 4), (5, 5 + 4)] {
        world.must_order(OrderCommand::Destroy { credential: id(withdrawn) });
        assert_eq!(queue(&world).millis_left(), Some(minutes * MINUTE));
    }
}

fn sites_with_list() -> Sites {
    let mut world = World::founded_with(two_of_three);
    enqueue(&mut world, &[1, 2, 3, 4, 5]);
    Sites::of(world)
}

fn are_four_running(all: &Sites) -> bool {
    queue(&all.world).attempts.iter().filter(|attempt| attempt.not_joined.is_empty()).count() == 4
}

#[test]
fn one_busy_site_keeps_further_keys_of_a_list_from_starting() {
    let mut all = sites_with_list();
    all.site(3).inputs.has_room = false;
    (0..8).for_each(|_| all.generation_tick());
    assert_eq!(open_keys(&all.world), [id(1)]);

    enqueue_single(&mut all.world, 6);
    enqueue_single(&mut all.world, 7);
    (0..8).for_each(|_| all.generation_tick());
    assert_eq!(open_keys(&all.world), [1, 6].map(id), "one single key does not wait");

    all.site(3).inputs.has_room = true;
    all.world.must_order(OrderCommand::Destroy { credential: id(6) });
    all.generate_until(|all| open_keys(&all.world) == [1, 7].map(id) && queue(&all.world).busy.is_empty());
    all.world.must_order(OrderCommand::Destroy { credential: id(7) });
    all.generate_until(are_four_running);
}

#[test]
fn site_joins_several_attempts_with_one_write() {
    let mut all = sites_with_list();
    // Only a forged state has an attempt beside one that this site has not joined.
    begin_four(&mut all.world);
    let mut record = queue(&all.world);
    record.attempts.iter_mut().for_each(|attempt| attempt.not_joined = vec![node(2)]);
    all.world.put(table::GENERATION, &[], encode(&record));
    assert_eq!(all.sites[&2].generation_step(&all.world.store), [GenerationEffect::RecordEpoch(Epoch(4))]);
}

#[test]
fn site_joins_no_second_attempt_for_one_key() {
    let mut all = sites_with_list();
    begin_four(&mut all.world);
    let mut record = queue(&all.world);
    record.attempts.truncate(2);
    record.attempts.iter_mut().for_each(|attempt| attempt.not_joined = vec![node(2)]);
    record.attempts[1].credential = id(1);
    all.world.put(table::GENERATION, &[], encode(&record));
    assert_eq!(all.sites[&2].generation_step(&all.world.store), [GenerationEffect::RecordEpoch(Epoch(1))]);
}

#[test]
fn step_computes_for_one_attempt_and_each_gets_its_turn() {
    let mut all = sites_with_list();
    all.site(1).inputs.may_compute = false;
    all.generate_until(are_four_running);
    (0..8).for_each(|_| all.generation_tick());
    all.site(1).inputs.may_compute = true;
    let mut computed = Vec::new();
    for _ in 0..4 {
        all.site(1).inputs.now.0 += 1;
        let sent = all.sites[&1].generation_step(&all.world.store).into_iter().filter_map(|effect| match effect {
            GenerationEffect::Send { message, .. } => Some(message.epoch.0),
            _ => None,
        });
        computed.push(Vec::from_iter(BTreeSet::from_iter(sent)));
    }
    assert_eq!(computed, [[1], [2], [3], [4]]);
}

#[test]
fn restart_makes_all_four_void_and_none_is_joined_again() {
    let mut all = sites_with_list();
    all.generate_until(|all| are_four_running(all) && all.round >= Some(2));
    all.restart(2);
    all.generate_until(|all| open_keys(&all.world).is_empty());
    let record = queue(&all.world);
    assert_eq!(record.failures, [1, 2, 3, 4].map(|number| (id(number), 1)).into());
    let void = record.void.unwrap();
    assert_eq!((void.count, void.cause), (1, GenerationFailure::Interrupted));
}

/// The liar's message is a sound one of another attempt, which only the context tells apart.
#[test]
fn message_of_another_open_attempt_is_caught_and_spoils_no_other() {
    const ECHO_ROUND: u32 = 1;
    let (mut all, mut of_first) = (sites_with_list(), None::<Blob>);
    all.network = Box::new(move |from, _, message| match (from, message.epoch.0, message.round) {
        (3, 1, ECHO_ROUND) => {
            of_first = Some(message.body.clone());
            Some(message)
        }
        (3, 4, ECHO_ROUND) => of_first.clone().map(|body| RoundMessage { body, ..message }),
        _ => Some(message),
    });
    all.generate_until(|all| queue(&all.world).void.is_some());
    (0..3).for_each(|_| all.generation_tick());
    let record = queue(&all.world);
    assert_eq!((record.void.unwrap().cause, record.failures), (GenerationFailure::CheckFailed, [(id(4), 1)].into()));
    assert_eq!(open_keys(&all.world), [1, 2, 3].map(id));
}

#[test]
fn recovery_ends_all_attempts_of_its_point() {
    let mut world = queued(&[1, 2, 3, 4]);
    begin_four(&mut world);
    let world = Disaster::after(world).recover();
    assert_eq!((open_keys(&world), world.store.waiting_keys().unwrap().count), (Vec::new(), 4));
    for epoch in 1..=4 {
        assert!(world.store.is_epoch_over(&world.credential(id(epoch.into())), Epoch(epoch)).unwrap());
    }
}
