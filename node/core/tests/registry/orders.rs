//! Authorization, expiry and replay of orders.

use warifu_core::registry::{Registry, is_stop_logged};
use warifu_protocol::limits::{APPROVALS_MAX, ORDER_MILLIS_MAX};
use warifu_protocol::{Blob, ClusterId, Command, ObjectVersion, Order, OrderBody, OrderCommand, OrderId, StopCommand};
use warifu_testkit::{DESK, HOUR, NOW, TestSigner, World, name};

use crate::support::{Steps as _, add_approval};

fn facility(text: &str) -> OrderCommand {
    OrderCommand::EnrolFacility { facility: name(text) }
}

#[test]
fn order_is_valid_only_in_its_context() {
    type Edit = fn(&mut OrderBody);
    let cases: [(&str, &str, Edit); 4] = [
        ("another cluster's", "wrong-cluster", |body| body.cluster = ClusterId::new([9; 32])),
        ("past its end", "order-expired", |body| body.not_after = NOW.plus(HOUR - 1)),
        ("of too long a life", "order-life-too-long", |body| body.not_after = NOW.plus(HOUR + ORDER_MILLIS_MAX + 1)),
        ("for a version that is not there", "object-version-moved", |body| body.object_version = ObjectVersion(1)),
    ];
    let mut world = World::founded();
    world.now = NOW.plus(HOUR);
    for (case, code, edit) in cases {
        let order = world.approved_with(facility("clinic-1"), &["op-1"], edit);
        world.refuses(case, code, Command::Order(order));
    }
    let last =
        world.approved_with(facility("clinic-1"), &["op-1"], |body| body.not_after = NOW.plus(HOUR + ORDER_MILLIS_MAX));
    world.must(Command::Order(last));
}

#[test]
fn an_order_is_applied_once_even_after_its_record_was_cleared() {
    let mut world = World::founded();
    let order = world.applied_order(facility("clinic-1"));
    world.refuses("again", "order-replayed", Command::Order(order.clone()));
    world.pass_to(NOW.plus(2 * HOUR));
    world.refuses("after its record is gone", "order-expired", Command::Order(order));
}

#[test]
fn order_reusing_stop_id_cannot_displace_stop() {
    let (mut world, [physician, _]) = World::ready();
    let stop = world.order(OrderCommand::Suspend { credential: physician.credential });
    let other = world.approved_with(facility("clinic-9"), &["op-2"], |body| body.id = stop.body.id);
    world.must(Command::Order(other.clone()));
    let held = StopCommand::Order(stop.clone());
    assert!(!is_stop_logged(&world.store, &held).unwrap(), "whoever holds it goes on holding it");
    world.must(Command::Order(stop));
    assert!(is_stop_logged(&world.store, &held).unwrap());
    world.refuses("again", "order-replayed", Command::Order(other));
}

#[test]
fn an_entry_with_an_old_time_does_not_bring_an_order_back() {
    let mut world = World::founded();
    let order = world.order(facility("clinic-1"));
    world.pass_to(NOW.plus(2 * HOUR));
    world.now = NOW;
    world.refuses("the leader's clock went back", "order-expired", Command::Order(order));
    assert_eq!(world.store.time().unwrap(), NOW.plus(2 * HOUR));
}

