//! The inbox stores orders and their signatures, and authorizes nothing.

use std::collections::BTreeSet;

use warifu_core::registry::{Registry as _, encode, inbox_page, inbox_used_percent, next_to_submit, table};
use warifu_protocol::limits::{
    INBOX_BYTES_PER_OFFICER_MAX, INBOX_COMMAND_ORDERS_MAX, INBOX_KEPT_BYTES_MAX, INBOX_KEPT_MILLIS,
    INBOX_KEPT_ORDERS_MAX, INBOX_ORDER_BYTES_MAX, INBOX_ORDERS_PER_OFFICER_MAX,
};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    Blob, ClusterId, Command, Declining, Endorsement, InboxCommand, InboxEntry, InboxQuery, InboxSelection, InboxState,
    Note, ObjectVersion, OfficerRole, Order, OrderCommand, Posting, SiteDeclining,
};
use warifu_testkit::{HOUR, World, identity, name};

use crate::generation::holder;
use crate::roster::staff;
use crate::support::{Steps as _, install, policy};

fn posting(world: &World, order: &Order, officer: &str) -> Posting {
    let batch = order.body.digest();
    Posting { order: order.clone(), batch, by: world.officers.signature(&Posting::message(batch, batch), officer) }
}

pub(crate) fn post(world: &World, order: &Order, officer: &str) -> Command {
    Command::Inbox(InboxCommand::Post(vec![posting(world, order, officer)]))
}

fn endorsement(world: &World, order: &Order, officers: &[&str], sites: &[u8]) -> Endorsement {
    let Order { approvals, consents, .. } = world.consent(world.approve(order.body.clone(), officers), sites);
    Endorsement { order: order.body.digest(), approvals, consents }
}

pub(crate) fn endorse(world: &World, order: &Order, officers: &[&str], sites: &[u8]) -> Command {
    Command::Inbox(InboxCommand::Endorse(vec![endorsement(world, order, officers, sites)]))
}

fn reason() -> Note {
    "not agreed".parse().unwrap()
}

pub(crate) fn decline(world: &World, order: &Order, officer: &str) -> Command {
    let orders = vec![order.body.digest()];
    let by = world.officers.signature(&Declining::message(world.cluster(), &orders, &reason()), officer);
    Command::Inbox(InboxCommand::Decline(Declining { orders, reason: reason(), by }))
}

pub(crate) fn listed(world: &World, select: InboxSelection) -> Vec<InboxEntry> {
    let (mut query, mut entries) = (InboxQuery { select, from: 0 }, Vec::new());
    loop {
        let page = inbox_page(&world.store, &query).unwrap();
        entries.extend(page.entries);
        let Some(next) = page.next else { return entries };
        query.from = next;
    }
}

pub(crate) fn entry(world: &World, order: &Order) -> InboxEntry {
    listed(world, InboxSelection::Orders(vec![order.body.digest()])).remove(0)
}

/// Does what the leader does, and returns the orders that it applied.
pub(crate) fn submit_all(world: &mut World) -> Vec<Order> {
    let mut applied = Vec::new();
    while let Some((_, order)) = next_to_submit(&world.store, 0, world.now, &mut BTreeSet::new()).unwrap() {
        world.must(Command::Order(order.clone()));
        applied.push(order);
    }
    applied
}

fn facility(world: &mut World, number: usize) -> Order {
    world.approved(OrderCommand::EnrolFacility { facility: name(&format!("clinic-x{number}")) }, &[])
}

