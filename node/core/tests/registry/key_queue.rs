//! The sequence in which queued keys are generated, and their way through changes of the cluster.

use warifu_core::origin::{verify_origin, warning_after};
use warifu_core::recovery::PointSummary;
use warifu_core::registry::{
    GenerationReads as _, GenerationRecord, KeyReads as _, Registry as _, encode, is_redrafted, table,
};
use warifu_protocol::cluster::revisions;
use warifu_protocol::generation::{QUEUE_KEYS_MAX, SINGLE_KEYS_RESERVE, WaitingKeys};
use warifu_protocol::genesis::{FORMAT, FORMAT_STRICT};
use warifu_protocol::{
    ApprovalRule, Command, CommandClass, CredentialId, DepartureWarning, InboxSelection, InboxState, OfficerRole,
    Order, OrderBody, OrderCommand, OrderId, Sha256, batch_of,
};
use warifu_testkit::{DAY, World, name, node_entry};

use crate::generation::{abort, enqueue, holder, id, queue, queued};
use crate::inbox::{decline, endorse, listed, post, submit_all};
use crate::next_keys::order_next;
use crate::recovery::Disaster;
use crate::roster::{moved, replacement, revise, roster, staff, without};
use crate::support::{Steps as _, policy};

/// Takes away the name under which the first security officer has approved.
pub(crate) fn without_approver(world: &World) -> OrderCommand {
    staff(world, |officers| officers.iter_mut().find(|officer| officer.id == name("so-1")).unwrap().id = name("so-9"))
}

fn single(world: &mut World, number: u64) -> Command {
    let mut body = world.generation_order(vec![holder(number)], 2048).body;
    // The mark overwrites the counter that keeps the testkit's identifiers apart.
    let mut bytes = *body.id.as_bytes();
    bytes[8] = number as u8;
    body.id = OrderId::new(bytes);
    Command::Order(world.officers.approve(body.single(), &[]))
}

pub(crate) fn enqueue_single(world: &mut World, number: u64) {
    let command = single(world, number);
    world.must(command);
}

fn first(world: &World) -> Option<CredentialId> {
    world.store.first_queued().unwrap().map(|(handle, _)| handle)
}

/// Empties the queue from its head, and returns the keys in that sequence.
fn drain(world: &mut World) -> Vec<CredentialId> {
    let mut keys = Vec::new();
    while let Some(key) = first(world) {
        let credential = world.store.owner_of_key(key).unwrap();
        world.must_order(if credential == key {
            OrderCommand::Destroy { credential }
        } else {
            OrderCommand::CancelNextKey { credential, key }
        });
        keys.push(key);
    }
    let tables = [
        table::GENERATION_PLACE,
        table::GENERATION_SINGLE,
        table::GENERATION_BEGUN,
        table::GENERATION_WAITING,
        table::GENERATION_REDRAFTS,
    ];
    assert_eq!((tables.map(|table| world.records_in(table)), queue(world).queued), ([0; 5], 0));
    keys
}

fn open_orders(world: &World) -> Vec<Order> {
    let entries = listed(world, InboxSelection::Open);
    assert!(entries.iter().all(|entry| entry.state == InboxState::Waiting), "{entries:?}");
    entries.into_iter().map(|entry| entry.order.unwrap()).collect()
}

fn approve_all(world: &mut World) {
    let orders = open_orders(world);
    for order in &orders {
        let approvals = world.officers.approve(order.body.clone(), &[]).approvals;
        let officers = Vec::from_iter(approvals.iter().map(|approval| approval.officer.as_str()));
        world.must(endorse(world, order, &officers, &[]));
    }
    assert_eq!(submit_all(world).len(), orders.len());
}

fn generate_and_verify(world: &mut World, trial_key: usize) -> CredentialId {
    let proof = world.generate_queued(trial_key);
    let known = revisions(&world.genesis, &world.store.roster_orders(0, 9).unwrap()).unwrap();
    let key = world.store.key_record(proof.credential).unwrap().unwrap().key.unwrap().group_key;
    let owner = world.store.owner_of_key(proof.credential).unwrap();
    verify_origin(&known, &proof, (owner, None), Sha256::new(key)).unwrap();
    proof.credential
}

