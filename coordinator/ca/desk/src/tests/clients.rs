//! Platforms' facilities, and terminals that are enrolled by their codes.

use warifu_api::{TerminalRequests, TerminalShown, paths};
use warifu_client::terminal::TerminalCode;
use warifu_protocol::clients::{ClientAction, ClientChange, ORDER_FACILITIES_MAX, OrderedRole};
use warifu_protocol::{OrderCommand, TerminalId};
use warifu_testkit::{MockTls, TestSigner, World, name};

use super::coordinator::{Coordinator, Lie, desk};
use super::results::run;
use crate::batch::{BatchRequest, Input, List, Status};
use crate::{Silent, clients};

/// A cluster with so many facilities, and the platform `ehr`, which has none.
fn with_platform(facilities: usize) -> World {
    let mut world = World::present();
    for number in 0..facilities {
        world.must_order(OrderCommand::EnrolFacility { facility: name(&format!("f-{number}")) });
    }
    let action = ClientAction::Admit { role: OrderedRole::Platform, key: [1; 32].into(), facilities: Vec::new() };
    world.must_order(OrderCommand::ChangeClient(ClientChange { client: name("ehr"), action }));
    world
}

fn change(client: &str, lines: &str, are_added: bool) -> BatchRequest {
    let input = Input { name: "list.csv".to_owned(), bytes: format!("医療機関コード\r\n{lines}").into() };
    BatchRequest::PlatformFacilities { client: name(client), list: List { input, as_written: false }, are_added }
}

#[tokio::test]
async fn a_code_enrols_only_the_terminal_that_shows_it() {
    let (tls, world) = (MockTls::default(), with_platform(2));
    let coordinator = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&coordinator]);
    let real = TerminalShown {
        facility: name("f-0"),
        terminal: TerminalId::new([7; 16]),
        key: TestSigner::ed25519(1).public(),
    };
    let swapped = TerminalShown { key: TestSigner::ed25519(2).public(), ..real.clone() };
    let moved = TerminalShown { facility: name("f-1"), ..real.clone() };
    let code = TerminalCode::of(world.cluster(), &real);
    let enrol = |facility| BatchRequest::TerminalByCode { facility: name(facility), code, name: None };
    for (facility, shown, said) in [
        ("f-0", vec![], "no terminal of facility f-0 asks"),
        ("f-0", vec![swapped.clone()], "fits no request"),
        ("f-1", vec![moved], "fits no request"),
        ("f-1", vec![real.clone()], "fits no request"),
    ] {
        coordinator.lie(paths::TERMINAL_REQUESTS_OF, Lie::says(TerminalRequests { terminals: shown }));
        let batch = desk.plan_batch(enrol(facility), &Silent).await.expect("a plan");
        assert!(batch.plan.orders().is_empty() && batch.lines[0].detail.en.contains(said), "{:?}", batch.lines);
    }
    coordinator
        .lie(paths::TERMINAL_REQUESTS_OF, Lie::says(TerminalRequests { terminals: vec![swapped, real.clone()] }));
    for expected in [Status::Done, Status::AlreadyDone] {
        assert_eq!(run(&world, &desk, enrol("f-0")).await[0].status, expected);
    }
    let enrolled = desk.sites().expect("a client").terminals(&[real.terminal]).await.expect("a fact");
    assert_eq!((&enrolled[0].facility, enrolled[0].key), (&real.facility, real.key));
}

#[tokio::test]
async fn a_long_list_of_facilities_takes_few_orders_and_can_be_repeated() {
    let count = ORDER_FACILITIES_MAX + 1;
    let (tls, world) = (MockTls::default(), with_platform(count));
    let coordinator = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&coordinator]);
    let statuses = async |request| Vec::from_iter(run(&world, &desk, request).await.iter().map(|line| line.status));
    for _ in 0..2 {
        assert_eq!(statuses(change("ehr", "f-0\r\nf-x", false)).await, [Status::Done, Status::Invalid]);
    }
    let all = String::from_iter((0..count).map(|number| format!("f-{number}\r\n")));
    assert_eq!(desk.plan_batch(change("ehr", &all, true), &Silent).await.expect("a plan").plan.orders().len(), 2);
    for expected in [Status::Done, Status::AlreadyDone] {
        assert_eq!(statuses(change("ehr", &all, true)).await, vec![expected; count]);
    }
    assert_eq!(clients::list(desk.sites().expect("a client")).await.expect("a list")[0].facilities.len(), count);
    let unknown = desk.plan_batch(change("other", "f-0", true), &Silent).await.expect_err("no such platform");
    assert!(unknown.to_string().contains("no order has admitted a client other"), "{unknown}");
}

#[tokio::test]
async fn an_admission_that_the_nodes_would_refuse_is_not_offered() {
    let (tls, world) = (MockTls::default(), with_platform(1));
    let coordinator = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&coordinator]);
    for (client, key, facility, said) in
        [("ehr", 2, "f-0", "admitted already"), ("new", 1, "f-0", "as client ehr"), ("new", 2, "f-1", "facility f-1")]
    {
        let (sites, role) = (desk.sites().expect("a client"), OrderedRole::Platform);
        let refused = clients::admission(sites, name(client), role, [key; 32].into(), vec![name(facility)]).await;
        let refused = refused.expect_err(said).to_string();
        assert!(refused.contains(said), "{refused}");
    }
}
