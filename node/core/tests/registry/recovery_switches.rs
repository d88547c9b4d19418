//! What a recovery does with next keys, switches and former keys.

use warifu_core::recovery::{JournalEntry, PlanBody, PointSummary, ReadyKey, SwitchFault};
use warifu_core::recovery_reads::ready_keys;
use warifu_core::registry::{Carried, KeyReads as _, MemoryStore, Registry as _};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Command, CredentialId, OrderCommand};
use warifu_testkit::{DAY, World, node};

use crate::backups::complete_open_point;
use crate::next_keys::NEXT;
use crate::recovery::{Disaster, claim};
use crate::recovery_orders::{fact, second_plan, state_of, text, with_rsa_key};
use crate::support::rename;

fn with_next_key() -> (World, CredentialId) {
    let (mut world, credential) = with_rsa_key();
    world.next_key_as_if(credential, NEXT, 1);
    (world, credential)
}

fn before_the_switch() -> (Disaster, CredentialId) {
    let (world, credential) = with_next_key();
    (Disaster::after(world), credential)
}

fn faults(disaster: &Disaster, body: PlanBody) -> Vec<SwitchFault> {
    disaster.signed(body).0.restrictions.failed_switches.into_iter().map(|(_, fault)| fault).collect()
}

/// Returns a credential's key in use, and its state.
fn in_use(store: &MemoryStore, credential: CredentialId) -> (KeyHandle, CredentialState) {
    (store.key_in_use(credential).unwrap(), state_of(store, credential))
}

fn is_held(store: &MemoryStore, key: KeyHandle) -> bool {
    let record = store.key_record(key).unwrap().unwrap();
    store.store_numbers().unwrap().share_nodes(&record.share_nodes) == [1, 2, 3].map(node)
}

#[test]
fn switch_survives_despite_destroyed_former_key() {
    let (mut disaster, credential) = before_the_switch();
    let order = disaster.switch(credential);
    assert_eq!(disaster.world.store.key_record(credential).unwrap().unwrap().state, CredentialState::Destroyed);
    let switched = disaster.world.credential(credential);
    disaster.world.now = disaster.world.now.plus(20 * DAY);
    assert_eq!(faults(&disaster, disaster.body(|offer| offer.journal.next_keys.clear())), []);
    for signed in [disaster.signed(disaster.body(|_| {})), second_plan(&disaster, disaster.body(|_| {}))] {
        assert_eq!(signed.0.point.keys, 2);
        let (store, carried) = disaster.derive(&signed);
        let record = store.credential(credential).unwrap().unwrap();
        assert_eq!(
            (record.state, &record.key, &record.certificate),
            (switched.state, &switched.key, &switched.certificate)
        );
        assert!(is_held(&store, NEXT) && matches!(carried[..], [Carried::Applied { .. }]));
        assert_eq!(store.credential_keys(credential).unwrap().former[0].handle, credential);
        assert_eq!(fact(&store, &order), "applied");
    }
}

#[test]
fn re_added_switch_order_keeps_new_key() {
    let (mut world, credential) = with_next_key();
    world.back_up();
    let command = world.switch_command(credential);
    let orders = [world.order(command.clone()), world.order(command)];
    world.must(Command::Order(orders[0].clone()));
    let disaster = Disaster::after(world);
    let store = disaster.state_after(PlanBody { added: orders.to_vec(), ..disaster.body(|_| {}) });
    assert_eq!(in_use(&store, credential), (NEXT, CredentialState::Certified));
    assert!(is_held(&store, NEXT));
    assert_eq!(orders.map(|order| fact(&store, &order)), ["applied", "lost"]);
}

#[test]
fn switch_to_key_newer_than_point_only_suspends() {
    let (world, credential) = with_rsa_key();
    let mut disaster = Disaster::after(world);
    disaster.world.next_key_as_if(credential, NEXT, 1);
    let later: Vec<ReadyKey> = ready_keys(&disaster.world.store).unwrap();
    let order = disaster.switch(credential);
    let text = text(&disaster);
    let (_, section) = text.split_once("These switches ONLY SUSPEND").unwrap();
    assert!(section.contains("dentist") && section.contains("she has LOST it"), "{text}");
    let lie = disaster.body(|offer| offer.journal.add_next_keys(later.clone(), offer.points[0].point.index));
    assert_eq!(faults(&disaster, lie), [SwitchFault::KeyMissing]);
    let lie = disaster.body(|offer| offer.journal.restrictions.push(claim(&order, Some(1))));
    assert_eq!(faults(&disaster, lie), [SwitchFault::KeyMissing]);
    for signed in [disaster.signed(disaster.body(|_| {})), second_plan(&disaster, disaster.body(|_| {}))] {
        let (store, carried) = disaster.derive(&signed);
        assert_eq!((state_of(&store, credential), fact(&store, &order)), (CredentialState::Suspended, "lost"));
        assert!(matches!(carried[..], [Carried::Suspended { .. }]));
    }
}

#[test]
fn certificate_not_matching_point_only_suspends() {
    let (mut disaster, credential) = before_the_switch();
    disaster.order(rename(credential, "Hanako Suzuki", "70"));
    disaster.switch(credential);
    assert!(matches!(faults(&disaster, disaster.body(|_| {}))[..], [SwitchFault::Certificate { .. }]));
    let store = disaster.recover().store;
    assert_eq!(state_of(&store, credential), CredentialState::Suspended);
    assert_eq!(ready_keys(&store).unwrap()[0].handle, NEXT);
    assert!(is_held(&store, NEXT));
}

