//! A next key in the registry: its order, the switch, and the end of the former key.

use std::collections::BTreeSet;

use rcgen::RevocationReason;
use warifu_core::origin::{OriginError, verify_origin};
use warifu_core::registry::{KeyReads as _, Registry as _, backups, encode, next_to_submit, table};
use warifu_protocol::generation::ATTEMPTS_MAX;
use warifu_protocol::renewal::{CredentialKeys, FormerKey, KeyHandle, NextKeyOrder, PAST_KEYS_MAX};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AnchorKind, ApprovalRule, Command, CommandClass, CredentialChange, CredentialId, Enrolment, KeyRules, OfficerRole,
    OrderCommand, OrderId, Origin, Sha256,
};
use warifu_testkit::{Ca, HOUR, Holder, World, name};

use crate::generation::{abort, queue};
use crate::inbox::post;
use crate::roster::{replacement, without};
use crate::shares_lost::lost;
use crate::support::{Steps as _, enrolment, install, policy};

pub(crate) const NEXT: KeyHandle = KeyHandle::new([0x4b; 16]);
const THIRD: KeyHandle = KeyHandle::new([0; 16]);

/// Returns a cluster with a physician who signs with an RSA key.
fn ready() -> (World, Holder) {
    let (mut world, [physician, _]) = World::ready();
    (1..=5).for_each(|number| world.must_start(number));
    (world, physician)
}

fn keys(world: &World, credential: CredentialId) -> CredentialKeys {
    world.store.credential_keys(credential).unwrap()
}

fn former(world: &World, credential: CredentialId) -> FormerKey {
    keys(world, credential).former.pop().unwrap()
}

fn ended(world: &World) -> Vec<KeyHandle> {
    world.store.ended_keys(0, 100).unwrap().into_iter().map(|(_, handle)| handle).collect()
}

pub(crate) fn order_next(world: &mut World, credential: CredentialId, handle: KeyHandle) {
    let order = world.next_key_order(&[(credential, handle)], 2048);
    world.must(Command::Order(order));
}

#[track_caller]
fn refuses_next(world: &mut World, code: &str, keys: &[(CredentialId, KeyHandle)], bits: u16) {
    let order = world.next_key_order(keys, bits);
    world.refuses("a next key", code, Command::Order(order));
}

#[track_caller]
pub(crate) fn switch(world: &mut World, credential: CredentialId) {
    let command = world.switch_command(credential);
    world.must_order(command);
}

fn lose_share(world: &mut World, site: u8, handle: KeyHandle) {
    let epoch = world.store.key_record(handle).unwrap().unwrap().epoch;
    world.must(lost(world, site, &[(handle, epoch)]));
}

#[test]
fn switch_changes_key_without_ending_sessions() {
    let (mut world, Holder { credential, card, .. }) = ready();
    let session = world.must_open(credential, &card);
    let before = world.credential(credential);
    let told = world.store.history(credential).unwrap().len();
    world.next_key_as_if(credential, NEXT, 0);
    assert_eq!(world.credential(credential), before);
    let next = world.store.key_record(NEXT).unwrap().unwrap();
    switch(&mut world, credential);

    let after = world.credential(credential);
    assert_eq!((&after.key, after.epoch, &after.epoch_made), (&next.key, next.epoch, &next.epoch_made));
    assert_eq!((after.state, &after.authenticators), (CredentialState::Active, &before.authenticators));
    assert!(after.version > before.version && !world.session(session).closed);
    assert_eq!(world.store.key_record(NEXT).unwrap().as_ref(), Some(&after));
    assert_eq!(ended(&world), [credential], "without backups the former key goes at once");
    assert_eq!(world.store.destroyed_after(0, 100).unwrap(), []);
    let changes = world.store.history(credential).unwrap().into_iter().skip(told).map(|event| event.change);
    let expected = [
        CredentialChange::NextKeyOrdered { key: NEXT, bits: 2048 },
        CredentialChange::NextKeyGenerated { key: NEXT },
        CredentialChange::KeySwitched { from: credential, to: NEXT },
        CredentialChange::Certified { certificate: after.certificate.unwrap().hash },
        CredentialChange::FormerKeyDestroyed { key: credential },
    ];
    assert_eq!(Vec::from_iter(changes), expected);

    world.switch_as_if(credential, THIRD, 1);
    world.must_order(OrderCommand::Destroy { credential });
    let past = keys(&world, credential).former;
    assert_eq!(
        Vec::from_iter(past.iter().map(|key| (key.handle, key.bits))),
        [(credential, Some(2048)), (NEXT, Some(2048))]
    );
    for key in past {
        assert_eq!(world.store.credential_with_key(key.key.as_bytes()).unwrap(), Some(credential));
    }
}

