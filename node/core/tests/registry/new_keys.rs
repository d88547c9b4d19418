//! New RSA keys come from the dealer whom the officers named, one for each holder.

use warifu_core::registry::Registry as _;
use warifu_protocol::limits::{DEALING_KEYS_MAX, DEALING_MILLIS_MAX};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    Command, DealingOverdue, Enrolment, InboxState, KeyMaking, KeyToDeal, ObjectVersion, OfficerRole, Order, OrderBody,
    OrderCommand, OrderId, Origin, Sha256,
};
use warifu_testkit::{HOUR, World, identity, name};

use crate::inbox::{decline, entry, post};
use crate::key_queue::without_approver;
use crate::support::{Steps as _, enrolment, key_to_deal};

fn holder(number: u8) -> Enrolment {
    enrolment(number.into(), &format!("doctor-{number}"))
}

pub(crate) fn new_keys(holders: &[u8], bits: u16, dealer: &str) -> OrderCommand {
    OrderCommand::NewRsaKeys { enrolments: holders.iter().copied().map(holder).collect(), bits, dealer: name(dealer) }
}

/// Holders 1 and 2 get keys from op-1.
pub(crate) fn ordered() -> (World, Order) {
    ordered_in(World::founded())
}

pub(crate) fn ordered_in(mut world: World) -> (World, Order) {
    let order = world.applied_order(new_keys(&[1, 2], 2048, "op-1"));
    (world, order)
}

fn dealing(world: &mut World, order: &Order, number: u8, by: &[&str], edit: impl FnOnce(&mut KeyToDeal)) -> Order {
    let fresh = world.fresh();
    let mut key = key_to_deal(holder(number), Sha256::new([fresh as u8; 32]), KeyMaking::Dealt);
    edit(&mut key);
    let body = world.order_body(OrderCommand::DealNewKeys { order: order.body.digest(), keys: vec![key] });
    world.approve(OrderBody { id: OrderId::of_dealing(ObjectVersion(1), fresh.to_be_bytes()), ..body }, by)
}

/// The dealer deals the key of one holder.
#[track_caller]
pub(crate) fn must_deal(world: &mut World, order: &Order, number: u8) -> Order {
    let dealing = dealing(world, order, number, &["op-1"], |_| {});
    world.must(Command::Order(dealing.clone()));
    dealing
}

#[track_caller]
pub(crate) fn refuses_dealing(world: &mut World, case: &str, code: &str, order: &Order, number: u8) {
    let dealing = dealing(world, order, number, &["op-1"], |_| {});
    world.refuses(case, code, Command::Order(dealing));
}

#[test]
fn new_key_order_enforces_preconditions() {
    let mut world = World::founded_with(|body| body.officers[2].role = OfficerRole::Auditor);
    world.refuses_approvals("one officer", "approvals-missing", new_keys(&[1], 2048, "so-1"), &["so-1"]);
    world.must_order(OrderCommand::Enrol { enrolments: vec![enrolment(99, "doctor-9")] });
    let too_many: Vec<u8> = (0..=DEALING_KEYS_MAX as u8).collect();
    for (case, code, command) in [
        ("nobody", "too-large", new_keys(&[], 2048, "op-1")),
        ("too many", "too-large", new_keys(&too_many, 2048, "op-1")),
        ("a short key", "dealing-refused", new_keys(&[1], 1024, "op-1")),
        ("a stranger deals", "officer-unknown", new_keys(&[1], 2048, "nobody")),
        ("an auditor deals", "dealing-refused", new_keys(&[1], 2048, "op-3")),
        ("a holder twice", "credential-exists", new_keys(&[1, 1], 2048, "op-1")),
        ("a holder with a key", "holder-has-credential", new_keys(&[1, 9], 2048, "op-1")),
    ] {
        world.refuses_order(case, code, command);
    }
}