#[test]
fn a_switch_that_no_log_would_take_only_suspends() {
    let (mut world, credential) = with_next_key();
    let listed = world.signing_ca.switch_command(&world.store, credential, 77);
    world.must_load_list(&world.signing_ca.crl(2, world.now, &[77]), 2);
    let certificate = world.credential(credential).certificate.unwrap().der;
    let of_old_key = OrderCommand::SwitchKey { credential, key: NEXT, certificate, intermediates: Vec::new() };
    let mut disaster = Disaster::after(world);
    for (command, foreseen) in [(of_old_key, 1), (listed, 0)] {
        let body = PlanBody { added: vec![disaster.world.order(command)], ..disaster.body(|_| {}) };
        assert_eq!(faults(&disaster, body.clone()).len(), foreseen);
        let store = disaster.state_after(body);
        assert_eq!(in_use(&store, credential), (credential, CredentialState::Suspended));
    }
}

#[test]
fn cancelled_key_stays_destroyed_despite_offered_switch() {
    let (mut disaster, credential) = before_the_switch();
    let command = disaster.world.switch_command(credential);
    let order = disaster.world.order(command);
    let index = Some(PointSummary::of(&disaster.point).unwrap().index + 1);
    let lie = claim(&order, index);
    disaster.note_new(OrderCommand::CancelNextKey { credential, key: NEXT }, Some(1_000));
    for (lies, state) in [(vec![], CredentialState::Certified), (vec![lie], CredentialState::Suspended)] {
        let store = disaster.state_after(disaster.body(|offer| offer.journal.restrictions.clone_from(&lies)));
        assert!(matches!(store.ended_keys(0, 9).unwrap()[..], [(_, NEXT)]));
        assert_eq!(in_use(&store, credential), (credential, state));
    }
}

#[test]
fn the_handle_of_a_cancelled_key_is_never_used_again() {
    for is_queued_at_the_point in [false, true] {
        let (mut world, credential) = with_rsa_key();
        let ordered = world.next_key_order(&[(credential, NEXT)], 2048);
        let entry = JournalEntry::of_order(&world.store, ordered.clone(), Some(1)).unwrap();
        assert!(matches!(entry, JournalEntry::Other(lost) if lost.summary == "next-keys-ordered: dentist"));
        if is_queued_at_the_point {
            world.must(Command::Order(ordered.clone()));
        }
        let mut disaster = Disaster::after(world);
        disaster.world.apply(Command::Order(ordered));
        disaster.order(OrderCommand::CancelNextKey { credential, key: NEXT });
        let mut world = disaster.recover();
        assert_eq!(world.store.credential_keys(credential).unwrap().next, None);
        let again = world.next_key_order(&[(credential, NEXT)], 2048);
        world.refuses("the same handle", "credential-exists", Command::Order(again));
    }
}

#[test]
fn stops_on_either_side_of_the_switch_hold_for_both_keys() {
    let (mut disaster, credential) = before_the_switch();
    disaster.order(OrderCommand::Suspend { credential });
    disaster.switch(credential);
    let store = disaster.state_after(disaster.body(|_| {}));
    assert_eq!(in_use(&store, credential), (NEXT, CredentialState::Suspended));
    assert!(!store.credential_keys(credential).unwrap().former[0].is_routine);
    disaster.order(OrderCommand::Destroy { credential });
    let keys = disaster.recover().store.key_records(None, 9).unwrap();
    assert_eq!(Vec::from_iter(keys.iter().map(|(_, record)| record.state)), [CredentialState::Destroyed; 2]);
}

#[test]
fn an_offer_without_next_keys_has_the_released_form() {
    let body = Disaster::after(with_rsa_key().0).body(|_| {});
    assert!(!serde_json::to_string(&body).unwrap().contains("next_keys"));
}

#[test]
fn one_site_cannot_pass_an_earlier_switch_off_as_a_later_one() {
    for is_expired in [false, true] {
        let (mut earlier, credential) = before_the_switch();
        let order = earlier.switch(credential);
        if is_expired {
            earlier.journal.clear();
            earlier.world.now = order.body.not_after.plus(DAY);
        }
        complete_open_point(&mut earlier.world);
        let disaster = Disaster { journal: earlier.journal, ..Disaster::after(earlier.world) };
        for index in [None, Some(1_000)] {
            let signed = disaster.signed(disaster.body(|offer| offer.journal.restrictions.push(claim(&order, index))));
            assert_eq!(signed.0.restrictions.failed_switches, []);
            assert_eq!(state_of(&disaster.derive(&signed).0, credential), CredentialState::Certified);
        }
    }
}

#[test]
fn a_lost_key_that_the_point_has_queued_needs_no_second_order() {
    let (mut world, credential) = with_rsa_key();
    crate::next_keys::order_next(&mut world, credential, NEXT);
    let mut disaster = Disaster::after(world);
    disaster.world.generate_queued(1);
    disaster.switch(credential);
    assert!(text(&disaster).contains("if its order is still queued"));
    let next = disaster.recover().store.credential_keys(credential).unwrap().next.unwrap();
    assert_eq!((next.handle, next.generated), (NEXT, None));
}
