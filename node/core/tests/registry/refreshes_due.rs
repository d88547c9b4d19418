//! Automatic refreshes: the keys that are due, and the nodes that may open a refresh.

use warifu_core::registry::{Holding, RefreshCause, RefreshRules, Registry, RepairRecord, encode, key, table};
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    BootId, Command, CredentialId, Epoch, EpochReceipt, EpochRetired, LogEntry, NodeSigned, OrderCommand, RefreshStart,
    Refusal,
};
use warifu_testkit::{HOUR, World, change, identity, node};

use crate::roster::{leaves, replacement, with_node, without};
use crate::support::{Steps as _, policy, two_keys_at_started_nodes};

fn start(world: &World, by: u8, credentials: &[CredentialId]) -> Command {
    Command::RefreshStarted(identity(world.cluster(), by).sign(RefreshStart { credentials: credentials.to_vec() }))
}

/// Its shares are newer than all that is in the log.
fn as_if_refreshed(world: &mut World, id: CredentialId) {
    let index = world.entries.len() as u64 + 1;
    world.edit_credential(id, |record| record.epoch_made.index = index);
}

fn cause(world: &World, id: CredentialId) -> Option<RefreshCause> {
    RefreshRules::read(&world.store).unwrap().cause(&world.credential(id))
}

#[test]
fn node_removal_makes_only_its_keys_due() {
    let (mut world, [first, second]) = two_keys_at_started_nodes();
    let early = start(&world, 1, &[first]);
    world.refuses("that is not due", "refresh-not-due", early.clone());
    // Of the second key, the node that goes was never given a share.
    let mut record = world.credential(second);
    record.epoch_made.given.retain(|given| *given != node(5));
    record.share_nodes.retain(|holding| holding.node != node(5));
    world.put_credential(second, &record);
    world.must_order(without(&world, 5));
    assert_eq!((cause(&world, first), cause(&world, second)), (Some(RefreshCause::ShareNodeRemoved(node(5))), None));

    let Command::RefreshStarted(mut forged) = early.clone() else { panic!("a start") };
    let in_anothers_name = NodeSigned { node: node(2), ..forged.clone() };
    forged.signature.0[3] ^= 1;
    for (case, code, command) in [
        ("with a forged signature", "signature-invalid", Command::RefreshStarted(forged)),
        ("in another's name", "signature-invalid", Command::RefreshStarted(in_anothers_name)),
        ("by the removed node", "node-unknown", start(&world, 5, &[first])),
        ("of nothing", "too-large", start(&world, 1, &[])),
        ("of one twice", "too-large", start(&world, 1, &[first, first])),
        ("of one that is not due beside one that is", "refresh-not-due", start(&world, 1, &[first, second])),
        ("of one that is not there", "credential-unknown", start(&world, 1, &[CredentialId::new([0xff; 16])])),
    ] {
        world.refuses(case, code, command);
    }
    let Applied::CeremonyStarted(ceremony) = world.must(early.clone()) else { panic!("no ceremony") };
    let record = world.store.ceremony(ceremony).unwrap().unwrap();
    assert_eq!((record.opened_by, record.participants), (Some(node(1)), [1, 2, 3, 4].map(node).to_vec()));
    world.refuses("again", "credential-in-ceremony", early);
    world.refuses("of one that is being refreshed", "credential-in-ceremony", start(&world, 2, &[first]));
}

#[test]
fn keys_of_lost_store_are_due_after_repair() {
    let (mut world, [first, second]) = two_keys_at_started_nodes();
    // Of the second key, the lost store had no share.
    world.edit_credential(second, |record| record.epoch_made.given.retain(|given| *given != node(5)));
    world.must_order(replacement(5, 1));
    assert_eq!((cause(&world, first), cause(&world, second)), (None, None), "before the site has a share again");

    let store_number = world.store.cluster().unwrap().store_number(node(5));
    for id in [first, second] {
        let mut record = world.credential(id);
        record.share_nodes.retain(|holding| holding.node != node(5));
        record.share_nodes.push(Holding { node: node(5), store_number });
        world.put_credential(id, &record);
    }
    let epoch = world.credential(second).epoch;
    let repair = RepairRecord {
        receiver: node(5),
        boot: BootId::new([5; 16]),
        store_number,
        credentials: vec![(second, epoch)],
        candidates: [1, 2, 3, 4].map(node).to_vec(),
        demerits: vec![0; 4],
        attempt: 1,
        helpers: [1, 2, 3].map(node).to_vec(),
        committed: Vec::new(),
        deadline: world.now,
    };
    assert_eq!((cause(&world, first), cause(&world, second)), (Some(RefreshCause::StoreReplaced(node(5))), None));
    world.put(table::REPAIR, &[7; 16], encode(&repair));
    assert_eq!(cause(&world, first), None, "while the site is being given others");
    change(&mut world.store, |state| state.delete(key(table::REPAIR, &[&[7; 16]])));
    assert_eq!(cause(&world, first), Some(RefreshCause::StoreReplaced(node(5))));
    as_if_refreshed(&mut world, first);
    assert_eq!(cause(&world, first), None, "its shares were made after the store was lost");
}

#[test]
fn a_key_that_is_stopped_for_good_is_not_due() {
    let (mut world, [first, _]) = two_keys_at_started_nodes();
    world.must_order(without(&world, 5));
    world.must_order(OrderCommand::Revoke { credential: first });
    assert_eq!(cause(&world, first), None);
    world.refuses("of a revoked one", "refresh-not-due", start(&world, 1, &[first]));
}

