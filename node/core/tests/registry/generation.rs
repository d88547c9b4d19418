//! The queue of RSA keys that the nodes generate, and the proofs of their origin.

use warifu_core::origin::{OriginError, verify_origin};
use warifu_core::registry::{
    GenerationReads as _, GenerationRecord, Registry as _, RsaRefreshReads as _, encode, table,
};
use warifu_protocol::cluster::revisions;
use warifu_protocol::directory::Naming;
use warifu_protocol::generation::GenerationStep::{Abort, Confirm, Join, Overdue, Start};
use warifu_protocol::generation::{GenerationFailure, GenerationStep, OriginProof, QUEUE_KEYS_MAX};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Blob, Command, CredentialId, Enrolment, Epoch, OrderCommand, Origin, Sha256, Threshold};
use warifu_testkit::{DAY, World, name, node};

use crate::roster::{moved, replacement, revise};
use crate::support::{Steps as _, enrolment};

pub(crate) fn holder(number: u64) -> Enrolment {
    enrolment(number, &format!("dr-{number}"))
}

pub(crate) fn id(number: u64) -> CredentialId {
    holder(number).credential
}

pub(crate) fn enqueue(world: &mut World, numbers: &[u64]) {
    let order = world.generation_order(numbers.iter().copied().map(holder).collect(), 2048);
    world.must(Command::Order(order));
}

pub(crate) fn queue(world: &World) -> GenerationRecord {
    world.store.generation().unwrap()
}

pub(crate) fn queued(numbers: &[u64]) -> World {
    let mut world = World::founded();
    enqueue(&mut world, numbers);
    world
}

fn log(world: &mut World, node: u8, step: GenerationStep) {
    world.must(world.generation_step(node, step));
}

#[track_caller]
fn refuses(world: &mut World, code: &str, node: u8, step: GenerationStep) {
    world.refuses(step.kind(), code, world.generation_step(node, step));
}

pub(crate) fn abort() -> GenerationStep {
    Abort { cause: GenerationFailure::Silence, suspects: [9, 2, 2].map(node).into() }
}

#[test]
fn unfit_orders_are_refused() {
    let mut world = queued(&[1]);
    for (numbers, bits, code) in [
        (2..2, 2048, "too-large"),
        (2..19, 2048, "too-large"),
        (2..3, 4096, "malformed"),
        (2..3, 512, "malformed"),
        (1..2, 2048, "credential-exists"),
    ] {
        let order = world.generation_order(numbers.map(holder).collect(), bits);
        world.refuses(code, code, Command::Order(order));
    }
    let command = OrderCommand::GenerateRsaKeys { enrolments: vec![holder(2)], bits: 2048 };
    world.refuses_order("no roster", "malformed", command);
    let order = world.generation_order(vec![holder(2)], 3072);
    world.refuses("one officer", "approvals-missing", Command::Order(world.approve(order.body.clone(), &["so-1"])));
    let mut same_id = order.body.clone();
    same_id.id = world.credential(id(1)).enrolled_by;
    world.refuses("a queued order's id", "order-replayed", Command::Order(world.approve(same_id, &["so-1", "so-2"])));
    world.put(table::GENERATION, &[], encode(&GenerationRecord { queued: QUEUE_KEYS_MAX, ..queue(&world) }));
    world.refuses("a full queue", "too-large", Command::Order(order.clone()));
    revise(&mut world, replacement(5, 1));
    world.refuses("an earlier roster", "object-version-moved", Command::Order(order));

    let mut world = World::founded_with(|body| body.threshold = Threshold(4));
    let order = world.generation_order(vec![holder(1)], 2048);
    world.refuses("4 of 5", "malformed", Command::Order(order));
}

