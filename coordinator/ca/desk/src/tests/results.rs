//! What the desk calls done, and what that costs.

use warifu_api::{InboxChanged, paths};
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKey;
use warifu_coordinator_testkit::OfficerFiles;
use warifu_protocol::facts::Answer;
use warifu_protocol::recovery_status::Recoverable;
use warifu_protocol::{InboxEntry, InboxPage, InboxState, OfficerRole, OrderCommand, OrderId, Sha256, SubjectFields};
use warifu_testkit::{DAY, MockTls, NOW, World, founded_store, trial_key};

use super::coordinator::{Coordinator, Lie, Lying as _, connection, desk, of_another_nonce, ready_now};
use super::key_facts::csr;
use super::rosters::{consents, replaced, replacements};
use crate::batch::{Batch, BatchRequest, Holders, Input, Line, List, Status};
use crate::credential::{ImportStatus, ImportedFile, statuses};
use crate::directory::CredentialRef;
use crate::facts::{Asker, Claim, FactsError, Sites};
use crate::orders::resumption::obstacle;
use crate::orders::{Attachment, OrderError, OrderFile, Pace};
use crate::{Approvers, Desk, IfIncomplete, OrderPlan, Silent, StopWait};

pub(super) async fn run(world: &World, desk: &Desk, request: BatchRequest) -> Vec<Line> {
    approved(world, desk, request).await.run(desk, by(Vec::new()), StopWait::No, &Silent).await.expect("a report").lines
}

/// The officers with these keys, who may ask others for the approvals that they cannot give.
pub(super) const fn by(keys: Vec<OfficerKey>) -> Approvers {
    Approvers { keys, if_incomplete: IfIncomplete::AskOthers }
}

pub(super) async fn approved(world: &World, desk: &Desk, request: BatchRequest) -> Batch {
    let mut batch = desk.plan_batch(request, &Silent).await.expect("a plan");
    batch.plan = with_approvals(world, &batch.plan);
    batch
}

pub(super) fn with_approvals(world: &World, plan: &OrderPlan) -> OrderPlan {
    let approve = |order: &OrderFile| world.officers.approve(order.0.body.clone(), &[]).into();
    OrderPlan::new(plan.orders().iter().map(approve).collect(), Attachment::None)
}

#[tokio::test]
async fn stop_rests_on_receipts_whatever_the_facts_say() {
    let (tls, (mut world, [physician, _])) = (MockTls::default(), ready_now());
    let holder = CredentialRef::Holder(world.credential(physician.credential).holder);
    let suspend = || BatchRequest::Suspend { holders: Holders::Named(vec![holder.clone()]), reason: None };
    let without_facts = Coordinator::of(&world, &tls).lying(paths::FACTS, Lie::Hang);
    let line = run(&world, &desk(&world, &tls, &[&without_facts]), suspend()).await.remove(0);
    assert!(
        line.status == Status::Unknown && line.detail.en.starts_with("the stop is in force, but NOT DONE"),
        "{line:?}"
    );

    // Three nodes that were cut off before a resumption make a fact, but a stop needs four receipts.
    world.must_order(OrderCommand::Suspend { credential: physician.credential });
    let stale = Coordinator::of(&world, &tls).with_sites(3);
    let line = run(&world, &desk(&world, &tls, &[&stale]), suspend()).await.remove(0);
    assert!(line.status == Status::Unknown && line.detail.en.contains(&stale.url), "{line:?}");
    let honest = Coordinator::of(&world, &tls);
    let line = run(&world, &desk(&world, &tls, &[&stale, &honest]), suspend()).await.remove(0);
    assert_eq!((line.status, honest.calls(paths::ORDERS)), (Status::AlreadyDone, 1));
}

#[tokio::test]
async fn a_stop_is_done_only_once_enough_journals_have_it() {
    let (tls, (mut world, [physician, _])) = (MockTls::default(), ready_now());
    let order = world.order(OrderCommand::Suspend { credential: physician.credential });
    let plan = OrderPlan::new(vec![order.into()], Attachment::None);
    let submit = async |journals| {
        let one = Coordinator::of(&world, &tls);
        one.cluster().edit_facts(move |site, _, answer| {
            if let Answer::Journalled(has) = answer {
                *has = Some(site <= journals);
            }
        });
        plan.submit(desk(&world, &tls, &[&one]).sites().expect("a client"), StopWait::No, &Silent).await
    };
    submit(4).await.expect("four of five are enough");
    let error = submit(3).await.expect_err("a recovery could undo it").error;
    assert!(error.kind() == ErrorKind::Unknown && error.to_string().contains("node(s) 4, 5 do not"), "{error}");
}