#[test]
fn pages_of_any_size_list_each_key_once() {
    let (mut world, Holder { credential, .. }) = ready();
    world.switch_as_if(credential, THIRD, 0);
    order_next(&mut world, credential, NEXT);
    let other = world.store.credentials(Some(credential), 1).unwrap()[0].0;
    let expected =
        [THIRD, credential, other, NEXT].map(|handle| (handle, world.store.key_record(handle).unwrap().unwrap()));
    for limit in [1, 2, 3, usize::MAX] {
        let mut listed = world.store.key_records(None, limit).unwrap();
        for _ in 0..expected.len() {
            listed.extend(world.store.key_records(listed.last().map(|(handle, _)| *handle), limit).unwrap());
        }
        assert_eq!(listed, expected);
    }
}

#[test]
fn a_bad_order_for_a_next_key_changes_nothing() {
    let (mut world, Holder { credential, .. }) = ready();
    let uncertified = world.generate_as_if(enrolment(1, "dr-1"), 1).credential;
    refuses_next(&mut world, "credential-state", &[(uncertified, NEXT)], 2048);
    refuses_next(&mut world, "too-large", &[], 2048);
    refuses_next(&mut world, "malformed", &[(credential, NEXT)], 1024);
    refuses_next(&mut world, "next-key-exists", &[(credential, NEXT), (credential, THIRD)], 2048);
    world.put(table::TOMBSTONE, &[&[table::CREDENTIAL][..], THIRD.as_bytes()].concat(), Vec::new());
    for taken in [credential, uncertified, THIRD] {
        refuses_next(&mut world, "credential-exists", &[(credential, taken)], 2048);
    }
    let misnamed = vec![NextKeyOrder { credential, holder: name("dr-1"), key: NEXT }];
    let order = world.order_for_roster(OrderCommand::GenerateNextKeys { keys: misnamed, bits: 2048 });
    world.refuses("another holder", "credential-state", Command::Order(order));

    order_next(&mut world, credential, NEXT);
    let fresh = KeyHandle::new([9; 16]);
    refuses_next(&mut world, "next-key-exists", &[(credential, fresh)], 3072);
    let enrolments = vec![Enrolment { credential: NEXT, ..enrolment(2, "dr-2") }];
    world.refuses_order("a handle as a credential", "credential-exists", OrderCommand::Enrol { enrolments });
    world.refuses_order("a stop of a handle", "credential-unknown", OrderCommand::Destroy { credential: NEXT });

    let cancelled = vec![keys(&world, credential).next.unwrap(); PAST_KEYS_MAX];
    let full = CredentialKeys { cancelled, ..CredentialKeys::first(credential) };
    world.put(table::CREDENTIAL_KEYS, credential.as_ref(), encode(&full));
    refuses_next(&mut world, "too-large", &[(credential, fresh)], 2048);
}

