//! Keys that two operators order, and the licences that keep them from enrolling a holder twice.

use warifu_core::registry::{encode, key, table};
use warifu_protocol::{
    ApprovalRule, Command, CommandClass, CredentialId, Enrolment, InboxState, KeyApprovers, KeyMaking, KeyRules,
    OfficerRole, OrderCommand, Refusal, Sha256, SubjectFields,
};
use warifu_testkit::{Holder, World, bytes16, reload};

use crate::inbox::{endorse, entry, post, submit_all};
use crate::next_keys::{NEXT, order_next, switch};
use crate::support::{enrolment, install, key_to_deal, policy, rename};

const OPERATORS: &[&str] = &["op-1", "op-2"];
const WITH_SECURITY_OFFICERS: &[&str] = &["op-1", "so-1", "so-2"];

fn set_approvers(world: &mut World, approvers: KeyApprovers) {
    world.must_order(OrderCommand::SetKeyRules { rules: KeyRules { approvers, ..KeyRules::ALLOW_ALL } });
}

/// Returns a cluster that had a physician and a pharmacist before its officers let operators approve keys.
fn routine() -> (World, [Holder; 2]) {
    let (mut world, holders) = World::ready();
    (1..=5).for_each(|number| world.must_start(number));
    set_approvers(&mut world, KeyApprovers::Operators);
    (world, holders)
}

/// Enrols another holder under this number, and returns the installation of her certificate.
fn namesake(world: &mut World, trial_key: usize, number: &str, role: &str) -> OrderCommand {
    let subject = SubjectFields::new("JP", None, "Another Name", number).unwrap();
    let new = Enrolment { subject, ..enrolment(70 + trial_key as u64, &format!("namesake-{trial_key}")) };
    world.generate_as_if(new.clone(), trial_key);
    certify(world, new.credential, role)
}

fn certify(world: &mut World, credential: CredentialId, role: &str) -> OrderCommand {
    let (serial, subject) = (7000 + world.fresh(), world.credential(credential).subject);
    install(credential, world.signing_ca.certify(serial, &world.public_key(credential), &subject, role, |_| {}))
}

fn approved(world: &mut World, command: OrderCommand, officers: &[&str]) -> Command {
    let body = world.order_for_roster(command).body;
    Command::Order(world.approve(body, officers))
}

fn first_key(number: u64) -> OrderCommand {
    OrderCommand::GenerateRsaKeys { enrolments: vec![enrolment(number, &format!("new-{number}"))], bits: 2048 }
}

#[test]
fn either_two_operators_or_two_security_officers_order_a_generated_key() {
    let (mut world, [physician, _]) = routine();
    let next_key = world.next_key_order(&[(physician.credential, NEXT)], 2048).body.command;
    for command in [first_key(71), next_key] {
        for too_few in [&["op-1"][..], &["so-1"], &["op-1", "so-1"]] {
            let order = approved(&mut world, command.clone(), too_few);
            world.refuses("no group is whole", "approvals-missing", order);
        }
        for enough in [OPERATORS, &["so-1", "so-2"], WITH_SECURITY_OFFICERS] {
            let order = approved(&mut world, command.clone(), enough);
            world.clone().must(order);
        }
    }
}

#[test]
fn operators_approve_no_other_way_to_get_or_end_a_key() {
    let (mut world, [Holder { credential, .. }, _]) = routine();
    order_next(&mut world, credential, NEXT);
    let dealt =
        |made| OrderCommand::DealKeys { keys: vec![key_to_deal(enrolment(71, "new"), Sha256::new([7; 32]), made)] };
    let ends = [OrderCommand::Destroy { credential }, OrderCommand::CancelNextKey { credential, key: NEXT }];
    for command in [dealt(KeyMaking::Imported), dealt(KeyMaking::Dealt)].into_iter().chain(ends) {
        let order = approved(&mut world, command, OPERATORS);
        world.refuses("it stays with the security officers", "officer-role", order);
    }
}

#[test]
fn operators_order_no_key_without_the_rule_or_against_the_policy() {
    let (mut by_rule, _) = routine();
    let mut by_policy = by_rule.clone();
    set_approvers(&mut by_rule, KeyApprovers::SecurityOfficers);
    let three = ApprovalRule { role: OfficerRole::Operator, count: 3 };
    by_policy.must_order(policy(|policy| _ = policy.approvals.insert(CommandClass::Import, three)));
    for (mut world, code) in [(by_rule, "officer-role"), (by_policy, "approvals-missing")] {
        let order = approved(&mut world, first_key(71), OPERATORS);
        world.refuses("two operators", code, order);
    }
}