#[test]
fn concurrent_approvals_both_count() {
    let (mut world, [doctor, _]) = World::certified();
    let binding = world.binding(doctor.credential, &doctor.card, None);
    let OrderCommand::BindAuthenticator { certificate, .. } = binding.clone() else { unreachable!() };
    let order = world.approved(binding, &[]);
    world.must(post(&world, &order, "so-1"));
    // Each is made without knowing of the others.
    let [first, second, late] = ["op-1", "op-2", "op-3"].map(|officer| endorse(&world, &order, &[officer], &[]));
    world.must(first.clone());
    world.refuses("the same approval again", "order-replayed", first);
    assert_eq!((entry(&world, &order).state, submit_all(&mut world).len()), (InboxState::Waiting, 0));
    world.must(second);
    assert_eq!(entry(&world, &order).state, InboxState::Submitting);
    assert_eq!(world.credential(doctor.credential).state, CredentialState::Certified, "the inbox only stores");

    assert_eq!(submit_all(&mut world)[0].approvals.len(), 2);
    assert_eq!(world.credential(doctor.credential).state, CredentialState::Active);
    world.refuses("an approval that comes too late", "order-replayed", late);
    let done = entry(&world, &order);
    assert_eq!((done.state, done.approved_by), (InboxState::Done { at: world.now }, vec![name("op-1"), name("op-2")]));
    assert!(listed(&world, InboxSelection::Open).is_empty());
    let der = certificate.as_slice();
    assert!(!world.store.0.values().any(|value| value.windows(der.len()).any(|bytes| bytes == der)));
}

