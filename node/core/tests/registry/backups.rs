//! The record of backup points.

use warifu_core::registry::{Registry as _, backups};
use warifu_protocol::Command;
use warifu_protocol::backup::{BackupStep, POINT_PATIENCE_MILLIS};
use warifu_testkit::{DAY, World, identity, node};

use crate::inbox::upgraded;
use crate::roster::replacement;

fn step(world: &World, site: u8, step: BackupStep) -> Command {
    Command::Backup(identity(world.cluster(), site).sign(step))
}

pub(crate) fn open(world: &mut World, site: u8) -> u64 {
    let latest = |world: &World| backups(&world.store).unwrap().latest().map_or(0, |point| point.index);
    world.must(step(world, site, BackupStep::Open { after: latest(world) }));
    latest(world)
}

fn recoverable(world: &World) -> Option<u64> {
    backups(&world.store).unwrap().recoverable(&world.store.cluster().unwrap()).map(|point| point.index)
}

#[test]
fn a_point_counts_while_t_plus_f_present_stores_have_it() {
    let mut world = upgraded(World::founded());
    let point = open(&mut world, 1);
    for site in 1..=4 {
        assert_eq!(recoverable(&world), None);
        world.must(step(&world, site, BackupStep::Stored { point }));
    }
    open(&mut world, 1);
    assert_eq!(recoverable(&world), Some(point));
    world.must(step(&world, 4, BackupStep::Lost { point }));
    world.refuses("a replay", "order-replayed", step(&world, 4, BackupStep::Stored { point }));
    assert_eq!(recoverable(&world), None);
    world.must(step(&world, 5, BackupStep::Stored { point }));
    assert_eq!(recoverable(&world), Some(point));
    world.must_order(replacement(5, 1));
    assert_eq!(recoverable(&world), None);
}

#[test]
fn one_node_can_neither_supersede_every_point_nor_speak_for_another() {
    let mut world = upgraded(World::founded());
    let after = open(&mut world, 1);
    world.refuses("its second", "order-replayed", step(&world, 1, BackupStep::Open { after }));
    world.refuses("an outdated one", "order-replayed", step(&world, 2, BackupStep::Open { after: 0 }));
    world.refuses("a future drill", "order-replayed", step(&world, 2, BackupStep::Drilled { at: world.now.plus(DAY) }));
    let mut forged = identity(world.cluster(), 1).sign(BackupStep::Stored { point: after });
    forged.node = node(2);
    world.refuses("another's name", "signature-invalid", Command::Backup(forged));
    world.now = world.now.plus(POINT_PATIENCE_MILLIS);
    open(&mut world, 1);
}
