//! Queued keys while the log is at version 5, where some nodes run a program with other messages. The tests log the
//! steps of such nodes themselves.

use warifu_core::ceremony::GenerationEffect;
use warifu_core::registry::{GenerationRecord, log_version, table};
use warifu_protocol::generation::GenerationStep::{Abort, Join, Overdue, Start};
use warifu_protocol::generation::{ATTEMPTS_MAX, GenerationFailure};
use warifu_protocol::genesis::FORMAT_STRICT;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Command, Epoch, LOG_ENTRY_VERSION};
use warifu_testkit::World;
use warifu_testkit::sites::Sites;

use crate::generation::{abort, enqueue, holder, id, queue};
use crate::support::{Steps as _, two_of_three};
use crate::versions::started;

/// Longer than the time to join an attempt, and the grace after it.
const OVERDUE_TICKS: usize = 120;

fn at_version_5() -> World {
    World::founded_with(|body| {
        two_of_three(body);
        body.format = FORMAT_STRICT;
    })
}

fn with_order() -> World {
    let mut world = at_version_5();
    enqueue(&mut world, &[1]);
    world
}

fn upgrade(world: &mut World, numbers: &[u8]) {
    for number in numbers {
        world.must(started(world, *number, 1, LOG_ENTRY_VERSION));
    }
}

fn tick(all: &mut Sites, ticks: usize) {
    (0..ticks).for_each(|_| all.generation_tick());
}

#[test]
fn upgraded_leader_starts_no_attempt_until_version_6() {
    let mut all = Sites::of(with_order());
    upgrade(&mut all.world, &[1, 2]);
    tick(&mut all, 10);
    assert_eq!(queue(&all.world), GenerationRecord { queued: 1, ..GenerationRecord::default() });
    upgrade(&mut all.world, &[3]);
    assert_eq!(all.generate_until(|all| queue(&all.world).attempts.len() == 1), 1);
}

#[test]
fn slow_upgrade_costs_no_key_and_leaves_no_pause() {
    let mut all = Sites::of(with_order());
    upgrade(&mut all.world, &[3]);
    (all.site(1).is_up, all.site(2).is_up) = (false, false);
    for _ in 0..2 * ATTEMPTS_MAX {
        all.world.now = queue(&all.world).void.map_or(all.world.now, |void| void.paused_until);
        for (number, step) in [(1, Start), (1, Join), (2, Join)] {
            all.world.must(all.world.generation_step(number, step));
        }
        tick(&mut all, OVERDUE_TICKS);
        all.world.must(all.world.generation_step(1, Overdue));
    }
    let record = queue(&all.world);
    assert_eq!((record.queued, record.failed_attempts(), all.site(3).inputs.recorded_epoch), (1, 0, Epoch(0)));
    assert_eq!(record.void.unwrap().paused_until.distance(all.world.now), 60 * 60_000);

    upgrade(&mut all.world, &[1, 2]);
    (all.site(1).is_up, all.site(2).is_up) = (true, true);
    assert!(all.generate_until(|all| all.round.is_some()) < 10, "all have joined at once");
    assert_eq!(queue(&all.world).void, None);
}

#[test]
fn upgraded_site_lets_the_others_complete_a_key_that_it_had_confirmed() {
    let mut all = Sites::of(with_order());
    all.world.begin_generation();
    let confirm = all.world.confirmation_of(0);
    all.world.must(all.world.generation_step(3, confirm.clone()));
    upgrade(&mut all.world, &[3]);
    all.site(3).inputs.recorded_epoch = Epoch(1);
    for number in [1, 2] {
        assert_eq!(all.sites[&3].generation_step(&all.world.store), []);
        all.world.must(all.world.generation_step(number, confirm.clone()));
    }
    assert_eq!(all.sites[&3].generation_step(&all.world.store), [], "it keeps its shares");
    assert_eq!(all.world.credential(id(1)).state, CredentialState::Generated);
}

#[test]
fn last_attempt_for_a_key_ends_uncounted_if_the_log_moves_on_first() {
    let mut all = Sites::of(with_order());
    for _ in 1..ATTEMPTS_MAX {
        all.world.begin_generation();
        all.world.must(all.world.generation_step(3, abort()));
        all.world.now = queue(&all.world).void.unwrap().paused_until;
    }
    all.world.begin_generation();
    let epoch = queue(&all.world).attempts.remove(0).epoch;
    upgrade(&mut all.world, &[1, 2]);
    tick(&mut all, OVERDUE_TICKS);
    assert!(queue(&all.world).attempts.len() == 1, "no upgraded site aborts");

    upgrade(&mut all.world, &[3]);
    let expected =
        GenerationRecord { queued: 1, failures: [(id(1), ATTEMPTS_MAX - 1)].into(), ..GenerationRecord::default() };
    assert_eq!(queue(&all.world), expected);
    assert_eq!(all.sites[&2].generation_step(&all.world.store), [GenerationEffect::Erase(id(1), epoch)]);
}

#[test]
fn move_to_version_6_counts_the_queued_keys_by_their_size() {
    let mut world = with_order();
    let longer = world.generation_order(vec![holder(2), holder(3)], 3072);
    world.must(Command::Order(longer));
    upgrade(&mut world, &[1, 2, 3]);
    assert_eq!((queue(&world).queued, queue(&world).queued_3072), (3, 2));
}

#[test]
fn only_the_move_to_version_6_ends_the_pause() {
    let mut world = with_order();
    let void = |world: &mut World| {
        world.must(world.generation_step(1, Start));
        world.must(world.generation_step(1, abort()));
    };
    void(&mut world);
    upgrade(&mut world, &[1, 2]);
    world.refuses("at version 5", "ceremony-not-overdue", world.generation_step(1, Start));
    upgrade(&mut world, &[3]);
    void(&mut world);
    for number in 1..=3 {
        world.must(started(&world, number, 2, LOG_ENTRY_VERSION + 1));
    }
    assert_eq!(queue(&world).void.unwrap().count, 1);
}

#[test]
fn log_without_a_queue_gets_no_record_at_version_6() {
    let mut world = at_version_5();
    upgrade(&mut world, &[1, 2, 3]);
    assert_eq!((log_version(&world.store).unwrap(), world.records_in(table::GENERATION)), (6, 0));
}

#[test]
fn upgraded_site_reports_only_the_void_attempts_that_the_upgrade_does_not_explain() {
    for (cause, is_reported) in [(GenerationFailure::Overdue, false), (GenerationFailure::Unordered, true)] {
        let mut all = Sites::of(with_order());
        all.world.must(all.world.generation_step(1, Start));
        all.world.must(all.world.generation_step(1, Abort { cause, suspects: Vec::new() }));
        let Sites { sites, world, rng, .. } = &mut all;
        let site = &sites[&3];
        let (_, status) = site.generations.step(&site.inputs, &world.store, &site.disk, rng).unwrap();
        assert_eq!(status.void.is_some(), is_reported, "{cause:?}");
    }
}