#[tokio::test]
async fn resumed_holder_needs_valid_certificate_with_usable_card() {
    let (tls, (mut world, holders)) = (MockTls::default(), World::ready());
    let [sound, cardless] = holders.each_ref().map(|holder| holder.credential);
    let card = holders[1].card.hash();
    world.must_order(OrderCommand::SuspendBinding { credential: cardless, card });
    let desk = desk(&world, &tls, &[&Coordinator::of(&world, &tls)]);
    let histories = desk.sites().expect("a client").histories(&[sound, cardless]).await.expect("facts");
    let said = |place: usize, card, at| obstacle(&histories[place], card, at).unwrap_or_default().en;
    assert_eq!(said(0, None, NOW), "");
    assert!(said(0, None, NOW.plus(9_999 * DAY)).contains("her certificate has expired"));
    assert!(said(1, None, NOW).contains("no usable card"));
    assert_eq!(said(0, Some(holders[0].card.hash()), NOW), "");
    assert!(said(0, Some(holders[0].card.hash()), NOW.plus(9_999 * DAY)).contains("this card's certificate"));
}

#[tokio::test]
async fn without_a_genesis_only_stops_leave() {
    let (tls, (mut world, holders)) = (MockTls::default(), ready_now());
    let one = Coordinator::of(&world, &tls);
    let sites = Sites::recall(&connection(&tls, &[&one]), None, None, Asker::default()).expect("a client");
    let mut send = async |commands: &[OrderCommand]| {
        let plan =
            OrderPlan::new(commands.iter().map(|one| world.order(one.clone()).into()).collect(), Attachment::None);
        (plan.submit(&sites, StopWait::No, &Silent).await.expect_err("no proof").error, one.calls(paths::ORDERS))
    };
    let sent = send(&[OrderCommand::Resume { credential: holders[0].credential }]).await;
    assert!(matches!(sent, (OrderError::Facts(FactsError::NoGenesis), 0)), "{sent:?}");
    let sent = send(&holders.map(|holder| OrderCommand::Suspend { credential: holder.credential })).await;
    assert!(matches!(sent, (OrderError::StopUncounted { .. }, 2)), "{sent:?}");
}

#[tokio::test]
async fn one_coordinator_cannot_hide_a_holder_from_a_stop() {
    let (tls, (world, [physician, _])) = (MockTls::default(), ready_now());
    let holders = Holders::Named(vec![CredentialRef::Holder(world.credential(physician.credential).holder)]);
    let hiding = Coordinator::of(&world, &tls);
    hiding.cluster().change(|world| world.store = founded_store(&world.genesis));
    let desk = desk(&world, &tls, &[&hiding, &Coordinator::of(&world, &tls)]);
    let batch = desk.plan_batch(BatchRequest::Revoke { holders, reason: None }, &Silent).await.expect("a plan");
    assert_eq!((batch.lines[0].status, batch.lines[0].credential), (Status::Planned, Some(physician.credential)));
}

#[tokio::test(flavor = "multi_thread")]
async fn thousand_changes_need_eight_calls_beside_their_orders() {
    let (tls, world) = (MockTls::default(), World::present());
    let one = Coordinator::of(&world, &tls);
    let bytes = Vec::from_iter((0..1000).map(|number| format!("131{number:07}\n"))).concat().into();
    let list = List { input: Input { name: "list".to_owned(), bytes }, as_written: true };
    let lines = run(&world, &desk(&world, &tls, &[&one]), BatchRequest::Facilities(list)).await;
    assert_eq!(lines.iter().filter(|line| line.status == Status::Done).count(), 1000, "{:?}", lines[0]);
    assert_eq!((one.calls(paths::ORDERS), one.calls(paths::FACTS), one.all_calls()), (1000, 8, 1008));
}