#[test]
fn posting_requires_valid_officer_signatures() {
    let mut world = World::founded_with(|body| body.officers[2].role = OfficerRole::Auditor);
    let order = world.approved(policy(|policy| policy.session_signatures_max = 9), &["so-1"]);
    let valid = posting(&world, &order, "op-1");
    type Edit<'a> = &'a dyn Fn(&World, &mut Posting);
    let again = |world: &World, posted: &mut Posting| *posted = posting(world, &posted.order, "op-1");
    let cases: [(&str, &str, Edit<'_>); 11] = [
        ("a stranger", "officer-unknown", &|_, posted| posted.by.officer = name("nobody")),
        ("an auditor", "inbox-refused", &|world, posted| *posted = posting(world, &order, "op-3")),
        ("another's name", "signature-invalid", &|_, posted| posted.by.officer = name("so-2")),
        ("another order", "signature-invalid", &|_, posted| posted.order.body.object_version = ObjectVersion(2)),
        ("another batch", "signature-invalid", &|_, posted| posted.batch = [1; 32].into()),
        ("a forged approval", "signature-invalid", &|_, posted| posted.order.approvals[0].officer = name("so-2")),
        ("the wrong role", "officer-role", &|world, posted| {
            posted.order = world.approve(order.body.clone(), &["op-1"])
        }),
        ("a stranger's consent", "node-unknown", &|world, posted| posted.order = world.consent(order.clone(), &[9])),
        ("another cluster", "wrong-cluster", &|world, posted| {
            posted.order.body.cluster = ClusterId::new([9; 32]);
            again(world, posted);
        }),
        ("expired", "order-expired", &|world, posted| {
            posted.order.body.not_after = world.now.minus(1);
            again(world, posted);
        }),
        ("too large", "inbox-refused", &|world, posted| {
            posted.order.body.command = install([1; 16].into(), Blob(vec![0; INBOX_ORDER_BYTES_MAX]));
            again(world, posted);
        }),
    ];
    for (case, code, edit) in cases {
        let mut posted = valid.clone();
        edit(&world, &mut posted);
        world.refuses(case, code, Command::Inbox(InboxCommand::Post(vec![posted])));
    }
    for count in [0, INBOX_COMMAND_ORDERS_MAX + 1] {
        world.refuses("a wrong number", "too-large", Command::Inbox(InboxCommand::Post(vec![valid.clone(); count])));
    }
    world.refuses("an approval of nothing", "inbox-refused", endorse(&world, &order, &["so-2"], &[]));
    world.must(post(&world, &order, "op-1"));
    world.refuses("a replay", "order-replayed", post(&world, &order, "op-1"));
    world.refuses("the wrong role", "officer-role", endorse(&world, &order, &["op-1"], &[]));
    let mut forged = endorsement(&world, &order, &["op-1"], &[]);
    forged.approvals[0].officer = name("so-2");
    world.refuses("a forged approval", "signature-invalid", Command::Inbox(InboxCommand::Endorse(vec![forged])));

    let applied = world.applied_order(OrderCommand::EnrolFacility { facility: name("clinic-9") });
    world.refuses("applied from a file", "inbox-refused", post(&world, &applied, "op-1"));
}

#[test]
fn officer_cannot_block_own_removal() {
    let mut world = World::founded();
    let other = world.approved(OrderCommand::Resume { credential: [1; 16].into() }, &["op-3"]);
    world.must(post(&world, &other, "op-3"));
    let change = staff(&world, |officers| {
        officers[2].role = OfficerRole::SecurityOfficer;
        officers.retain(|officer| officer.id != name("so-2"));
    });
    let order = world.approved(change, &["so-1"]);
    world.must(post(&world, &order, "so-1"));
    world.refuses("by its subject", "inbox-refused", decline(&world, &order, "so-2"));

    let objection =
        |site| identity(world.cluster(), site).sign(SiteDeclining { order: order.body.digest(), reason: reason() });
    let [first, fourth, mut forged] = [1, 4, 5].map(objection);
    forged.node = fourth.node;
    let object = |signed| Command::Inbox(InboxCommand::Object(signed));
    world.refuses("in another site's name", "signature-invalid", object(forged));
    world.must(object(first.clone()));
    world.must(object(fourth.clone()));
    world.refuses("twice", "order-replayed", object(fourth.clone()));
    world.must(endorse(&world, &order, &["so-2"], &[1, 2]));
    world.refuses("after its consent", "inbox-refused", object(first));
    let waiting = entry(&world, &order);
    assert_eq!((waiting.state, waiting.objections.len()), (InboxState::Waiting, 1));
    assert_eq!(waiting.objections[0].node, fourth.node);
    world.must(endorse(&world, &order, &[], &[3]));
    assert_eq!(submit_all(&mut world).len(), 1);
    assert!(world.store.cluster().unwrap().officer(&name("so-2")).is_none());

    assert!(entry(&world, &other).approved_by.is_empty(), "op-3 is no operator any more");
    world.must(endorse(&world, &other, &["op-1", "op-2"], &[]));
    assert_eq!(entry(&world, &other).approved_by, [name("op-1"), name("op-2")]);
}

#[test]
fn declined_order_does_not_block_its_batch() {
    let mut world = World::founded();
    let [unwanted, wanted, own] = [1, 2, 3].map(|number| facility(&mut world, number));
    let postings = [&unwanted, &wanted, &own].map(|order| posting(&world, order, "so-1"));
    world.must(Command::Inbox(InboxCommand::Post(postings.into())));
    world.refuses("by an officer who has no say", "inbox-refused", decline(&world, &unwanted, "so-2"));
    let Command::Inbox(InboxCommand::Decline(valid)) = decline(&world, &unwanted, "op-1") else { unreachable!() };
    let moved = Declining { orders: vec![wanted.body.digest()], ..valid.clone() };
    world.refuses("for another order", "signature-invalid", Command::Inbox(InboxCommand::Decline(moved)));
    world.must(Command::Inbox(InboxCommand::Decline(valid)));
    world.must(decline(&world, &own, "so-1"));
    world.refuses("posted again", "order-replayed", post(&world, &unwanted, "so-1"));

    let both = [&unwanted, &wanted].map(|order| endorsement(&world, order, &["op-2"], &[]));
    world.must(Command::Inbox(InboxCommand::Endorse(both.into())));
    assert_eq!(submit_all(&mut world).len(), 1);
    assert_eq!(entry(&world, &unwanted).state, InboxState::Declined { by: name("op-1"), reason: reason() });
    world.refuses("after it was applied", "order-replayed", decline(&world, &wanted, "op-1"));
}

#[test]
fn order_reports_outdated_or_blocked_state() {
    let (mut world, [doctor, _]) = World::generated();
    let binding = world.binding(doctor.credential, &doctor.card, None);
    let stale = world.approved(binding.clone(), &["op-1"]);
    let written = stale.body.object_version;
    let following = world.approved_with(binding, &["op-1", "op-2"], |body| body.object_version.0 += 1);
    world.must(post(&world, &stale, "op-1"));
    world.must(post(&world, &following, "op-1"));
    assert!(matches!(entry(&world, &following).state, InboxState::Blocked { reason } if reason.contains("version")));
    assert!(submit_all(&mut world).is_empty());
    let mut blocked = BTreeSet::new();
    assert!(next_to_submit(&world.store, 0, world.now, &mut blocked).unwrap().is_none());

    world.must_install(&doctor, doctor.serial, |_| {});
    assert_eq!(entry(&world, &stale).state, InboxState::Outdated { written, current: following.body.object_version });
    let skipped = next_to_submit(&world.store, 0, world.now, &mut blocked).unwrap();
    assert!(skipped.is_none(), "an order that was blocked is not tried again until the leader forgets that");
    assert_eq!(submit_all(&mut world), [following]);

    let list = world.order(OrderCommand::update_crl(b"list", 9, None));
    world.must(post(&world, &list, "op-1"));
    assert_eq!((entry(&world, &list).state, submit_all(&mut world).len()), (InboxState::NeedsFiles, 0));
}

#[test]
fn expired_batch_leaves_nothing_behind() {
    let mut world = World::founded();
    let orders: Vec<Order> = (0..300).map(|number| facility(&mut world, number)).collect();
    for part in orders.chunks(INBOX_COMMAND_ORDERS_MAX) {
        let postings = part.iter().map(|order| posting(&world, order, "op-1")).collect();
        world.must(Command::Inbox(InboxCommand::Post(postings)));
    }
    let ids = listed(&world, InboxSelection::Open).into_iter().map(|entry| entry.id);
    assert!(ids.eq(orders.iter().map(|order| order.body.id)));

    world.pass_to(world.now.plus(HOUR + 1));
    assert!(listed(&world, InboxSelection::Open).is_empty());
    assert_eq!(entry(&world, &orders[0]).state, InboxState::Expired);
    world.refuses("after its expiry", "order-replayed", endorse(&world, &orders[0], &["op-1"], &[]));
    world.pass_to(world.now.plus(INBOX_KEPT_MILLIS));
    (0..20).for_each(|_| world.pass_to(world.now.plus(1)));
    assert_eq!((table::INBOX..table::INBOX_REVISION).map(|table| world.records_in(table)).sum::<usize>(), 0);
    world.refuses("replayed after its removal", "order-expired", post(&world, &orders[0], "op-1"));
}

#[test]
fn an_officer_who_fills_the_inbox_does_not_block_the_others() {
    for (counter, nearly_full) in [
        (table::INBOX_OPEN_USAGE, (INBOX_ORDERS_PER_OFFICER_MAX - 1, 0)),
        (table::INBOX_OPEN_USAGE, (1, INBOX_BYTES_PER_OFFICER_MAX - 100)),
        (table::INBOX_USAGE, (INBOX_KEPT_ORDERS_MAX - 1, 0)),
        (table::INBOX_USAGE, (1, INBOX_KEPT_BYTES_MAX - 100)),
    ] {
        let mut world = World::founded();
        world.put(counter, b"op-1", encode(&nearly_full));
        assert_eq!(inbox_used_percent(&world.store, &name("op-1")), Ok(99));
        let [last, surplus] = [1, 2].map(|number| facility(&mut world, number));
        world.must(post(&world, &last, "op-1"));
        world.refuses("beyond the bound", "inbox-refused", post(&world, &surplus, "op-1"));
        world.must(post(&world, &surplus, "op-2"));
    }
}

#[test]
fn ended_orders_leave_the_limit_of_open_ones_from_version_4_on() {
    for (version, percent) in [(3_u16, 100), (4, 99)] {
        let mut world = World::legacy_at(version);
        for counter in [table::INBOX_USAGE, table::INBOX_OPEN_USAGE] {
            world.put(counter, b"op-1", encode(&(INBOX_ORDERS_PER_OFFICER_MAX - 1, 0_u64)));
        }
        let last = facility(&mut world, 1);
        world.must(post(&world, &last, "op-1"));
        world.must(decline(&world, &last, "op-1"));
        assert_eq!(inbox_used_percent(&world.store, &name("op-1")), Ok(percent));
    }
}

#[test]
fn key_generations_are_submitted_one_at_a_time() {
    let mut world = World::founded();
    for number in [1, 2] {
        let order = world.order(OrderCommand::Enrol { enrolments: vec![holder(number)] });
        world.must(post(&world, &order, "op-1"));
    }
    let first = submit_all(&mut world);
    assert_eq!(first.len(), 1);
    world.run_ceremony(first[0].body.id.into());
    assert_eq!(submit_all(&mut world).len(), 1);
}