/// The first keys 71 and 72 are queued, and then the next key 73.
fn with_both_kinds() -> World {
    let (mut world, [renewing, _]) = World::ready();
    enqueue(&mut world, &[71, 72]);
    order_next(&mut world, renewing.credential, id(73));
    world
}

#[test]
fn single_orders_overtake_lists_but_not_running_attempt() {
    let mut world = queued(&[1, 2]);
    enqueue(&mut world, &[3]);
    let mut list = world.generation_order(vec![holder(4)], 2048).body.single();
    list.command = OrderCommand::GenerateRsaKeys { enrolments: vec![holder(4), holder(5)], bits: 2048 };
    world.must(Command::Order(world.officers.approve(list, &[])));
    world.begin_generation();
    enqueue_single(&mut world, 6);
    enqueue_single(&mut world, 7);
    world.all_nodes_log(&world.confirmation_of(0));
    assert!(world.credential(id(1)).key.is_some());
    assert_eq!(drain(&mut world), [6, 7, 2, 3, 4, 5].map(id));
}

#[test]
fn a_single_order_inherits_no_void_attempts() {
    // A log of version 5 has one count, so the failed key stays first.
    for (format, sequence) in [(FORMAT_STRICT, [1, 3, 2]), (FORMAT, [3, 1, 2])] {
        let mut world = World::founded_with(|body| body.format = format);
        enqueue(&mut world, &[1, 2]);
        world.begin_generation();
        world.must(world.generation_step(3, abort()));
        enqueue_single(&mut world, 3);
        assert_eq!(queue(&world).failures, [(id(1), 1)].into());
        assert_eq!(drain(&mut world), sequence.map(id));
    }
}

#[test]
fn single_orders_have_reserved_queue_capacity() {
    let mut world = queued(&[1]);
    revise(&mut world, replacement(5, 1));
    let fill = |world: &mut World, queued| {
        world.put(table::GENERATION, &[], encode(&GenerationRecord { queued, ..queue(world) }))
    };
    fill(&mut world, QUEUE_KEYS_MAX - 1);
    let list = world.generation_order(vec![holder(2)], 2048);
    world.refuses("a list", "too-large", Command::Order(list));
    enqueue_single(&mut world, 2);
    approve_all(&mut world);
    fill(&mut world, QUEUE_KEYS_MAX + SINGLE_KEYS_RESERVE);
    let command = single(&mut world, 3);
    world.refuses("beyond the reserve", "too-large", command);
}

#[test]
fn queue_survives_unrelated_roster_changes() {
    let world = with_both_kinds();
    let stricter = policy(|policy| {
        policy.approvals.insert(CommandClass::Import, ApprovalRule { role: OfficerRole::Operator, count: 3 });
    });
    for (change, keeps_attempt) in [(without_approver(&world), false), (moved(&world), false), (stricter, true)] {
        assert_eq!(world.store.cluster().unwrap().departure_warnings(&change, 3, |_| None), []);
        let mut world = with_both_kinds();
        world.begin_generation();
        revise(&mut world, change);
        let record = queue(&world);
        assert_eq!((record.attempts.len() == 1, record.failed_attempts(), record.queued), (keeps_attempt, 0, 3));
        if !keeps_attempt {
            world.begin_generation();
        }
        world.all_nodes_log(&world.confirmation_of(0));
        assert_eq!([1, 2].map(|key| generate_and_verify(&mut world, key)), [72, 73].map(id));
    }
}

#[test]
fn queued_keys_await_one_approval_after_node_change() {
    let mut world = with_both_kinds();
    world.generate_queued(0);
    world.begin_generation();
    enqueue_single(&mut world, 74);
    revise(&mut world, replacement(5, 1));
    assert_eq!((first(&world), queue(&world).attempts.pop(), queue(&world).abandoned), (None, None, None));
    let early = open_orders(&world);
    assert_eq!(Vec::from_iter(early.iter().flat_map(|order| order.body.generated_keys())), [72, 73, 74].map(id));
    world.refuses("no approval", "approvals-missing", Command::Order(early[0].clone()));
    world.refuses("declined", "inbox-refused", decline(&world, &early[0], "so-1"));
    let larger = OrderCommand::GenerateRsaKeys { enrolments: vec![holder(72)], bits: 3072 };
    let other = world.officers.approve(OrderBody { command: larger, ..early[0].body.clone() }, &[]);
    world.refuses("another text", "credential-exists", Command::Order(other));

    world.now = world.now.plus(30 * DAY);
    enqueue(&mut world, &[75]);
    let digests = Vec::from_iter(open_orders(&world).iter().map(|order| order.body.digest()));
    assert_eq!(world.store.waiting_keys().unwrap(), WaitingKeys { count: 3, batch: Some(batch_of(&digests)) });
    approve_all(&mut world);
    assert_eq!(drain(&mut world), [74, 72, 73, 75].map(id));
}