#[test]
fn approvals_are_checked_one_by_one() {
    let stranger = TestSigner::ed25519(0x77);

    let mut world = World::founded();
    let mut refuses = |case: &str, code: &str, officers: &[&str], edit: &dyn Fn(&mut Order)| {
        let mut order = world.approved(facility("clinic-1"), officers);
        edit(&mut order);
        world.refuses(case, code, Command::Order(order));
    };
    refuses("nobody", "approvals-missing", &[], &|_| {});
    refuses("of a person without an office", "officer-unknown", &["op-1"], &|order| {
        add_approval(order, "op-9", &stranger)
    });
    refuses("of a security officer alone", "officer-role", &["so-1"], &|_| {});
    refuses("of a security officer beside an operator", "officer-role", &["op-1", "so-1"], &|_| {});
    refuses("of one operator twice", "approval-duplicate", &["op-1", "op-1"], &|_| {});
    refuses("with another's key", "signature-invalid", &[], &|order| add_approval(order, "op-1", &stranger));
    refuses("one good, one bad", "signature-invalid", &["op-1"], &|order| add_approval(order, "op-2", &stranger));
    refuses("for another body", "signature-invalid", &["op-1"], &|order| order.body.command = facility("clinic-2"));
    refuses("for a later end", "signature-invalid", &["op-1"], &|order| order.body.not_after.0 += 1);
    refuses("for another id", "signature-invalid", &["op-1"], &|order| order.body.id = OrderId::new([8; 16]));
    refuses("in another's name", "signature-invalid", &["op-1"], &|order| order.approvals[0].officer = name("op-2"));
    refuses("an empty signature", "signature-invalid", &["op-2"], &|order| {
        order.approvals[0].signature = Blob::default()
    });
    refuses("more than are read", "too-large", &["op-1"; APPROVALS_MAX + 1], &|_| {});
    for officer in ["op-1", "op-2", "op-3"] {
        world.must_order_by(facility(officer), &[officer]);
    }
}

#[test]
fn a_class_that_needs_two_operators_is_not_content_with_one() {
    let (mut world, [physician, _]) = World::ready();
    world.must_order(OrderCommand::Suspend { credential: physician.credential });
    let card = physician.card.hash();
    let orders = [
        OrderCommand::Resume { credential: physician.credential },
        OrderCommand::UnbindAuthenticator { credential: physician.credential, card },
    ];
    for order in orders {
        world.refuses_approvals("one operator", "approvals-missing", order, &["op-3"]);
    }
}

#[test]
fn an_order_that_was_withheld_does_not_undo_a_later_one() {
    let (mut world, [physician, _]) = World::ready();
    let credential = physician.credential;
    world.must_order(OrderCommand::Suspend { credential });
    let withheld = world.order(OrderCommand::Resume { credential });
    world.must_order(OrderCommand::Resume { credential });
    world.must_order(OrderCommand::Suspend { credential });
    world.refuses("resume of an earlier suspension", "object-version-moved", Command::Order(withheld));

    // A stop is not made useless by a change that comes before it.
    let stop = world.order(OrderCommand::Revoke { credential });
    world.must_order(OrderCommand::Resume { credential });
    world.must(Command::Order(stop));
}

#[test]
fn duplicate_enrolment_or_unsuitable_terminal_key_is_refused() {
    let mut world = World::equipped();
    let terminal = warifu_protocol::TerminalId::new([0xd9; 16]);
    let key = TestSigner::ed25519(0xd9).public();
    let enrol = |terminal, facility: &str, key| OrderCommand::EnrolTerminal { terminal, facility: name(facility), key };
    let cases = [
        ("facility again", "facility-exists", facility("clinic-1")),
        ("terminal again", "terminal-exists", enrol(DESK, "clinic-1", key)),
        ("at no facility", "facility-unknown", enrol(terminal, "clinic-9", key)),
        ("with a P-384 key", "key-algorithm", enrol(terminal, "clinic-1", TestSigner::p384().public())),
        ("retire an unknown one", "terminal-unknown", OrderCommand::RetireTerminal { terminal }),
        ("close an unknown session", "session-unknown", OrderCommand::CloseSession { session: [1; 32].into() }),
    ];
    for (case, code, order) in cases {
        world.refuses_order(case, code, order);
    }
    world.must_order(enrol(terminal, "clinic-1", TestSigner::p256().public()));
}

#[test]
fn an_unknown_credential_cannot_be_ordered_about() {
    let mut world = World::equipped();
    let credential = warifu_protocol::CredentialId::new([9; 16]);
    let orders = [
        OrderCommand::InstallCertificate { credential, certificate: Blob(vec![1]), intermediates: Vec::new() },
        OrderCommand::UnbindAuthenticator { credential, card: warifu_protocol::CertificateHash::new([1; 32]) },
        OrderCommand::Suspend { credential },
        OrderCommand::Resume { credential },
        OrderCommand::Revoke { credential },
    ];
    for order in orders {
        world.refuses_order("unknown", "credential-unknown", order);
    }
}
