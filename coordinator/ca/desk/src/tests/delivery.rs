//! Who posts an order, and which waiting order it joins.

use warifu_coordinator_testkit::OfficerFiles;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{OfficerRole, OrderCommand};
use warifu_testkit::{MockTls, World};

use super::coordinator::{Coordinator, Lying as _, desk};
use super::results::by;
use crate::orders::{Attachment, Request};
use crate::{Desk, IfIncomplete, OrderPlan, Silent, StopWait};

async fn proposed(desk: &Desk, command: OrderCommand) -> OrderPlan {
    let requests = vec![Request::Order { command, version: None }];
    desk.propose(requests, (1, IfIncomplete::AskOthers), &Silent).await.expect("a plan")
}

#[tokio::test]
async fn an_applied_order_is_not_joined_when_a_coordinator_lists_it_as_waiting() {
    let (tls, mut world) = (MockTls::default(), World::present());
    let keys = OfficerFiles::join(&mut world, &[("desk-1", OfficerRole::SecurityOfficer)]).keys;
    let refresh = || OrderCommand::RefreshAll { held_by: None };
    let honest = Coordinator::of(&world, &tls);
    let first = desk(&world, &tls, &[&honest]);
    let plan = proposed(&first, refresh()).await;
    let body = plan.orders()[0].0.body.clone();
    first.deliver(plan, by(keys), StopWait::No, &Silent).await.expect("it is posted");
    assert_eq!(proposed(&first, refresh()).await.orders()[0].0.body, body, "a waiting order is joined");

    let before = honest.cluster().world().clone();
    let complete = OrderPlan::new(vec![world.officers.approve(body.clone(), &[]).into()], Attachment::None);
    complete.submit(first.sites().expect("a client"), StopWait::No, &Silent).await.expect("it is applied");
    honest.pretend(before);
    assert_ne!(proposed(&first, refresh()).await.orders()[0].0.body.id, body.id);
}

#[tokio::test]
async fn a_waiting_revocation_suspends_even_if_the_first_officer_may_not() {
    let (tls, mut world) = (MockTls::default(), World::present());
    let officers = [("desk-1", OfficerRole::SecurityOfficer), ("desk-2", OfficerRole::Operator)];
    let keys = OfficerFiles::join(&mut world, &officers).keys;
    let (world, [physician, _]) = World::ready_from(World::generated_in(world));
    let (credential, one) = (physician.credential, Coordinator::of(&world, &tls));
    let desk = desk(&world, &tls, &[&one]);
    let plan = proposed(&desk, OrderCommand::Revoke { credential }).await;
    desk.deliver(plan, by(keys), StopWait::No, &Silent).await.expect("it is posted");
    let rows = desk.sites().expect("a client").by_id_at_once(&[credential]).await;
    assert_eq!(rows[&credential].state, CredentialState::Suspended);
}