#[test]
fn order_needs_creation_plus_destruction_approvals() {
    let operators = |count| ApprovalRule { role: OfficerRole::Operator, count };
    let everybody = ["so-1", "so-2", "op-1", "op-2"];
    let cases: [(_, &[&str]); 4] = [
        (vec![], &["so-1", "so-2"]),
        (vec![(CommandClass::Destroy, operators(2))], &everybody),
        (vec![(CommandClass::Import, operators(2))], &everybody),
        (vec![(CommandClass::Import, operators(2)), (CommandClass::Destroy, operators(3))], &["op-1", "op-2", "op-3"]),
    ];
    for (rows, needed) in cases {
        let (mut world, Holder { credential, .. }) = ready();
        world.must_order(policy(|policy| policy.approvals.extend(rows)));
        let body = world.next_key_order(&[(credential, NEXT)], 3072).body;
        for fewer in [&needed[1..], &needed[..needed.len() - 1]] {
            let order = world.approve(body.clone(), fewer);
            assert!(!world.store.cluster().unwrap().is_complete(&order));
            world.refuses("one is missing", "approvals-missing", Command::Order(order));
        }
        world.must(Command::Order(world.approve(body, needed)));
    }
}

#[test]
fn key_rules_do_not_forbid_next_key() {
    let (mut world, physician) = ready();
    world.must_order(OrderCommand::SetKeyRules { rules: KeyRules { imports: false, ..KeyRules::default() } });
    let proof = world.switch_as_if(physician.credential, NEXT, 0);
    let key = Sha256::new(world.group_key(physician.credential));
    let holder = physician.enrolment().holder;
    let verify =
        |credential| verify_origin(&[world.store.cluster().unwrap()], &proof, (credential, Some(&holder)), key);
    assert_eq!(verify(physician.credential).unwrap().len(), 5);
    assert_eq!(verify(NEXT), Err(OriginError::OtherHolder));
}

#[test]
fn a_certificate_for_the_wrong_key_changes_nothing() {
    let (mut world, physician) = ready();
    let credential = physician.credential;
    let present = world.credential(credential).certificate.unwrap().der;
    let to = |key, certificate| OrderCommand::SwitchKey { credential, key, certificate, intermediates: Vec::new() };
    world.refuses_order("no next key", "next-key-unknown", to(NEXT, present.clone()));
    order_next(&mut world, credential, NEXT);
    world.refuses_order("queued", "next-key-not-generated", to(NEXT, present.clone()));
    world.generate_queued(0);
    world.refuses_order("the present key's", "certificate-refused", to(NEXT, present.clone()));
    let OrderCommand::SwitchKey { certificate, .. } = world.switch_command(credential) else { panic!("a switch") };
    world.refuses_order("another handle", "next-key-unknown", to(THIRD, certificate.clone()));
    world.refuses_order("no switch", "certificate-refused", install(credential, certificate.clone()));

    // The present key can be certified again meanwhile.
    world.must_install(&physician, 3001, |_| {});
    world.must_order(to(NEXT, certificate.clone()));
    world.refuses_order("twice", "next-key-unknown", to(NEXT, certificate));
    world.refuses_order("the former key's", "certificate-refused", install(credential, present));
    world.refuses_order("in use", "next-key-unknown", OrderCommand::CancelNextKey { credential, key: NEXT });
}

#[test]
fn switch_then_destruction_each_wait_for_backup_point() {
    let (mut world, Holder { credential, .. }) = ready();
    world.back_up();
    let early = world.open_point(1);
    world.next_key_as_if(credential, NEXT, 0);
    world.store_point(early);
    assert!(backups(&world.store).unwrap().has_changes);
    let command = world.switch_command(credential);
    let order = world.order(command);
    world.refuses("the point is older", "next-key-not-backed-up", Command::Order(order.clone()));
    world.must(post(&world, &order, "op-1"));
    let submitted = |world: &World| next_to_submit(&world.store, 0, world.now, &mut BTreeSet::new()).unwrap();
    assert_eq!(submitted(&world), None);

    world.back_up();
    let before_switch = world.open_point(1);
    world.must(Command::Order(submitted(&world).unwrap().1));
    world.store_point(before_switch);
    assert!(world.store.key_record(credential).unwrap().unwrap().needs_shares());
    world.back_up();
    assert_eq!(ended(&world), [credential]);
    assert_eq!(former(&world, credential).destroyed_at, Some(world.now));
    assert_eq!([table::KEY_RETIRING, table::OTHER_KEY_HELD].map(|table| world.records_in(table)), [0, 0]);
}