#[test]
fn only_dealer_deals_ordered_keys() {
    let (mut world, order) = ordered();
    type Edit = fn(&mut KeyToDeal);
    let cases: [(&str, &str, &[&str], Edit); 9] = [
        ("nobody", "approvals-missing", &[], |_| {}),
        ("another operator", "dealing-refused", &["op-2"], |_| {}),
        ("one who approved", "dealing-refused", &["so-1"], |_| {}),
        ("both who approved", "dealing-refused", &["so-1", "so-2"], |_| {}),
        ("another holder", "dealing-refused", &["op-1"], |key| key.enrolment = holder(3)),
        ("another name", "dealing-refused", &["op-1"], |key| key.enrolment.subject = holder(2).subject),
        ("another length", "dealing-refused", &["op-1"], |key| key.bits = 3072),
        ("an import", "dealing-refused", &["op-1"], |key| key.made = KeyMaking::Imported),
        ("a certificate", "dealing-refused", &["op-1"], |key| key.certificate = Some(vec![1].as_slice().into())),
    ];
    for (case, code, by, edit) in cases {
        let wrong = dealing(&mut world, &order, 1, by, edit);
        world.refuses(case, code, Command::Order(wrong));
    }
    let valid = dealing(&mut world, &order, 1, &["op-1"], |_| {});
    let mut forged = world.approve(valid.body.clone(), &["op-2"]);
    forged.approvals[0].officer = name("op-1");
    world.refuses("in the dealer's name", "signature-invalid", Command::Order(forged));
    let future = OrderId::of_dealing(ObjectVersion(2), [1; 8]);
    for (code, id) in [("dealing-refused", OrderId::new([7; 16])), ("object-version-moved", future)] {
        let other = world.approve(OrderBody { id, ..valid.body.clone() }, &["op-1"]);
        world.refuses("not for this roster", code, Command::Order(other));
    }
    world.refuses("through the inbox", "inbox-refused", post(&world, &valid, "op-1"));
    world.must(Command::Order(valid));
    let officers = ["so-1", "so-2", "op-1"].map(name).into();
    assert_eq!(world.credential(holder(1).credential).origin, Origin::Dealt { order: order.body.id, officers });
}

#[test]
fn keys_are_refused_without_live_approved_order() {
    let (mut world, order) = ordered();
    let waiting = world.approved(new_keys(&[3], 2048, "op-1"), &["so-1"]);
    world.must(post(&world, &waiting, "so-1"));
    refuses_dealing(&mut world, "one approval", "dealing-refused", &waiting, 3);
    world.must(decline(&world, &order, "so-2"));
    refuses_dealing(&mut world, "declined", "dealing-refused", &order, 1);
    world.refuses("revived", "order-replayed", Command::Order(order));

    let (mut world, order) = ordered();
    world.now = world.now.plus(HOUR + 1);
    refuses_dealing(&mut world, "expired", "order-expired", &order, 1);
}

#[test]
fn interrupted_dealing_resumes_without_duplicate_keys() {
    let (mut world, order) = ordered();
    let [first, second] = [1, 2].map(|number| holder(number).credential);
    let progress =
        |left: &[_], in_progress| InboxState::Dealing { dealer: name("op-1"), left: left.to_vec(), in_progress };
    assert_eq!(entry(&world, &order).state, progress(&[first, second], 0));
    let interrupted = must_deal(&mut world, &order, 1);
    assert_eq!(entry(&world, &order).state, progress(&[second], 1));
    refuses_dealing(&mut world, "while it is dealt", "credential-exists", &order, 1);

    world.now = world.now.plus(DEALING_MILLIS_MAX);
    let overdue = identity(world.cluster(), 1).sign(DealingOverdue { order: interrupted.body.id });
    world.must(Command::DealingOverdue(overdue));
    assert!(world.store.credential(first).unwrap().is_none());
    assert_eq!(entry(&world, &order).state, progress(&[first, second], 0));
    for number in [1, 2] {
        must_deal(&mut world, &order, number);
        world.edit_credential(holder(number).credential, |record| record.state = CredentialState::Generated);
    }
    assert_eq!(entry(&world, &order).state, InboxState::Done { at: world.now });
    refuses_dealing(&mut world, "after it is in use", "credential-exists", &order, 1);
    world.refuses("declined when it is done", "order-replayed", decline(&world, &order, "so-1"));
}

#[test]
fn dealer_cannot_deal_once_an_approver_has_left() {
    let (mut world, order) = ordered();
    world.must_order(without_approver(&world));
    let mut body = dealing(&mut world, &order, 1, &[], |_| {}).body;
    body.id = OrderId::of_dealing(ObjectVersion(2), [1; 8]);
    let dealing = Command::Order(world.approve(body, &["op-1"]));
    let refusal = world.refuses("an approver has left", "dealing-refused", dealing);
    assert!(refusal.to_string().contains("lacks approvals"), "{refusal}");
}
