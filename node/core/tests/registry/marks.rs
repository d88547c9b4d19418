//! The reasons of stops, and the marks of leaked keys.

use rcgen::RevocationReason;
use warifu_core::registry::{KeyReads as _, Registry as _, StopStatus, check_stop, is_key_marked, stop_record, table};
use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, OrderedReason, StopReason};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    Command, CredentialChange, CredentialId, KeyMaking, LOG_ENTRY_VERSION, OrderCommand, Refusal, Sha256, StopCommand,
};
use warifu_testkit::{HOUR, Holder, World};

use crate::next_keys::{NEXT, switch};
use crate::recovery::Disaster;
use crate::support::{Steps as _, enrolment, key_to_deal};

const NEW_SERIAL: u64 = 777_001;

fn ready() -> (World, [Holder; 2]) {
    let (mut world, holders) = World::ready();
    (1..=5).for_each(|number| world.must_start(number));
    (world, holders)
}

fn key_of(world: &World, credential: CredentialId) -> Sha256 {
    world.credential(credential).key_id().unwrap()
}

fn is_marked(world: &World, key: Sha256) -> bool {
    is_key_marked(&world.store, key).unwrap()
}

fn leak(stop: CredentialStop, credential: CredentialId, key: LeakedKey) -> OrderCommand {
    stop.order(credential, Some(OrderedReason::Leak(key)))
}

fn withdrawal(world: &World, credential: CredentialId, key: Sha256) -> OrderCommand {
    let entries = stop_record(&world.store, credential).unwrap().entries_of(key);
    OrderCommand::WithdrawMark { credential, key, entries }
}

fn list(world: &mut World, serials: &[u64], reason: RevocationReason) {
    let number = 1_000 + world.fresh();
    world.must_load_signing_reasons(number, &Vec::from_iter(serials.iter().map(|serial| (*serial, reason))));
}

fn new_certificate(world: &World, holder: &Holder) -> OrderCommand {
    world.installation(holder, |params| params.serial_number = Some(NEW_SERIAL.into()))
}

fn import(world: &mut World, key: Sha256) -> Command {
    let keys = vec![key_to_deal(enrolment(77, "somebody-else"), key, KeyMaking::Imported)];
    Command::Order(world.order_for_roster(OrderCommand::DealKeys { keys }))
}

#[test]
fn leaked_key_cannot_return_to_use() {
    for is_by_crl in [false, true] {
        let (mut world, [her, other]) = ready();
        let (credential, key) = (her.credential, key_of(&world, her.credential));
        let session = world.must_open(credential, &her.card);
        if is_by_crl {
            list(&mut world, &[her.serial], RevocationReason::KeyCompromise);
        } else {
            world.must_order(leak(CredentialStop::Suspend, credential, LeakedKey::Key(key)));
        }
        assert!(world.session(session).closed);
        assert!(
            world.store.history(credential).unwrap().iter().any(|it| it.change == CredentialChange::KeyMarked { key })
        );
        world.refuses_order("a resumption", "key-leaked", OrderCommand::Resume { credential });
        world.refuses_order("a certificate", "key-leaked", new_certificate(&world, &her));
        let import = import(&mut world, key);
        world.refuses("an import", "key-leaked", import);
        world.must_open(other.credential, &other.card);

        world.next_key_as_if(credential, NEXT, 0);
        world.refuses_order("one step early", "key-leaked", OrderCommand::Resume { credential });
        switch(&mut world, credential);
        assert!(!world.store.credential_keys(credential).unwrap().former[0].is_routine);
        if !is_by_crl {
            world.must_order(OrderCommand::Resume { credential });
        }
        world.must_open(credential, &her.card);
        assert!(is_marked(&world, key) && !is_marked(&world, key_of(&world, credential)));
    }
}

#[test]
fn only_key_compromise_marks_also_when_it_replaces_another_reason() {
    let (mut world, [her, _]) = ready();
    let key = key_of(&world, her.credential);
    for reason in [RevocationReason::CertificateHold, RevocationReason::Superseded, RevocationReason::CaCompromise] {
        list(&mut world, &[her.serial], reason);
        assert!(!is_marked(&world, key), "{reason:?}");
    }
    list(&mut world, &[her.serial], RevocationReason::KeyCompromise);
    assert!(is_marked(&world, key));
}

