//! What the desk asks of the queue of RSA keys, and believes about it.

use warifu_api::paths;
use warifu_core::registry::inbox_page;
use warifu_protocol::generation::WaitingKeys;
use warifu_protocol::{Command, InboxPage, InboxQuery, InboxSelection, OrderCommand, Reference};
use warifu_testkit::{MockTls, World, name, node, node_entry};
use warifu_threshold::rsa::KeySize;

use super::coordinator::{Coordinator, Lie, desk};
use super::origins::holder;
use crate::generation::QueueNote;
use crate::inbox::{Inbox, Scope};
use crate::{NewKeys, Request, Silent};

#[tokio::test]
async fn the_tail_of_a_list_is_no_single_order() {
    let desk = desk(&World::founded(), &MockTls::default(), &[]);
    for (count, expected) in [(1, vec![true]), (17, vec![false, false])] {
        let request = Request::Enrol((1..=count).map(holder).collect(), NewKeys::RsaAtSites(KeySize::Rsa2048));
        let plan = desk.plan(request, &Silent).await.expect("a plan");
        assert_eq!(Vec::from_iter(plan.orders().iter().map(|order| order.0.body.is_single())), expected);
    }
}

#[tokio::test]
async fn an_order_without_a_poster_can_be_approved_only_if_the_sites_wrote_it() {
    let mut world = World::present_with(|body| body.minority_threshold = true);
    let order = world.generation_order(vec![holder(1)], 2048);
    world.must(Command::Order(order));
    world.reach_plan();
    let mut body = world.genesis.body().clone();
    body.nodes.push(node_entry(6));
    world.must_order(OrderCommand::UpdateRoster {
        nodes: body.nodes,
        coordinators: body.coordinators,
        officers: body.officers,
    });
    let query = InboxQuery { select: InboxSelection::Open, from: 0 };
    let mut invented = inbox_page(&world.store, &query).expect("a page").entries.remove(0);
    let body = &mut invented.order.as_mut().expect("an order").body;
    body.command = OrderCommand::GenerateRsaKeys { enrolments: vec![holder(2)], bits: 2048 };
    invented.digest = body.digest();

    let tls = MockTls::default();
    let invent = Lie::edits(move |page: &mut InboxPage| page.entries.push(invented.clone()));
    let liar = Coordinator::of(&world, &tls).lying(paths::INBOX_LOOKUP, invent);
    let inbox = Inbox::open(&desk(&world, &tls, &[&liar])).await.expect("an inbox");
    let items = inbox.list(Scope::Open).await.expect("a list");
    let officer = inbox.desk().cluster.officer(&name("so-1")).expect("an officer");
    assert_eq!(Vec::from_iter(items.iter().map(|item| item.may_approve(officer))), [true, false]);
    assert!(!items[0].may_decline(&inbox.desk().cluster, officer));
    let note = inbox.sites().waiting_keys().await.and_then(QueueNote::of_waiting).expect("a note").to_string();
    assert!(note.contains(&format!("approve {}", Reference::of(items[0].batch))), "{note}");
}

#[test]
fn the_advice_fits_the_roster() {
    let of = |threshold, count: u8| QueueNote::of_roster(threshold, &Vec::from_iter((1..=count).map(node)));
    assert!(of(3, 5).is_none() && QueueNote::of_waiting(WaitingKeys::default()).is_none());
    assert!(matches!(of(3, 4), Some(QueueNote::TooFewSites { needed: 5 })));
    assert!(matches!([of(4, 9), of(5, 7)], [Some(QueueNote::TooLarge), Some(QueueNote::TooLarge)]));
    assert!(matches!(
        QueueNote::of_waiting(WaitingKeys { count: 2, batch: None }),
        Some(QueueNote::Stranded { count: 2 })
    ));
}