#[test]
fn a_switch_needs_a_fresh_crl_that_does_not_list_its_certificate() {
    let (mut world, Holder { credential, .. }) = ready();
    world.next_key_as_if(credential, NEXT, 0);
    let command = world.signing_ca.switch_command(&world.store, credential, 77);
    world.now = world.now.plus(100 * HOUR);
    world.refuses_order("stale", "crl-stale", command.clone());
    world.must_load_signing_list(2, &[77]);
    world.refuses_order("listed", "certificate-revoked", command);
}

#[test]
fn a_recovered_cluster_waits_for_its_first_point() {
    let (mut world, Holder { credential, .. }) = ready();
    world.put(table::RECOVERED, &[], encode(&world.now));
    world.next_key_as_if(credential, NEXT, 0);
    let command = world.switch_command(credential);
    world.refuses_order("no point", "next-key-not-backed-up", command);
}

#[test]
fn suspension_at_any_step_outlasts_switch() {
    for suspended_before in 0..=3 {
        let (mut world, Holder { credential, card, .. }) = ready();
        for step in 0..=3 {
            if step == suspended_before {
                world.must_order(OrderCommand::Suspend { credential });
            }
            match step {
                0 => order_next(&mut world, credential, NEXT),
                1 => drop(world.generate_queued(0)),
                2 => switch(&mut world, credential),
                _ => world.refuses_login("suspended", "credential-state", credential, &card),
            }
        }
        assert_eq!(former(&world, credential).is_revocation_owed(world.now), suspended_before < 3);
        world.must_order(OrderCommand::Resume { credential });
        world.must_open(credential, &card);
    }
}

#[test]
fn revocation_or_destruction_covers_all_keys() {
    for (is_generated, destroys) in [(false, false), (true, false), (false, true), (true, true)] {
        let (mut world, Holder { credential, .. }) = ready();
        world.next_key_as_if(credential, NEXT, 0);
        world.back_up();
        switch(&mut world, credential);
        order_next(&mut world, credential, THIRD);
        if is_generated {
            world.generate_queued(1);
        } else {
            world.begin_generation();
        }
        world.must_order(if destroys {
            OrderCommand::Destroy { credential }
        } else {
            OrderCommand::Revoke { credential }
        });
        assert_eq!(ended(&world), [THIRD, credential]);
        assert_eq!(world.store.ended_keys(0, 1).unwrap().len(), 2, "a page has all keys of its last entry");
        assert_eq!((queue(&world).queued, queue(&world).attempts.pop()), (0, None));
        for handle in [credential, NEXT, THIRD] {
            assert!(!world.store.key_record(handle).unwrap().unwrap().needs_shares());
        }
        refuses_next(&mut world, "credential-state", &[(credential, KeyHandle::new([9; 16]))], 2048);
    }
}

#[test]
fn a_cancelled_or_abandoned_next_key_harms_nothing() {
    let (mut world, Holder { credential, card, .. }) = ready();
    order_next(&mut world, credential, NEXT);
    for _ in 0..ATTEMPTS_MAX {
        world.begin_generation();
        world.must(world.generation_step(1, abort()));
        world.now = world.now.plus(HOUR);
    }
    assert_eq!(keys(&world, credential), CredentialKeys::first(credential));

    world.next_key_as_if(credential, NEXT, 0);
    let late = world.switch_command(credential);
    world.must_order(OrderCommand::CancelNextKey { credential, key: NEXT });
    world.refuses_order("cancelled", "next-key-unknown", late);
    refuses_next(&mut world, "credential-exists", &[(credential, NEXT)], 2048);
    assert_eq!(ended(&world), [NEXT]);
    world.must_open(credential, &card);
    world.switch_as_if(credential, THIRD, 1);
}