#[test]
fn the_first_crl_at_version_6_stops_a_key_that_was_certified_again() {
    let (mut world, [her, _]) = World::ready_from(World::generated_in(World::strict_at_5()));
    let (credential, key) = (her.credential, key_of(&world, her.credential));
    list(&mut world, &[her.serial], RevocationReason::KeyCompromise);
    world.must_order(new_certificate(&world, &her));
    let stop = StopCommand::Order(world.order(leak(CredentialStop::Suspend, credential, LeakedKey::Key(key))));
    let status = check_stop(&world.store, world.now, &stop).unwrap();
    assert_eq!(status, Err(Refusal::LogVersionUnused { found: 6, active: 5 }));

    world.use_version(LOG_ENTRY_VERSION);
    let session = world.must_open(credential, &her.card);
    list(&mut world, &[her.serial], RevocationReason::KeyCompromise);
    assert!(is_marked(&world, key) && world.session(session).closed);
    assert_eq!(world.credential(credential).state, CredentialState::Suspended);
}

#[test]
fn crl_marks_former_key_or_suspends_if_unknown() {
    for is_known in [true, false] {
        let (mut world, [Holder { credential, serial, .. }, _]) = ready();
        let former = key_of(&world, credential);
        world.switch_as_if(credential, NEXT, 0);
        if !is_known {
            world.clear_tables(&[table::PAST]);
        }
        list(&mut world, &[serial], RevocationReason::KeyCompromise);
        assert_eq!((is_marked(&world, former), is_marked(&world, key_of(&world, credential))), (is_known, false));
        assert_eq!(stop_record(&world.store, credential).unwrap().open_entries().count(), usize::from(!is_known));
        if !is_known {
            world.must_order(OrderCommand::Resume { credential });
            list(&mut world, &[serial], RevocationReason::KeyCompromise);
            assert_eq!(stop_record(&world.store, credential).unwrap().open_entries().count(), 0);
        }
        assert_eq!(world.credential(credential).state, CredentialState::Active);
    }
}

#[test]
fn order_marks_only_key_of_its_time() {
    let (mut world, [Holder { credential, .. }, other]) = ready();
    let (first, foreign) = (key_of(&world, credential), key_of(&world, other.credential));
    let written = world.now;
    world.now = written.plus(HOUR);
    world.switch_as_if(credential, NEXT, 0);
    let second = key_of(&world, credential);
    world.must_order(leak(CredentialStop::Suspend, credential, LeakedKey::Key(foreign)));
    world.must_order(leak(CredentialStop::Suspend, credential, LeakedKey::InUseAt(written)));
    assert_eq!([first, second, foreign].map(|key| is_marked(&world, key)), [true, false, false]);
    assert!(world.store.credential_keys(credential).unwrap().former[0].is_revocation_owed(world.now));
    world.must_order(leak(CredentialStop::Suspend, credential, LeakedKey::InUseAt(world.now.plus(1))));
    assert!(is_marked(&world, second));
}

#[test]
fn key_can_be_marked_outside_certificate_lifetime() {
    let (mut world, [her, _]) = World::generated();
    let key = LeakedKey::Key(key_of(&world, her.credential));
    world.must_order(leak(CredentialStop::Suspend, her.credential, key));
    world.refuses_order("the first certificate", "key-leaked", new_certificate(&world, &her));

    for stop in [CredentialStop::Suspend, CredentialStop::Revoke, CredentialStop::Destroy] {
        let (mut world, [Holder { credential, .. }, _]) = World::ready();
        let key = key_of(&world, credential);
        world.must_order(OrderCommand::Destroy { credential });
        let order = world.order(leak(stop, credential, LeakedKey::Key(key)));
        let status = check_stop(&world.store, world.now, &StopCommand::Order(order.clone())).unwrap();
        assert_eq!(status, Ok(StopStatus::Hold { known: true }), "it must reach the log");
        world.must(Command::Order(order));
        assert!(is_marked(&world, key), "{stop:?}");
    }
}