#[test]
fn key_is_activated_by_the_last_of_all_confirmations() {
    let mut world = queued(&[1, 2]);
    let start = world.generation_step(1, Start);
    let started = world.apply(start.clone()).index;
    let confirm = world.confirmation_of(0);
    let Confirm { context, key } = confirm.clone() else { unreachable!() };
    refuses(&mut world, "ceremony-step", 1, confirm.clone());
    refuses(&mut world, "node-unknown", 9, abort());
    world.all_nodes_log(&Join);
    refuses(&mut world, "ceremony-duplicate", 1, Join);
    refuses(&mut world, "malformed", 1, Confirm { context: Sha256::new([1; 32]), key });
    refuses(&mut world, "malformed", 1, Confirm { context, key: Blob(vec![1]) });
    (1..=4).for_each(|node| log(&mut world, node, confirm.clone()));
    refuses(&mut world, "ceremony-duplicate", 4, confirm.clone());
    assert_eq!(world.credential(id(1)).key, None);
    let late_abort = world.generation_step(1, abort());

    log(&mut world, 5, confirm);
    let record = world.credential(id(1));
    assert_eq!(
        (record.state, record.origin, record.share_nodes.len()),
        (CredentialState::Generated, Origin::Generated, 5)
    );
    assert_eq!((record.epoch_made.index, queue(&world).queued), (started, 1));
    world.refuses("a replayed start", "ceremony-step", start);

    // The same modulus again, for the next holder.
    world.begin_generation();
    world.refuses("of the earlier attempt", "ceremony-step", late_abort);
    world.all_nodes_log(&world.confirmation_of(0));
    assert_eq!((world.credential(id(2)).key, queue(&world).failed_attempts()), (None, 1));
}

#[test]
fn unequal_confirmations_make_the_attempt_void() {
    let mut world = queued(&[1]);
    world.begin_generation();
    let [one, other] = [0, 1].map(|key| world.confirmation_of(key));
    (1..=4).for_each(|node| log(&mut world, node, one.clone()));
    let is_over = |world: &World, epoch| world.store.is_epoch_over(&world.credential(id(1)), Epoch(epoch)).unwrap();
    assert!(!is_over(&world, 1));
    log(&mut world, 5, other);
    assert_eq!(queue(&world).void.unwrap().cause, GenerationFailure::CheckFailed);
    assert!(world.credential(id(1)).key.is_none() && is_over(&world, 1) && !is_over(&world, 2));
}

#[test]
fn late_member_costs_attempt_unlike_absent_one() {
    let mut world = queued(&[1]);
    log(&mut world, 1, Start);
    (1..=4).for_each(|node| log(&mut world, node, Join));
    refuses(&mut world, "ceremony-not-overdue", 1, Overdue);
    world.now = world.now.plus(60_000);
    log(&mut world, 1, Overdue);
    assert_eq!((queue(&world).failed_attempts(), queue(&world).void.unwrap().suspects), (0, vec![node(5)]));
    refuses(&mut world, "ceremony-step", 5, Join);

    world.now = world.now.plus(60_000);
    world.begin_generation();
    world.now = world.now.plus(59 * 60_000);
    refuses(&mut world, "ceremony-not-overdue", 1, Overdue);
    world.now = world.now.plus(60_000);
    log(&mut world, 1, Overdue);
    assert_eq!(queue(&world).failed_attempts(), 1);
}

#[test]
fn generation_gives_up_after_eight_attempts() {
    let (mut world, mut pauses) = (queued(&[1]), Vec::new());
    for attempt in 1..=8 {
        world.begin_generation();
        log(&mut world, 3, abort());
        refuses(&mut world, if attempt < 8 { "ceremony-not-overdue" } else { "ceremony-step" }, 1, Start);
        let void = queue(&world).void.unwrap();
        assert_eq!((void.reported_by, void.suspects), (node(3), vec![node(2)]));
        pauses.push(void.paused_until.distance(world.now) / 60_000);
        world.now = void.paused_until;
    }
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
    assert_is_empty(&world);
    let abandoned = |now| world.store.generation().unwrap().status(now).abandoned.map(|keys| keys.count);
    assert_eq!([world.now, world.now.plus(DAY)].map(abandoned), [Some(1), None]);
    world.generate_as_if(holder(1), 0);
    assert_eq!((queue(&world).void, queue(&world).failed_attempts()), (None, 0));
}

#[test]
fn void_attempts_are_forgotten_after_a_day_with_an_empty_queue() {
    for (days, is_emptied, is_kept) in [(0, true, true), (2, false, true), (2, true, false)] {
        let mut world = queued(&[1]);
        world.begin_generation();
        log(&mut world, 3, abort());
        if is_emptied {
            world.must_order(OrderCommand::Destroy { credential: id(1) });
        }
        world.now = world.now.plus(days * DAY);
        enqueue(&mut world, &[2]);
        assert_eq!(queue(&world).void.is_some(), is_kept, "{days} {is_emptied}");
    }
}