#[test]
fn a_further_change_replaces_the_waiting_orders() {
    let mut world = queued(&[1]);
    revise(&mut world, replacement(5, 1));
    for change in [moved(&world), policy(|policy| policy.order_millis_max = DAY)] {
        let before = open_orders(&world);
        revise(&mut world, change);
        assert!(matches!(&open_orders(&world)[..], [only] if *only != before[0]));
    }
    approve_all(&mut world);
    assert_eq!(drain(&mut world), [id(1)]);
}

#[test]
fn an_order_that_an_officer_posted_is_no_redraft() {
    let mut world = queued(&[1]);
    revise(&mut world, replacement(5, 1));
    let redraft = open_orders(&world).remove(0);
    let posted = world.generation_order(vec![holder(2)], 2048);
    world.must(post(&world, &posted, "so-1"));
    assert_eq!([redraft, posted].map(|order| is_redrafted(&world.store, order.body.digest()).unwrap()), [true, false]);
}

#[test]
fn a_key_that_ends_while_it_waits_does_not_come_back() {
    let mut world = with_both_kinds();
    revise(&mut world, replacement(5, 1));
    world.must_order(OrderCommand::Destroy { credential: id(71) });
    let credential = world.store.owner_of_key(id(73)).unwrap();
    world.must_order(OrderCommand::CancelNextKey { credential, key: id(73) });
    assert_eq!((world.store.waiting_keys().unwrap().count, open_orders(&world).len()), (1, 1));
    approve_all(&mut world);
    assert_eq!(drain(&mut world), [id(72)]);
}

#[test]
fn keys_outwait_a_roster_that_cannot_generate() {
    let mut world = queued(&[1]);
    let cluster = world.store.cluster().unwrap();
    let removal = without(&world, 5);
    assert_eq!(warning_after(&cluster, &removal), Some(DepartureWarning::CannotGenerate { threshold: 3, nodes: 4 }));
    assert_eq!(cluster.departure_warnings(&removal, 1, |_| Some(false)), [DepartureWarning::QueueWaits(1)]);
    revise(&mut world, removal);
    assert_eq!(world.store.waiting_keys().unwrap(), WaitingKeys { count: 1, batch: None });
    assert_eq!(open_orders(&world), []);

    let addition = roster(&world, |nodes| nodes.push(node_entry(6)));
    assert_eq!(warning_after(&world.store.cluster().unwrap(), &addition), None);
    revise(&mut world, addition);
    approve_all(&mut world);
    assert_eq!(generate_and_verify(&mut world, 0), id(1));
}

#[test]
fn recovery_keeps_pending_keys_with_later_stops() {
    for was_waiting in [false, true] {
        let mut world = with_both_kinds();
        if was_waiting {
            let removal = without(&world, 5);
            revise(&mut world, removal);
            let addition = roster(&world, |nodes| nodes.push(node_entry(6)));
            revise(&mut world, addition);
        }
        let mut disaster = Disaster::after(world);
        for change in disaster.point.roster_orders(0, 9).unwrap() {
            disaster.note(&change, None);
        }
        assert!(PointSummary::of(&disaster.point).unwrap().unfinished.is_empty());
        disaster.order(OrderCommand::Revoke { credential: id(71) });
        let suspension = disaster.world.order(OrderCommand::Suspend { credential: id(72) });
        disaster.note(&suspension, None);
        let mut world = disaster.recover();
        assert!(first(&world).is_none() && world.credential(id(72)).suspended_by_order);
        approve_all(&mut world);
        assert_eq!(drain(&mut world), [72, 73].map(id));
    }
}
