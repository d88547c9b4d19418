//! A dealing is opened only under the roster that its tool knew.

use warifu_core::registry::Registry as _;
use warifu_protocol::{
    Command, CredentialId, Enrolment, KeyMaking, KeyToDeal, LogEntry, ObjectVersion, OrderBody, OrderCommand, OrderId,
    Refusal, Sha256, SubjectFields,
};
use warifu_testkit::{World, name};

fn dealing(world: &mut World, id: OrderId, holder: u8) -> Command {
    let enrolment = Enrolment {
        credential: CredentialId::new([holder; 16]),
        holder: name(&format!("doctor-{holder}")),
        subject: SubjectFields::new("JP", None, "Taro Yamada", "123456").unwrap(),
    };
    let (key, made) = (Sha256::new([holder; 32]), KeyMaking::Dealt);
    let keys = vec![KeyToDeal { enrolment, key, bits: 2048, made, certificate: None, intermediates: Vec::new() }];
    let body = OrderBody { id, ..world.order_body(OrderCommand::DealKeys { keys }) };
    Command::Order(world.approve(body, &["so-1", "so-2"]))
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