#[test]
fn name_waits_as_long_as_its_key_is_queued() {
    let mut world = queued(&[1]);
    let names = vec![Naming::Holder { credential: id(1), kanji: "医療 花子".parse().ok(), kana: None }];
    world.must_order(OrderCommand::RecordNames { names, with_keys: true });
    let names_after_weeks = |world: &mut World, next| {
        world.now = world.now.plus(15 * DAY);
        enqueue(world, &[next]);
        world.records_in(table::HOLDER_NAMES)
    };
    assert_eq!(names_after_weeks(&mut world, 2), 1);
    revise(&mut world, replacement(5, 1));
    assert_eq!(names_after_weeks(&mut world, 3), 1, "it waits for a new approval");
}

fn assert_is_empty(world: &World) {
    let tables = [table::CREDENTIAL, table::HOLDER, table::HISTORY, table::GENERATION_QUEUE, table::GENERATION_PLACE];
    assert_eq!(
        (tables.map(|table| world.records_in(table)), queue(world).queued, queue(world).attempts.pop()),
        ([0; 5], 0, None)
    );
}

#[test]
fn stop_takes_a_key_out_of_the_queue() {
    let mut world = queued(&[1, 2, 3]);
    world.begin_generation();
    world.must_order(OrderCommand::Destroy { credential: id(2) });
    assert!(queue(&world).attempts.len() == 1);
    world.must_order(OrderCommand::Revoke { credential: id(1) });
    assert_eq!((queue(&world).attempts.pop(), queue(&world).queued), (None, 1));
    world.begin_generation();
    world.all_nodes_log(&world.confirmation_of(0));
    let states = [1, 2, 3].map(|number| world.credential(id(number)).state);
    assert_eq!(states, [CredentialState::Revoked, CredentialState::Destroyed, CredentialState::Generated]);
    assert!(world.store.is_epoch_over(&world.credential(id(1)), Epoch(1)).unwrap());
}

#[test]
fn origin_proof_verifies_only_its_key_across_rosters() {
    let mut world = World::founded();
    world.must_order(moved(&world));
    let [proof, other] = [1, 2].map(|number| world.generate_as_if(holder(number), number as usize));
    revise(&mut world, replacement(5, 1));
    let known = revisions(&world.genesis, &world.store.roster_orders(0, 9).unwrap()).unwrap();
    let [key, other_key] = [1, 2].map(|number| Sha256::new(world.group_key(id(number))));
    let verify = |proof: &OriginProof, key| verify_origin(&known, proof, (id(1), Some(&name("dr-1"))), key);
    let edited = |edit: &dyn Fn(&mut OriginProof)| {
        let mut proof = proof.clone();
        edit(&mut proof);
        verify(&proof, key)
    };
    assert_eq!(verify(&proof, key), Ok((1..=5).map(node).collect()));
    assert_eq!(world.store.origin_digests(None, 9).unwrap(), [(id(1), proof.digest()), (id(2), other.digest())]);
    assert_eq!(world.store.origin_digests(Some(id(1)), 9).unwrap(), [(id(2), other.digest())]);
    for (result, expected) in [
        (verify(&proof, other_key), OriginError::OtherKey),
        (verify_origin(&known, &other, (id(1), None), other_key), OriginError::OtherHolder),
        (verify_origin(&known, &proof, (id(1), Some(&name("dr-2"))), key), OriginError::OtherHolder),
        (verify_origin(&known[..1], &proof, (id(1), None), key), OriginError::NotOrdered),
        (edited(&|proof| proof.order.approvals.truncate(1)), OriginError::NotOrdered),
        (edited(&|proof| proof.signatures.truncate(4)), OriginError::Confirmations { present: 4, needed: 5 }),
        (edited(&|proof| proof.signatures[4] = other.signatures[4].clone()), OriginError::Unconfirmed(node(5))),
        (edited(&|proof| proof.epoch.0 += 1), OriginError::Unconfirmed(node(1))),
        (
            verify(&OriginProof { key: other.key.clone(), ..proof.clone() }, other_key),
            OriginError::Unconfirmed(node(1)),
        ),
    ] {
        assert_eq!(result, Err(expected));
    }
}