#[test]
fn stop_reason_shares_lifecycle_of_its_stop() {
    let (mut world, [Holder { credential, .. }, _]) = World::ready();
    let reason = |world: &World, stop| stop_record(&world.store, credential).unwrap().reason_for(stop);
    world.must_order(CredentialStop::Suspend.order(credential, Some(OrderedReason::Leave)));
    assert_eq!(reason(&world, CredentialStop::Suspend), StopReason::Leave);
    world.must_order(OrderCommand::Resume { credential });
    world.must_order(OrderCommand::Suspend { credential });
    assert_eq!(reason(&world, CredentialStop::Suspend), StopReason::Other);

    let revocation = CredentialStop::Revoke.order(credential, Some(OrderedReason::Misuse));
    world.refuses_approvals("one operator", "revocation-incomplete", revocation.clone(), &["op-1"]);
    world.must_order(revocation);
    assert_eq!(world.credential(credential).state, CredentialState::Revoked);
    assert_eq!(reason(&world, CredentialStop::Revoke), StopReason::Misuse);
}

#[test]
fn withdrawing_mark_resumes_nothing() {
    let (mut world, [her, _]) = ready();
    let (credential, key) = (her.credential, key_of(&world, her.credential));
    world.refuses_order("no mark", "credential-state", withdrawal(&world, credential, key));
    world.must_order(leak(CredentialStop::Suspend, credential, LeakedKey::Key(key)));
    let without_entry = withdrawal(&world, credential, key);
    list(&mut world, &[her.serial], RevocationReason::KeyCompromise);
    world.refuses_order("an entry that they have not named", "credential-state", without_entry);
    world.refuses_approvals("operators", "officer-role", withdrawal(&world, credential, key), &["op-1", "op-2"]);
    world.refuses_approvals("one", "approvals-missing", withdrawal(&world, credential, key), &["so-1"]);
    world.must_order(withdrawal(&world, credential, key));
    assert_eq!(world.credential(credential).state, CredentialState::Suspended);

    world.must_order(new_certificate(&world, &her));
    world.must_order(OrderCommand::Resume { credential });
    list(&mut world, &[her.serial], RevocationReason::KeyCompromise);
    world.must_open(credential, &her.card);
    list(&mut world, &[her.serial, NEW_SERIAL], RevocationReason::KeyCompromise);
    assert!(is_marked(&world, key));
}

#[test]
fn recovery_restores_marks_from_all_sources() {
    let (mut world, [her, him]) = ready();
    let [hers, his] = [&her, &him].map(|holder| key_of(&world, holder.credential));
    world.must_order(leak(CredentialStop::Suspend, her.credential, LeakedKey::Key(hers)));
    let mut disaster = Disaster::after(world);
    disaster.order(withdrawal(&disaster.world, her.credential, hers));
    list(&mut disaster.world, &[him.serial], RevocationReason::KeyCompromise);
    let later = enrolment(5, "dr-5");
    disaster.world.generate_as_if(later.clone(), 0);
    let lost = key_of(&disaster.world, later.credential);
    disaster.order(leak(CredentialStop::Suspend, later.credential, LeakedKey::Key(lost)));

    let mut world = disaster.recover();
    assert_eq!([hers, his, lost].map(|key| is_marked(&world, key)), [true, false, true]);
    let import = import(&mut world, lost);
    world.refuses("a key that came after the point", "key-leaked", import);
    list(&mut world, &[him.serial], RevocationReason::KeyCompromise);
    assert!(is_marked(&world, his));
}

#[test]
fn recovery_marks_key_of_later_switch_only() {
    let (mut world, [Holder { credential, .. }, _]) = ready();
    let first = key_of(&world, credential);
    world.next_key_as_if(credential, NEXT, 0);
    world.back_up();
    let mut disaster = Disaster::after(world);
    disaster.switch(credential);
    disaster.world.now = disaster.world.now.plus(HOUR);
    let second = key_of(&disaster.world, credential);
    disaster.order(leak(CredentialStop::Suspend, credential, LeakedKey::InUseAt(disaster.world.now)));

    let mut world = disaster.recover();
    assert_eq!([first, second].map(|key| is_marked(&world, key)), [false, true]);
    world.refuses_order("a resumption", "key-leaked", OrderCommand::Resume { credential });
}