#[test]
fn no_more_refreshes_without_an_order_are_open_than_may_be() {
    let (mut world, ids) = two_keys_at_started_nodes();
    let third = CredentialId::new([0xee; 16]);
    world.put_credential(third, &world.credential(ids[0]));
    world.must_order(without(&world, 5));
    for id in ids {
        world.must(start(&world, 1, &[id]));
    }
    world.refuses("a third", "too-large", start(&world, 2, &[third]));
}

#[test]
fn refresh_order_makes_only_keys_in_scope_due() {
    let (mut world, [first, second]) = two_keys_at_started_nodes();
    world.edit_credential(second, |record| record.epoch_made.given.retain(|given| *given != node(3)));
    world.refuses_order("of an unknown node", "node-unknown", OrderCommand::RefreshAll { held_by: Some(node(9)) });
    world.must_order(OrderCommand::RefreshAll { held_by: Some(node(3)) });
    assert_eq!((cause(&world, first), cause(&world, second)), (Some(RefreshCause::Ordered), None));
    world.must_order(OrderCommand::RefreshAll { held_by: None });
    assert_eq!(cause(&world, second), Some(RefreshCause::Ordered));
    for id in [first, second] {
        as_if_refreshed(&mut world, id);
        assert_eq!(cause(&world, id), None, "its shares were made after the order");
    }
}

#[test]
fn shares_are_due_at_the_age_that_the_policy_names() {
    let (mut world, [first, _]) = two_keys_at_started_nodes();
    world.must_order(policy(|policy| policy.refresh_after_millis = HOUR));
    assert_eq!(cause(&world, first), None);
    world.pass_to(world.credential(first).epoch_made.at.plus(HOUR - 1));
    assert_eq!(cause(&world, first), None, "a millisecond before");
    world.now = world.now.plus(1);
    world.must(start(&world, 4, &[first]));
    world.must_order(policy(|policy| policy.refresh_after_millis = 0));
    assert_eq!(cause(&world, first), None);
    for (case, millis) in [("in a blink", 999), ("never in a lifetime", u64::MAX)] {
        world.refuses_order(case, "policy-refused", policy(|policy| policy.refresh_after_millis = millis));
    }
}

#[test]
fn default_refresh_age_is_90_days_from_version_6() {
    let (mut world, [first, _]) = two_keys_at_started_nodes();
    world.use_version(6);
    world.now = world.credential(first).epoch_made.at.plus(90 * 24 * HOUR - 1);
    world.must_order(policy(|policy| policy.refresh_after_millis = 0));
    assert_eq!(cause(&world, first), None, "a millisecond before");
    world.pass_to(world.now.plus(1));
    assert_eq!(cause(&world, first), Some(RefreshCause::Age));
    world.use_version(5);
    assert_eq!(cause(&world, first), None, "a stored log replays as it was applied");
}

#[test]
fn ended_refresh_cannot_be_replayed() {
    let (mut world, [first, _]) = two_keys_at_started_nodes();
    world.must_order(policy(|policy| policy.refresh_after_millis = HOUR));
    world.pass_to(world.credential(first).epoch_made.at.plus(HOUR));
    let before = world.entries.len();
    let Applied::CeremonyStarted(ceremony) = world.must(start(&world, 1, &[first])) else { panic!("no ceremony") };
    let package = world.credential(first).key.unwrap().public_key_package;
    world.run_ceremony_as(ceremony, |_| package.clone());
    let attempt = world.store.ceremony(ceremony).unwrap().unwrap().attempt;
    for number in 1..=5 {
        let receipt = identity(world.cluster(), number).sign(EpochReceipt { ceremony, attempt });
        world.must(Command::EpochReceived(receipt));
    }
    let retired = identity(world.cluster(), 1).sign(EpochRetired { ceremony, attempt });
    world.must(Command::EpochRetired(retired));
    let refreshed = world.credential(first);
    assert_eq!((refreshed.epoch, refreshed.previous.is_none()), (Epoch(2), true));

    world.now = refreshed.epoch_made.at.plus(HOUR);
    let replayed: Vec<Command> =
        world.entries[before..].iter().map(|entry| LogEntry::decode(entry).unwrap().command).collect();
    for command in replayed {
        world.apply(command);
    }
    assert_eq!(world.credential(first).epoch, Epoch(2), "nobody has shares of a third");
}

#[test]
fn removed_node_identifier_is_reusable_only_after_refresh() {
    let (mut world, ids) = two_keys_at_started_nodes();
    leaves(&mut world, 5);
    let refusal = world.refuses_order("at once", "refresh-pending", with_node(&world, 5));
    assert_eq!(refusal, Refusal::RefreshPending { node: node(5), credential: ids[0] });
    for id in ids {
        world.edit_credential(id, |record| record.epoch_made.given = [1, 2, 3, 4].map(node).to_vec());
    }
    world.must_order(with_node(&world, 5));
}

#[test]
fn confirmation_of_a_leaving_node_does_not_count() {
    let (mut world, ids) = two_keys_at_started_nodes();
    leaves(&mut world, 4);
    let Applied::CeremonyStarted(ceremony) = world.must(start(&world, 1, &ids)) else { panic!("no ceremony") };
    // Its disk is lost in the middle of it: another store must not inherit what went to the old one, and three are too
    // few to refresh.
    world.must_order(replacement(5, 1));
    assert_eq!(world.store.ceremony(ceremony).unwrap(), None, "nothing of it counts");
    let stores = world.store.store_numbers().unwrap();
    for id in ids {
        let record = world.credential(id);
        assert_eq!((record.epoch, stores.share_nodes(&record.share_nodes)), (Epoch(1), [1, 2, 3].map(node).to_vec()));
        assert_eq!(world.store.ceremony_of(id).unwrap(), None, "a repair need not wait");
    }
}