#[test]
fn lost_next_key_does_not_block_roster_change() {
    let losses: [fn(&mut World); 3] = [
        |world| lose_share(world, 3, NEXT),
        |world| _ = world.must_order(replacement(3, 1)),
        |world| _ = world.must_order(without(world, 3)),
    ];
    for lose_third in losses {
        let (mut world, Holder { credential, card, .. }) = ready();
        world.next_key_as_if(credential, NEXT, 0);
        (1..=2).for_each(|site| lose_share(&mut world, site, NEXT));
        assert!(ended(&world).is_empty());
        lose_third(&mut world);
        assert_eq!((ended(&world), keys(&world, credential).next), (vec![NEXT], None));
        world.must_open(credential, &card);
    }
}

#[test]
fn the_roster_protects_the_key_in_use_after_a_switch() {
    let (mut world, Holder { credential, .. }) = ready();
    world.switch_as_if(credential, NEXT, 0);
    (1..=2).for_each(|site| lose_share(&mut world, site, NEXT));
    let refusal = world.refuses_order("the third share", "shares-lost", replacement(3, 1));
    assert!(refusal.to_string().contains(&credential.to_string()), "{refusal}");
    lose_share(&mut world, 3, NEXT);
    assert_eq!(ended(&world), [credential], "a key in use waits for its shares to be found");
}

#[test]
fn old_certificate_on_crl_suspends_nobody() {
    for is_held_first in [false, true] {
        let (mut world, Holder { credential, serial, card, .. }) = ready();
        let imported = Origin::Imported { order: OrderId::new([1; 16]), officers: Vec::new() };
        world.edit_credential(credential, |record| record.origin = imported);
        let new_ca = Ca::new(AnchorKind::HpkiSigning, "New CA");
        let anchors = [world.store.cluster().unwrap().anchors, vec![new_ca.anchor()]].concat();
        world.must_order(OrderCommand::UpdateAnchors { anchors });
        world.must_load_list(&new_ca.crl(1, world.now, &[]), 1);
        world.next_key_as_if(credential, NEXT, 0);
        // The new CA happens to give her the same serial.
        world.must_order(new_ca.switch_command(&world.store, credential, serial));
        assert_eq!(world.credential(credential).origin, Origin::Generated);
        let session = world.must_open(credential, &card);
        if is_held_first {
            world.must_load_signing_reasons(2, &[(serial, RevocationReason::CertificateHold)]);
        }
        assert!(former(&world, credential).is_revocation_owed(world.now));
        world.must_load_signing_list(3, &[serial]);
        assert_eq!(former(&world, credential).listed_at, Some(world.now));
        assert!(world.credential(credential).state == CredentialState::Active && !world.session(session).closed);
        world.must_load_list(&new_ca.crl(2, world.now, &[serial]), 2);
        assert_eq!(world.credential(credential).state, CredentialState::Suspended);
    }
}

#[test]
fn a_switch_ends_the_suspension_by_a_listed_certificate() {
    for is_hold in [false, true] {
        let (mut world, Holder { credential, serial, card, .. }) = ready();
        let listed_at = world.now;
        let reason = if is_hold { RevocationReason::CertificateHold } else { RevocationReason::KeyCompromise };
        world.must_load_signing_reasons(2, &[(serial, reason)]);
        world.now = listed_at.plus(HOUR);
        world.switch_as_if(credential, NEXT, 0);
        assert_eq!(former(&world, credential).listed_at, (!is_hold).then_some(listed_at));
        world.must_open(credential, &card);
    }
}