#[tokio::test]
async fn coordinator_cannot_move_a_result_to_another_order() {
    let (tls, mut world) = (MockTls::default(), World::present());
    let key = OfficerFiles::join(&mut world, &[("desk-1", OfficerRole::SecurityOfficer)]).keys.remove(0);
    let liar = Coordinator::of(&world, &tls);
    let list = List { input: Input { name: "list".to_owned(), bytes: b"1310000001".into() }, as_written: true };
    let desk = desk(&world, &tls, &[&liar]);
    let batch = desk.plan_batch(BatchRequest::Facilities(list), &Silent).await.expect("a plan");
    let digest = batch.plan.orders()[0].0.body.digest();
    let entry = InboxEntry {
        digest,
        id: OrderId::new([9; 16]),
        kind: String::new(),
        credential: None,
        not_after: NOW,
        batch: digest,
        posted_by: None,
        posted_at: NOW,
        changed_at: NOW,
        order: None,
        approved_by: Vec::new(),
        objections: Vec::new(),
        state: InboxState::Expired,
    };
    liar.lie(paths::INBOX, Lie::says(InboxChanged { index: None }));
    liar.lie(paths::INBOX_LOOKUP, Lie::says(InboxPage { revision: 1, entries: vec![entry], next: None }));
    let line = batch.run(&desk, by(vec![key]), StopWait::No, &Silent).await.expect("a report").lines.remove(0);
    assert!(line.status == Status::Failed && line.detail.en.starts_with("expired"), "{line:?}");
}

#[tokio::test]
async fn an_unproved_stop_ends_a_sequence_but_not_a_batch() {
    let (tls, (mut world, holders)) = (MockTls::default(), ready_now());
    let [first, second] = holders.map(|holder| holder.credential);
    let commands = [OrderCommand::Suspend { credential: first }, OrderCommand::Revoke { credential: second }];
    let plan = OrderPlan::new(commands.map(|command| world.order(command).into()).into(), Attachment::None);
    for (pace, calls) in [(Pace::InSequence, 1), (Pace::Together, 2)] {
        let liar = Coordinator::of(&world, &tls).with_sites(3);
        let desk = desk(&world, &tls, &[&liar]);
        let sent =
            plan.outcomes(plan.send_each(desk.sites().expect("a client"), pace, StopWait::No, &Silent).await, &Silent);
        assert_eq!((sent.expect_err("unproved").applied.len(), liar.calls(paths::ORDERS)), (0, calls));
    }
}

#[tokio::test]
async fn later_report_of_a_stop_needs_its_receipts_too() {
    let (tls, (mut world, [physician, _])) = (MockTls::default(), ready_now());
    let order = world.order(OrderCommand::Suspend { credential: physician.credential });
    let liar = Coordinator::of(&world, &tls).with_sites(3);
    let answer = desk(&world, &tls, &[&liar]).sites().expect("a client").client().order(&order).await;
    liar.lie(paths::STOP, Lie::says(serde_json::json!({ "stop": answer.expect("an answer").stop })));
    let (desk, stop) = (desk(&world, &tls, &[&liar]), warifu_protocol::StopCommand::Order(order));
    let report = crate::orders::stop_report(desk.sites().expect("a client"), &stop).await;
    assert!(matches!(report, Err(OrderError::StopUnproved { .. })), "{report:?}");
}

#[tokio::test]
async fn order_that_the_sites_do_not_show_is_unconfirmed() {
    let (tls, world) = (MockTls::default(), World::founded());
    let mut desk = desk(&world, &tls, &[&Coordinator::of(&world, &tls)]);
    desk.connection.timeout = std::time::Duration::from_secs(2);
    let claim = Claim::Applied(Sha256::new([1; 32]));
    let confirmed = desk.sites().expect("a client").confirm(&[claim]).await;
    assert!(matches!(confirmed, Err(FactsError::Unconfirmed { .. })), "{confirmed:?}");
}

