//! The nodes choose the orders of one page of the work list.

use warifu_core::registry::Outliner;
use warifu_protocol::inbox_outline::{InboxOutline, OUTLINE_ORDERS, OutlineQuery};
use warifu_protocol::{Command, CredentialId, InboxCommand, Order, OrderCommand, Posting, batch_of};
use warifu_testkit::{World, bytes16, name};

use crate::generation::holder;
use crate::inbox::{decline, endorse};
use crate::support::{Steps as _, policy};

/// Posts orders as one batch.
fn post(world: &mut World, commands: impl IntoIterator<Item = OrderCommand>) -> Vec<Order> {
    let orders = Vec::from_iter(commands.into_iter().map(|command| world.approved(command, &[])));
    let batch = batch_of(&Vec::from_iter(orders.iter().map(|order| order.body.digest())));
    let posting = |order: &Order| {
        let by = world.officers.signature(&Posting::message(order.body.digest(), batch), "op-1");
        Posting { order: order.clone(), batch, by }
    };
    let postings = orders.iter().map(posting).collect();
    world.must(Command::Inbox(InboxCommand::Post(postings)));
    orders
}

fn credential(number: u64) -> CredentialId {
    bytes16(number).into()
}

fn facility(number: usize) -> OrderCommand {
    OrderCommand::EnrolFacility { facility: name(&format!("clinic-{number}")) }
}

fn rename(number: u64) -> OrderCommand {
    OrderCommand::Rename { credential: credential(number), subject: holder(1).subject }
}

fn first_page(world: &World) -> OutlineQuery {
    OutlineQuery { now: world.now, shown: Vec::new(), applying: Vec::new(), skip: 0 }
}

/// Returns the outline, which must not depend on what the node remembers.
fn outline(outliner: &mut Outliner, world: &World, query: &OutlineQuery) -> InboxOutline {
    let outline = outliner.outline(&world.store, query).unwrap();
    assert_eq!(outline, Outliner::default().outline(&world.store, query).unwrap());
    outline
}

fn has(outline: &InboxOutline, orders: &[Order]) -> Vec<bool> {
    orders.iter().map(|order| outline.orders.contains(&order.body.digest())).collect()
}

#[test]
fn urgent_batches_pass_a_backlog_whole_and_the_rest_is_counted() {
    let (mut world, mut outliner) = (World::founded(), Outliner::default());
    let backlog = Vec::from_iter((0..OUTLINE_ORDERS + 20).flat_map(|number| post(&mut world, [facility(number)])));
    let urgent = [
        post(&mut world, [rename(1)]),
        post(&mut world, [policy(|policy| policy.session_signatures_max = 9)]),
        post(&mut world, [facility(999), OrderCommand::Revoke { credential: credential(2) }]),
    ]
    .concat();
    let first = outline(&mut outliner, &world, &first_page(&world));
    assert_eq!((has(&first, &urgent), first.orders.len(), first.other_batches), (vec![true; 4], OUTLINE_ORDERS, 24));
    let second = outline(&mut outliner, &world, &OutlineQuery { skip: first.next.unwrap(), ..first_page(&world) });
    assert_eq!((second.orders.len(), second.other_batches, second.next), (24, 99, None));
    assert!(has(&first, &backlog).iter().zip(has(&second, &backlog)).all(|(one, other)| *one != other));

    let later = OutlineQuery { now: urgent[0].body.not_after.plus(1), skip: u64::MAX, ..first_page(&world) };
    let expired = outline(&mut outliner, &world, &later);
    assert_eq!((expired.orders.len(), expired.other_batches, expired.next), (0, 0, None));
}

#[test]
fn shown_credentials_get_their_orders_and_other_applications_stand_for_their_steps() {
    let (mut world, mut outliner) = (World::founded(), Outliner::default());
    let shown = post(&mut world, [rename(1), facility(1)]);
    let steps = post(&mut world, [rename(2)]);
    let stop = post(&mut world, [OrderCommand::Revoke { credential: credential(2) }]);
    let declined = post(&mut world, [rename(1), rename(3)]);
    let orders = [shown, steps.clone(), stop, declined.clone()].concat();
    let query = OutlineQuery { shown: vec![credential(1)], applying: vec![credential(2)], ..first_page(&world) };
    assert_eq!(has(&outline(&mut outliner, &world, &query), &orders), [true, true, false, true, true, true]);
    for order in &declined {
        world.must(decline(&world, order, "op-1"));
    }
    let after = outline(&mut outliner, &world, &query);
    assert_eq!((has(&after, &orders), after.other_batches), (vec![true, true, false, true, true, false], 0));
    let beyond = outline(&mut outliner, &world, &OutlineQuery { skip: 1, ..query.clone() });
    assert_eq!(has(&beyond, &orders), [true, true, false, false, true, false]);

    // Its credential does not exist, so it is blocked.
    world.must(endorse(&world, &steps[0], &["op-1", "op-2"], &[]));
    assert_eq!(has(&outline(&mut outliner, &world, &query), &steps), [true]);
}