#[test]
fn taken_licence_needs_the_security_officers() {
    let (ready, [physician, pharmacist]) = routine();
    let number = physician.subject.serial_number();
    for spelling in [number.to_owned(), format!("00{}", number.to_lowercase().replace('-', " "))] {
        let mut world = ready.clone();
        let installation = namesake(&mut world, 0, &spelling, physician.role);
        for officers in [OPERATORS, &["op-1", "op-2", "so-1"]] {
            let order = approved(&mut world, installation.clone(), officers);
            world.refuses("her licence", "licence-taken", order);
        }
        let order = approved(&mut world, installation, WITH_SECURITY_OFFICERS);
        world.must(order);
    }

    // Each licence has its own numbers.
    let mut world = ready;
    let installation = namesake(&mut world, 0, number, pharmacist.role);
    world.must_order(installation);
}

#[test]
fn licence_stays_taken_after_a_destruction_or_a_new_number() {
    let (ready, [physician, _]) = World::ready();
    let (credential, number) = (physician.credential, physician.subject.serial_number());
    let destroy = |world: &mut World| _ = world.must_order(OrderCommand::Destroy { credential });
    let renumber = |world: &mut World| {
        world.must_order(rename(credential, "Hanako Iryo", "999"));
        let installation = certify(world, credential, physician.role);
        world.must_order(installation);
    };
    for change in [&destroy as &dyn Fn(&mut World), &renumber] {
        for is_before_the_rule in [true, false] {
            let mut world = ready.clone();
            if !is_before_the_rule {
                set_approvers(&mut world, KeyApprovers::Operators);
            }
            change(&mut world);
            set_approvers(&mut world, KeyApprovers::Operators);
            let installation = namesake(&mut world, 0, number, physician.role);
            world.refuses_order("she had it", "licence-taken", installation);
        }
    }
}

#[test]
fn renamed_credential_does_not_switch_to_a_taken_licence() {
    let (mut world, [physician, _]) = routine();
    let installation = namesake(&mut world, 0, "777", physician.role);
    let accomplice = installation.credential().unwrap();
    world.must_order(installation);
    world.must_order(rename(accomplice, "Hanako Iryo", physician.subject.serial_number()));
    world.next_key_as_if(accomplice, NEXT, 1);
    let command = world.switch_command(accomplice);
    world.refuses_order("her licence", "licence-taken", command);
}

#[test]
fn taken_licence_waits_in_the_inbox_and_is_renewed_as_any_other() {
    let (mut world, [physician, _]) = routine();
    let installation = namesake(&mut world, 0, physician.subject.serial_number(), physician.role);
    let credential = installation.credential().unwrap();
    let order = world.order(installation);
    world.must(post(&world, &order, "op-1"));
    assert_eq!(entry(&world, &order).state, InboxState::Blocked { reason: Refusal::LicenceTaken.to_string() });
    world.must(endorse(&world, &order, &["so-1", "so-2"], &[]));
    assert_eq!(submit_all(&mut world).len(), 1);
    assert!(world.credential(credential).certificate.is_some());

    world.next_key_as_if(credential, NEXT, 1);
    switch(&mut world, credential);
}

#[test]
fn licences_from_while_the_rule_was_off_are_read_before_any_counts_as_free() {
    let (mut world, [physician, pharmacist]) = routine();
    set_approvers(&mut world, KeyApprovers::SecurityOfficers);
    let earlier = namesake(&mut world, 0, "777", physician.role);
    let [taken, free] = [(1, "777"), (2, "888")].map(|(key, number)| namesake(&mut world, key, number, physician.role));
    world.must_order(earlier);
    let filler = encode(&world.credential(pharmacist.credential));
    for number in 1000..1300 {
        world.store.0.insert(key(table::CREDENTIAL, &[&bytes16(number)]), filler.clone());
    }
    world.store = reload(&world.store);
    set_approvers(&mut world, KeyApprovers::Operators);

    world.refuses_order("some are unread", "licences-unread", free.clone());
    world.renew_lists(2);
    world.refuses_order("all are read", "licence-taken", taken);
    world.must_order(free);
}

#[test]
fn order_for_a_next_key_is_closed_once_its_rival_has_won() {
    let (mut won, [Holder { credential, .. }, _]) = routine();
    let [loser, late] = [1, 2].map(|byte| won.next_key_order(&[(credential, CredentialId::new([byte; 16]))], 2048));
    won.must(post(&won, &loser, "op-1"));
    won.now = won.now.plus(1);
    won.next_key_as_if(credential, NEXT, 0);
    won.refuses("she has a next key", "next-key-exists", post(&won, &late, "op-1"));

    let (mut cancelled, mut switched) = (won.clone(), won.clone());
    cancelled.must_order(OrderCommand::CancelNextKey { credential, key: NEXT });
    switch(&mut switched, credential);
    for mut world in [won, cancelled.clone(), switched] {
        assert_eq!(entry(&world, &loser).state.word(), "outdated");
        assert_eq!(submit_all(&mut world), []);
    }

    cancelled.must(post(&cancelled, &late, "op-1"));
    assert_eq!(submit_all(&mut cancelled), [late]);
}
