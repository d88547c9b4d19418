//! New RSA keys come from the dealer whom the officers named, one for each holder.

use warifu_core::registry::Registry as _;
use warifu_protocol::limits::{DEALING_KEYS_MAX, DEALING_MILLIS_MAX};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    ClusterRecord, Command, DealingOverdue, Enrolment, InboxState, KeyMaking, KeyToDeal, ObjectVersion, OfficerRole,
    Order, OrderBody, OrderCommand, OrderId, Origin, Sha256,
};
use warifu_testkit::{HOUR, World, identity, name};

use crate::inbox::{decline, entry, post};
use crate::support::{Steps as _, enrolment};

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
    let order = world.order(new_keys(&[1, 2], 2048, "op-1"));
    world.must(Command::Order(order.clone()));
    (world, order)
}

fn dealing(world: &mut World, order: &Order, number: u8, by: &[&str], edit: impl FnOnce(&mut KeyToDeal)) -> Order {
    let fresh = world.fresh();
    let (enrolment, key, made) = (holder(number), Sha256::new([fresh as u8; 32]), KeyMaking::Dealt);
    let mut key = KeyToDeal { enrolment, key, bits: 2048, made, certificate: None, intermediates: Vec::new() };
    edit(&mut key);
    let body = world.order_body(OrderCommand::DealNewKeys { order: order.body.digest(), keys: vec![key] });
    world.approve(OrderBody { id: OrderId::of_dealing(ObjectVersion(1), fresh.to_be_bytes()), ..body }, by)
}

pub(crate) fn deal(world: &mut World, order: &Order, number: u8) -> Command {
    Command::Order(dealing(world, order, number, &["op-1"], |_| {}))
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
    let early = deal(&mut world, &waiting, 3);
    world.refuses("one approval", "dealing-refused", early);
    world.must(decline(&world, &order, "so-2"));
    let declined = deal(&mut world, &order, 1);
    world.refuses("declined", "dealing-refused", declined);
    world.refuses("revived", "order-replayed", Command::Order(order));

    let (mut world, order) = ordered();
    world.now = world.now.plus(HOUR + 1);
    let late = deal(&mut world, &order, 1);
    world.refuses("expired", "order-expired", late);
}

#[test]
fn interrupted_dealing_resumes_without_duplicate_keys() {
    let (mut world, order) = ordered();
    let [first, second] = [1, 2].map(|number| holder(number).credential);
    let progress =
        |left: &[_], in_progress| InboxState::Dealing { dealer: name("op-1"), left: left.to_vec(), in_progress };
    assert_eq!(entry(&world, &order).state, progress(&[first, second], 0));
    let interrupted = dealing(&mut world, &order, 1, &["op-1"], |_| {});
    world.must(Command::Order(interrupted.clone()));
    assert_eq!(entry(&world, &order).state, progress(&[second], 1));
    let another = deal(&mut world, &order, 1);
    world.refuses("while it is dealt", "credential-exists", another);

    world.now = world.now.plus(DEALING_MILLIS_MAX);
    let overdue = identity(world.cluster(), 1).sign(DealingOverdue { order: interrupted.body.id });
    world.must(Command::DealingOverdue(overdue));
    assert!(world.store.credential(first).unwrap().is_none());
    assert_eq!(entry(&world, &order).state, progress(&[first, second], 0));
    for number in [1, 2] {
        let again = deal(&mut world, &order, number);
        world.must(again);
        world.edit_credential(holder(number).credential, |record| record.state = CredentialState::Generated);
    }
    assert_eq!(entry(&world, &order).state, InboxState::Done { at: world.now });
    let another = deal(&mut world, &order, 1);
    world.refuses("after it is in use", "credential-exists", another);
    world.refuses("declined when it is done", "order-replayed", decline(&world, &order, "so-1"));
}

#[test]
fn dealer_cannot_deal_once_an_approver_has_left() {
    let (mut world, order) = ordered();
    let ClusterRecord { nodes, coordinators, mut officers, .. } = world.store.cluster().unwrap();
    let leaving = officers.iter_mut().find(|officer| officer.id == order.approvals[0].officer).unwrap();
    (leaving.id, leaving.key) = (name("successor"), warifu_testkit::TestSigner::ed25519(0x77).public());
    world.must_order(OrderCommand::UpdateRoster { nodes, coordinators, officers });
    let mut body = dealing(&mut world, &order, 1, &[], |_| {}).body;
    body.id = OrderId::of_dealing(ObjectVersion(2), [1; 8]);
    let dealing = Command::Order(world.approve(body, &["op-1"]));
    let refusal = world.refuses("an approver has left", "dealing-refused", dealing);
    assert!(refusal.to_string().contains("lacks approvals"), "{refusal}");
}
