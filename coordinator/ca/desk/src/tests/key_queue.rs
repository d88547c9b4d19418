//! What the desk asks of the queue of RSA keys, and believes about it.

use warifu_api::{StatusAnswer, paths};
use warifu_core::registry::inbox_page;
use warifu_protocol::generation::{GenerationFailure, GenerationStatus, VoidAttempts, WaitingKeys};
use warifu_protocol::{Command, InboxPage, InboxQuery, InboxSelection, OrderCommand, Reference, UnixMillis};
use warifu_testkit::{MockTls, World, name, node, node_entry, node_status};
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

/// Returns what an older leader reports of an attempt that is open, after three that were void.
fn suspecting_node_2(cause: GenerationFailure) -> GenerationStatus {
    let void =
        VoidAttempts { count: 3, cause, reported_by: node(1), suspects: vec![node(2)], paused_until: UnixMillis(0) };
    GenerationStatus { queued: 1, batches: Some(0), void: Some(void), ..GenerationStatus::default() }
}

/// Returns the notes of a wait, and those of the status without its counts.
async fn notes(
    world: &World,
    tls: &MockTls,
    coordinator: &Coordinator,
    cause: GenerationFailure,
) -> [Vec<QueueNote>; 2] {
    let (desk, queue) = (desk(world, tls, &[coordinator]), suspecting_node_2(cause));
    let sites = desk.sites().expect("a connection");
    let (cluster, roster) = (sites.client().status().await.expect("a status"), sites.assess(world.cluster()).await);
    [
        QueueNote::obstacles(Some(&queue), sites).await,
        QueueNote::of_cluster(
            &cluster,
            &warifu_api::GenerationAnswer { status: Some(queue.clone()), seconds_left: None },
            &roster,
        )
        .split_off(1),
    ]
}

#[tokio::test]
async fn suspects_wait_for_the_upgrade_until_the_log_is_at_version_6() {
    let (mut world, tls) = (World::strict_at_5(), MockTls::default());
    let coordinator = Coordinator::of(&world, &tls);
    for notes in notes(&world, &tls, &coordinator, GenerationFailure::Overdue).await {
        assert!(
            matches!(&notes[..], [QueueNote::Upgrade, QueueNote::UpgradeSuspects { nodes }] if nodes == "2"),
            "{notes:?}"
        );
        assert!(!notes[1].is_warning());
    }
    for notes in notes(&world, &tls, &coordinator, GenerationFailure::Unordered).await {
        assert!(matches!(notes[..], [QueueNote::Upgrade, QueueNote::Void { .. }]), "no upgrade explains it: {notes:?}");
    }
    world.upgrade();
    for notes in notes(&world, &tls, &Coordinator::of(&world, &tls), GenerationFailure::Overdue).await {
        assert!(
            matches!(notes[..], [QueueNote::Void { .. }] | [QueueNote::Running { .. }, QueueNote::Void { .. }]),
            "{notes:?}"
        );
    }
}

#[tokio::test]
async fn running_queue_has_an_estimate_or_says_why_not() {
    let (world, tls) = (World::founded(), MockTls::default());
    let coordinator = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&coordinator]);
    let sites = desk.sites().expect("a connection");
    let (cluster, roster) = (sites.client().status().await.expect("a status"), sites.assess(world.cluster()).await);
    let notes = |queued, seconds_left| {
        let status = Some(GenerationStatus { queued, ..GenerationStatus::default() });
        QueueNote::of_cluster(&cluster, &warifu_api::GenerationAnswer { status, seconds_left }, &roster).split_off(1)
    };
    assert!(matches!(&notes(9, None)[..], [note @ QueueNote::NoEstimate] if !note.is_warning()));
    assert!(matches!(notes(9, Some(60))[..], [QueueNote::Estimate { .. }]));
    assert!(notes(0, None).is_empty());
}

#[tokio::test]
async fn mixed_programs_show_the_upgrade_while_the_version_of_the_log_is_unknown() {
    let (world, tls) = (World::strict_at_5(), MockTls::default());
    let coordinator = Coordinator::of(&world, &tls).lying(paths::FACTS, Lie::Unknown);
    for (upgraded, is_waiting) in [(0, false), (1, true), (4, true), (5, false)] {
        let versions = move |cluster: &mut StatusAnswer| {
            for one in &mut cluster.nodes {
                let version = if one.node.get() <= upgraded { "0.6.0" } else { "0.5.0" };
                one.status.insert(node_status(one.node)).version = version.to_owned();
            }
        };
        coordinator.lie(paths::STATUS, Lie::edits(versions));
        for notes in notes(&world, &tls, &coordinator, GenerationFailure::Overdue).await {
            assert_eq!(matches!(notes[0], QueueNote::Upgrade), is_waiting, "{upgraded} upgraded: {notes:?}");
        }
    }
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
