//! A dealing is opened only under the roster that its tool knew.

use warifu_core::registry::Registry as _;
use warifu_protocol::{Command, KeyMaking, LogEntry, ObjectVersion, OrderCommand, OrderId, Refusal, Sha256};
use warifu_testkit::World;

use crate::generation::holder;
use crate::support::{Steps as _, key_to_deal};

/// An order that deals one key.
pub(crate) fn dealt_key(number: u8, made: KeyMaking) -> OrderCommand {
    OrderCommand::DealKeys { keys: vec![key_to_deal(holder(number.into()), Sha256::new([number; 32]), made)] }
}

fn dealing(world: &mut World, id: OrderId, number: u8) -> Command {
    let command = dealt_key(number, KeyMaking::Dealt);
    Command::Order(world.approved_with(command, &["so-1", "so-2"], |body| body.id = id))
}

#[test]
fn dealing_for_old_roster_is_refused_after_upgrade() {
    let mut world = World::legacy_at(3);
    world.must_order(OrderCommand::SetMinorityThreshold { allowed: true });
    let (written, current) = (ObjectVersion(1), ObjectVersion(2));
    assert_eq!(world.store.cluster().unwrap().roster_version, current);
    let outdated = dealing(&mut world, OrderId::of_dealing(written, [1; 8]), 1);
    for version in [2, 3] {
        let entry = LogEntry::new(world.now, outdated.clone()).in_version(version).encode().unwrap();
        let refusal = world.refuses_bytes("whatever version the leader writes", "object-version-moved", entry, false);
        assert_eq!(refusal, Refusal::ObjectVersionMoved { written, current });
    }
    let of_today = dealing(&mut world, OrderId::of_dealing(current, [2; 8]), 2);
    world.must(of_today);
    let of_no_roster = dealing(&mut world, OrderId::new([3; 16]), 3);
    world.must(of_no_roster);

    // A stored log of version 2 took it.
    world.use_version(2);
    world.must(outdated);
}

#[test]
fn the_identifier_of_a_dealing_keeps_its_bytes() {
    let id = OrderId::of_dealing(ObjectVersion(0x01_02_03), [0xaa; 8]);
    assert_eq!(id.to_string(), "6465616c33010203aaaaaaaaaaaaaaaa");
}
