//! Who posts an order, which waiting order it joins, and which is refused.

use std::assert_matches;

use warifu_coordinator_testkit::OfficerFiles;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Command, InboxCommand, OfficerRole, OrderCommand, Posting};
use warifu_testkit::{MockTls, World};
use warifu_threshold::rsa::KeySize;

use super::coordinator::{Coordinator, Lying as _, desk, ready_now};
use super::results::{by, with_approvals};
use crate::batch::{EnrolmentPlan, List};
use crate::inbox::{Inbox, Scope};
use crate::orders::{Attachment, HolderLookup, OrderError, Request};
use crate::progress::Warnings;
use crate::{Desk, IfIncomplete, NewKeys, OrderPlan, Silent, StopWait};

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

#[tokio::test]
async fn repeated_enrolment_joins_the_waiting_orders() {
    let (tls, mut world) = (MockTls::default(), World::present());
    let officers = [("desk-1", OfficerRole::SecurityOfficer), ("desk-2", OfficerRole::SecurityOfficer)];
    let keys = OfficerFiles::join(&mut world, &officers).keys;
    let desk = desk(&world, &tls, &[&Coordinator::of(&world, &tls)]);
    let row = [("holder", "dr-1"), ("common_name", "Hanako Iryo"), ("serial_number", "1"), ("kanji", "医療 花子")];
    let list = List::of_row(&row.map(|(column, value)| (column, Some(value.to_owned()))));
    for (key, is_warned, open) in [(&keys[0], false, 2), (&keys[0], true, 2), (&keys[1], true, 0)] {
        let mut holders = EnrolmentPlan::read(&list).expect("a list");
        holders.compare(&desk).await.expect("facts");
        assert_eq!(holders.lines[0].detail.en.contains("in the inbox"), is_warned);
        let (requests, if_incomplete) = (holders.requests(NewKeys::RsaAtSites(KeySize::Rsa2048)), IfIncomplete::Post);
        let plan = desk.propose(requests, (1, if_incomplete), &Silent).await.expect("a plan");
        let approvers = crate::Approvers { keys: vec![key], if_incomplete };
        desk.deliver(plan, approvers, StopWait::No, &Silent).await.expect("it is delivered");
        assert_eq!(Inbox::of(&desk).expect("a client").list(Scope::Open).await.expect("a list").len(), open);
    }
}

#[tokio::test]
async fn only_a_suspended_holder_gets_a_resumption() {
    let (tls, (mut world, [active, revoked])) = (MockTls::default(), ready_now());
    world.must_order(OrderCommand::Revoke { credential: revoked.credential });
    let one = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&one]);
    for credential in [active.credential, revoked.credential] {
        let requests = vec![Request::order(OrderCommand::Resume { credential })];
        let plan = desk.propose(requests, (1, IfIncomplete::AskOthers), &Silent).await;
        assert_matches!(plan, Err(OrderError::NotSuspended { .. }));
    }
    one.cluster().change(|world| world.must_order(OrderCommand::Suspend { credential: active.credential }));
    proposed(&desk, OrderCommand::Resume { credential: active.credential }).await;
}

#[tokio::test]
async fn resumption_warns_of_a_revocation_that_waits() {
    let (tls, (mut world, [leaving, other])) = (MockTls::default(), ready_now());
    for credential in [leaving.credential, other.credential] {
        world.must_order(OrderCommand::Suspend { credential });
    }
    let body = world.order_body(OrderCommand::Revoke { credential: leaving.credential });
    let (batch, order) = (body.digest(), world.approve(body, &["op-1"]));
    let by = world.officers.signature(&Posting::message(batch, batch), "op-1");
    world.must(Command::Inbox(InboxCommand::Post(vec![Posting { order, batch, by }])));
    let one = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&one]);
    for (credential, is_warned) in [(leaving.credential, true), (other.credential, false)] {
        let (requests, warnings) = (vec![Request::order(OrderCommand::Resume { credential })], Warnings::default());
        desk.propose(requests, (1, IfIncomplete::AskOthers), &warnings).await.expect("a plan");
        assert_eq!(warnings.0.lock().expect("no panic").contains("waits in the inbox"), is_warned);
    }
}

#[tokio::test]
async fn unknown_session_is_explained_to_the_officer() {
    let (tls, world) = (MockTls::default(), World::present());
    let desk = desk(&world, &tls, &[&Coordinator::of(&world, &tls)]);
    let plan = with_approvals(&world, &proposed(&desk, OrderCommand::CloseSession { session: [7; 32].into() }).await);
    let lookup = HolderLookup::ask(&desk, plan.orders(), &[]).await.expect("no files");
    let review = desk.review(&plan.orders()[0], &lookup).holders.concat();
    assert!(review.contains("knows no such session") && !review.contains("log in again"), "{review}");
    let sent = plan.submit(desk.sites().expect("a client"), StopWait::No, &Silent).await;
    assert_matches!(sent.map_err(|failure| failure.error), Err(OrderError::SessionUnknown { .. }));
}
