//! Validation of stops by a single node, before they are in the log.

use warifu_core::registry::{StopStatus, check_stop, is_stop_logged};
use warifu_protocol::limits::ORDER_MILLIS_MAX;
use warifu_protocol::{Blob, ClusterId, Command, CredentialId, Order, OrderCommand, SessionId, StopCommand};
use warifu_testkit::{HOUR, NOW, TestSigner, World, name, session_key};

use crate::support::{Steps as _, add_approval, card_closing, closing};

const HELD: Result<StopStatus, String> = Ok(StopStatus::Hold { known: true });
const APPLIED: Result<StopStatus, String> = Ok(StopStatus::Applied);

fn judge(world: &World, stop: &StopCommand) -> Result<StopStatus, String> {
    check_stop(&world.store, world.now, stop).unwrap().map_err(|refusal| refusal.code())
}

fn refused(code: &str) -> Result<StopStatus, String> {
    Err(code.to_owned())
}

#[test]
fn authorized_stop_is_held_even_for_unknown_object() {
    let (mut world, [physician, _]) = World::ready();
    let credential = physician.credential;
    let session = world.must_open(credential, &physician.card);
    for order in [
        OrderCommand::Suspend { credential },
        OrderCommand::Revoke { credential },
        OrderCommand::CloseSession { session },
    ] {
        let order = world.order(order);
        assert_eq!(judge(&world, &StopCommand::Order(order)), HELD);
    }
    assert_eq!(judge(&world, &StopCommand::SessionClosing(closing(session, &session_key()))), HELD);
    let strange = StopCommand::Order(world.order(OrderCommand::Suspend { credential: CredentialId::new([9; 16]) }));
    assert_eq!(judge(&world, &strange), Ok(StopStatus::Hold { known: false }), "this node may be behind");
}

#[test]
fn a_stop_that_the_log_would_refuse_is_not_held() {
    type Edit = fn(&mut Order);
    let (mut world, [physician, _]) = World::ready();
    let credential = physician.credential;
    let session = world.must_open(credential, &physician.card);

    let cases: [(&str, &str, &[&str], Edit); 10] = [
        ("nobody's", "approvals-missing", &[], |_| {}),
        ("a stranger's", "officer-unknown", &[], |order| add_approval(order, "op-9", &TestSigner::ed25519(0x77))),
        ("with another's key", "signature-invalid", &[], |order| {
            add_approval(order, "op-1", &TestSigner::ed25519(0x77))
        }),
        ("a security officer's", "officer-role", &["so-1"], |_| {}),
        ("of one operator twice", "approval-duplicate", &["op-1", "op-1"], |_| {}),
        ("changed", "signature-invalid", &["op-1"], |order| order.body.not_after.0 += 1),
        ("another cluster's", "wrong-cluster", &["op-1"], |order| order.body.cluster = ClusterId::new([9; 32])),
        ("without a signature", "signature-invalid", &["op-1"], |order| order.approvals[0].signature = Blob::default()),
        ("of no stopping kind", "not-stopping", &["op-1", "op-2"], |order| {
            let OrderCommand::Suspend { credential } = order.body.command else { return };
            order.body.command = OrderCommand::Resume { credential };
        }),
        ("of a further kind", "not-stopping", &["op-1"], |order| {
            order.body.command = OrderCommand::EnrolFacility { facility: name("clinic-9") };
        }),
    ];
    for (case, code, officers, edit) in cases {
        let mut order = world.approved(OrderCommand::Suspend { credential }, officers);
        edit(&mut order);
        assert_eq!(judge(&world, &StopCommand::Order(order)), refused(code), "{case}");
    }
    for (case, code, not_after) in [
        ("expired", "order-expired", NOW.minus(1)),
        ("of too long a life", "order-life-too-long", NOW.plus(ORDER_MILLIS_MAX + 1)),
    ] {
        let order =
            world.approved_with(OrderCommand::Suspend { credential }, &["op-1"], |body| body.not_after = not_after);
        assert_eq!(judge(&world, &StopCommand::Order(order)), refused(code), "{case}");
    }
    let closed = |session, key: &TestSigner| StopCommand::SessionClosing(closing(session, key));
    assert_eq!(judge(&world, &closed(session, &TestSigner::ed25519(0x77))), refused("signature-invalid"));
    assert_eq!(judge(&world, &closed(SessionId::new([9; 32]), &session_key())), refused("session-unknown"));
}

#[test]
fn an_order_that_was_undone_stays_undone_however_often_it_is_sent() {
    let (mut world, [physician, _]) = World::ready();
    let credential = physician.credential;
    let order = world.order(OrderCommand::Suspend { credential });
    let stop = StopCommand::Order(order.clone());
    assert!(!is_stop_logged(&world.store, &stop).unwrap());
    world.must(Command::Order(order));
    assert!(is_stop_logged(&world.store, &stop).unwrap());
    assert_eq!(judge(&world, &stop), APPLIED);

    let second = StopCommand::Order(world.order(OrderCommand::Suspend { credential }));
    assert_eq!(judge(&world, &second), HELD, "a resume of the first suspension may be on its way");

    world.must_order(OrderCommand::Resume { credential });
    assert_eq!(judge(&world, &stop), refused("order-replayed"));
    world.must_order(OrderCommand::Revoke { credential });
    assert_eq!(judge(&world, &second), APPLIED, "nothing undoes a revocation");
    world.now = world.now.plus(2 * HOUR);
    assert_eq!(judge(&world, &stop), APPLIED, "nor does time");
}

#[test]
fn a_closed_session_needs_no_hold() {
    let (mut world, [physician, _]) = World::ready();
    let session = world.must_open(physician.credential, &physician.card);
    let closing = closing(session, &session_key());
    world.must(Command::SessionClosed(closing.clone()));
    let order = world.order(OrderCommand::CloseSession { session });
    for stop in [StopCommand::SessionClosing(closing), StopCommand::Order(order)] {
        assert_eq!(judge(&world, &stop), APPLIED);
        assert!(is_stop_logged(&world.store, &stop).unwrap());
    }
}

#[test]
fn the_end_of_a_session_by_its_card_is_held_once_the_log_can_take_it() {
    let (mut world, [physician, pharmacist]) = World::ready_ed25519(World::legacy());
    let session = world.must_open(physician.credential, &physician.card);
    let closed = |card| StopCommand::CardClosing(card_closing(session, card));
    let stop = closed(&physician.card);
    assert_eq!(judge(&world, &stop), refused("log-version-unused"), "held, it would never be in the log");
    world.upgrade();
    assert_eq!(judge(&world, &stop), HELD);
    assert_eq!(judge(&world, &closed(&pharmacist.card)), refused("card-refused"));
    assert!(!is_stop_logged(&world.store, &stop).unwrap());
    world.must(stop.clone().into_command());
    assert_eq!(judge(&world, &stop), APPLIED);
    assert!(is_stop_logged(&world.store, &stop).unwrap());
}

#[test]
fn the_log_looks_at_who_orders_a_stop_before_it_looks_at_the_object() {
    let mut world = World::equipped();
    let stop = OrderCommand::Suspend { credential: CredentialId::new([9; 16]) };
    world.refuses_approvals("unapproved, of an unknown credential", "approvals-missing", stop, &[]);
}