#[tokio::test]
async fn batch_rewrites_lost_binding() {
    let tls = MockTls::default();
    let (mut world, [physician, _]) = World::certified();
    let mut replacement = replacements(&mut world, 1).remove(0).body;
    replacement.id = OrderId::new(*b"recovery--------");
    let chain = [world.officers.approve(replacement, &[])];
    world.now = warifu_client::clock::now();
    let binding = world.binding(physician.credential, &physician.card, None);
    let lost = world.order(binding);
    world.put(warifu_core::registry::table::ORDER, lost.body.digest().as_ref(), Vec::new());
    let coordinator = replaced(&world, &tls, &chain, &consents(&world, &chain));

    let files = vec![Input { name: "card.json".to_owned(), bytes: serde_json::to_vec(&lost).expect("JSON") }];
    let batch = approved(&world, &desk(&world, &tls, &[&coordinator]), BatchRequest::Bindings { files }).await;
    let written = &batch.plan.orders()[0].0.body;
    assert!(written.command == lost.body.command && written.id != lost.body.id);

    let mut desk = desk(&world, &tls, &[&coordinator]);
    desk.connection.timeout = std::time::Duration::from_secs(5);
    let confirmed = desk.sites().expect("a client").confirm(&[Claim::Applied(lost.body.digest())]).await;
    assert!(matches!(confirmed, Err(FactsError::OrderLost { .. })), "{confirmed:?}");
}

#[tokio::test]
async fn lookup_needs_facts_but_the_names_beside_a_stop_do_not_wait_for_them() {
    let (tls, (world, [physician, _])) = (MockTls::default(), ready_now());
    let one = Coordinator::of(&world, &tls).lying(paths::FACTS, of_another_nonce());
    let (desk, ids) = (desk(&world, &tls, &[&one]), [physician.credential]);
    let sites = desk.sites().expect("a client");
    assert!(sites.credential(&CredentialRef::Credential(ids[0])).await.is_err());
    one.lie(paths::FACTS, Lie::Hang);
    let names = tokio::time::timeout(std::time::Duration::from_secs(10), sites.by_id_at_once(&ids)).await;
    assert!(names.expect("no wait").is_empty());
}

#[tokio::test]
async fn csr_needs_matching_key_with_subject() {
    let (tls, (mut world, [physician, _])) = (MockTls::default(), World::generated_ed25519(World::founded()));
    let (credential, own) = (physician.credential, Sha256::new(trial_key(0).public_key().id().0));
    world.edit_credential(credential, |record| record.key.as_mut().expect("a key").group_key = *own.as_bytes());
    let stranger = SubjectFields::new("JP", None, "Saburo Betsujin", "7").expect("a subject");
    for (key, subject, is_taken) in
        [(0, &physician.subject, true), (1, &physician.subject, false), (0, &stranger, false)]
    {
        let answer = csr(credential, subject, key);
        let one = Coordinator::of(&world, &tls).lying(paths::CSR, Lie::says(&answer));
        let taken = desk(&world, &tls, &[&one]).sites().expect("a client").csr_of(credential).await;
        assert_eq!(
            taken.ok().map(|csr| pem::parse(csr.pem).expect("PEM").into_contents()),
            is_taken.then_some(answer.der.0)
        );
    }
}

#[tokio::test]
async fn recovery_readiness_is_unknown_without_fresh_signatures() {
    let (tls, world) = (MockTls::default(), World::founded());
    let one = || Coordinator::of(&world, &tls);
    for (case, one, reported, expected) in [
        ("honest", one(), world.cluster(), Recoverable::No),
        ("another cluster", one(), warifu_protocol::ClusterId::new([9; 32]), Recoverable::Unknown),
        ("another nonce", one().lying(paths::FACTS, of_another_nonce()), world.cluster(), Recoverable::Unknown),
        ("no facts", one().lying(paths::FACTS, Lie::Unknown), world.cluster(), Recoverable::Unknown),
    ] {
        let found = desk(&world, &tls, &[&one]).sites().expect("a client").assess(reported).await;
        assert_eq!(found.recovery.state, expected, "{case}");
    }
}

#[tokio::test]
async fn key_file_is_safe_to_destroy_only_with_t_shares_of_that_key() {
    let (tls, (mut world, [physician, _])) = (MockTls::default(), World::certified());
    let (own, mut record) = (world.group_key(physician.credential), world.credential(physician.credential));
    for (key, shares, expected) in
        [([9; 32], 5, ImportStatus::NotHeld), (own, 3, ImportStatus::NoJournals), (own, 2, ImportStatus::TooFewShares)]
    {
        record.share_nodes.truncate(shares);
        world.put_credential(physician.credential, &record);
        let file = ImportedFile {
            path: "key".into(),
            holder: record.holder.clone(),
            key: Sha256::new(key),
            has_certificate: true,
        };
        let desk = desk(&world, &tls, &[&Coordinator::of(&world, &tls)]);
        assert_eq!(statuses(&desk, &[file], false).await.expect("facts"), [expected]);
    }
}
