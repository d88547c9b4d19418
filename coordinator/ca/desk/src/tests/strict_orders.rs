//! The conversion, what waits for it, and the rules on keys and revocations.

use warifu_api::{RosterAnswer, paths};
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::keys::OfficerKey;
use warifu_coordinator_testkit::OfficerFiles;
use warifu_core::registry::{Registry as _, conversion_stage};
use warifu_pages::Explain as _;
use warifu_protocol::facts::ConversionStage;
use warifu_protocol::{
    Command, KeyRule, KeyRules, NamedHolder, ObjectVersion, OfficerEntry, OfficerRole, OrderCommand, RosterChain,
    StoreId,
};
use warifu_testkit::{DAY, MockTls, World, name, node, node_entry_of};
use warifu_threshold::rsa::KeySize;

use super::coordinator::{Coordinator, Lie, Lying as _, connection, desk, of_another_nonce};
use super::memory::Machine;
use super::origins::{certify, holder};
use crate::facts::Asker;
use crate::inbox::{Caveat, Inbox};
use crate::orders::conversion::{ConversionFault, command};
use crate::orders::{Attachment, OrderError, OrderFile, RequestFault};
use crate::{Desk, NewKeys, OrderPlan, Request, Silent, StopWait};

fn stage(world: &World) -> ConversionStage {
    conversion_stage(&world.store, &world.store.cluster().expect("a state")).expect("a state")
}

fn conversion(world: &World) -> Result<OrderCommand, OrderError> {
    let orders = world.store.roster_orders(0, usize::MAX).expect("a state");
    command(&RosterChain::verify(&world.genesis, orders, &[]).expect("a chain"), stage(world), Vec::new(), Vec::new())
}

fn convertible() -> World {
    let mut world = World::unconverted();
    world.back_up();
    world
}

/// Returns the desk of a cluster that allows only generated keys, and whose roster gives this role to an operator's key.
fn office(tls: &MockTls, role: OfficerRole) -> (Desk, OfficerKey, Coordinator) {
    office_of(&World::strict(KeyRules::default()), tls, role)
}

fn office_of(world: &World, tls: &MockTls, role: OfficerRole) -> (Desk, OfficerKey, Coordinator) {
    let coordinator = Coordinator::of(world, tls);
    let mut desk = desk(world, tls, &[&coordinator]);
    let key = OfficerFiles::create(&[("desk-1", OfficerRole::Operator)]).keys.remove(0);
    desk.cluster.officers.push(OfficerEntry { role, ..key.officer().clone() });
    (desk, key, coordinator)
}

fn draft(desk: &Desk, command: OrderCommand) -> OrderFile {
    OrderFile::draft(desk.cluster.cluster, command, ObjectVersion(0), now(), DAY)
}

fn approve(desk: &Desk, key: &OfficerKey, command: OrderCommand) -> Result<(), OrderError> {
    desk.approve(&mut OrderPlan::new(vec![draft(desk, command)], Attachment::None), key)
}

fn fault<T>(result: Result<T, OrderError>) -> Option<ConversionFault> {
    match result {
        Ok(_) => None,
        Err(OrderError::Conversion(fault)) => Some(fault),
        Err(other) => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn legacy_cluster_refuses_keys_but_accepts_stops() {
    let tls = MockTls::default();
    let (desk, key, coordinator) = office_of(&World::unconverted(), &tls, OfficerRole::Operator);
    let (enrolments, size) = (|| vec![holder(1)], KeySize::Rsa2048);
    for request in [
        Request::Enrol(enrolments(), NewKeys::RsaAtSites(size)),
        Request::Enrol(enrolments(), NewKeys::RsaHere(size)),
        Request::Enrol(enrolments(), NewKeys::Ed25519),
        Request::NextKeys { keys: Vec::new(), size },
    ] {
        let text = desk.plan(request, &Silent).await.expect_err("a key").text();
        assert!(text.ja.contains("make-strict") && text.en.contains("make-strict") && text.ja != text.en, "{text:?}");
    }
    let approved = approve(&desk, &key, OrderCommand::Enrol { enrolments: enrolments() });
    assert!(matches!(approved, Err(OrderError::Unconverted(_))), "{approved:?}");
    assert_eq!(coordinator.all_calls(), 0);
    approve(&desk, &key, OrderCommand::Suspend { credential: [1; 16].into() }).expect("a stop");
    desk.plan(Request::order(OrderCommand::SetMinorityThreshold { allowed: true }), &Silent).await.expect("a change");
}

#[tokio::test]
async fn status_lists_the_steps_that_the_conversion_lacks() {
    let tls = MockTls::default();
    let steps = async |world: &World| {
        let desk = desk(world, &tls, &[&Coordinator::of(world, &tls)]);
        desk.sites().expect("a client").assess(world.cluster()).await.conversion_steps().len()
    };
    let mut world = World::unconverted();
    assert_eq!(steps(&world).await, 3);
    world.back_up();
    assert_eq!(steps(&world).await, 2);
    world.must_order(conversion(&world).expect("possible"));
    assert_eq!(steps(&world).await, 1);
    world.back_up();
    assert_eq!((steps(&world).await, steps(&World::founded()).await), (0, 0));
}

#[tokio::test]
async fn only_an_officer_who_approves_keys_is_a_dealer() {
    let world = World::founded();
    let (desk, ..) = office_of(&world, &MockTls::default(), OfficerRole::Operator);
    for officer in &desk.cluster.officers {
        let (enrolments, dealer) = (vec![holder(1)], officer.id.clone());
        let planned =
            desk.plan(Request::Enrol(enrolments, NewKeys::RsaByDealer(KeySize::Rsa2048, dealer)), &Silent).await;
        match planned {
            Ok(_) => assert_eq!(officer.role, OfficerRole::SecurityOfficer),
            Err(OrderError::Unfit(RequestFault::NoDealer { .. })) => {
                assert_ne!(officer.role, OfficerRole::SecurityOfficer)
            }
            Err(other) => panic!("{other:?}"),
        }
    }
}

#[test]
fn conversion_needs_a_complete_point() {
    let mut world = World::unconverted();
    let point = world.open_point(1);
    assert_eq!(fault(conversion(&world)), Some(ConversionFault::NeedsBackup));
    world.store_point(point);
    world.must_order(conversion(&world).expect("possible"));
    assert_eq!(fault(conversion(&world)), Some(ConversionFault::StrictAlready));
}

#[test]
fn point_that_was_opened_before_the_conversion_does_not_finish_it() {
    let mut world = convertible();
    let earlier = world.open_point(1);
    world.must_order(conversion(&world).expect("possible"));
    world.store_point(earlier);
    assert_eq!(stage(&world), ConversionStage::Applied);
    world.back_up();
    assert_eq!(stage(&world), ConversionStage::Done);
}

#[tokio::test]
async fn submitted_conversion_is_done_only_after_a_backup() {
    let tls = MockTls::default();
    let mut world = convertible();
    world.now = now();
    let order = world.order(conversion(&world).expect("possible"));
    world.must(Command::Order(order.clone()));
    let plan = OrderPlan::new(vec![order.into()], Attachment::None);
    for expected in [Some(ConversionFault::Unfinished), None] {
        let desk = desk(&world, &tls, &[&Coordinator::of(&world, &tls)]);
        let submitted = plan.submit(desk.sites().expect("a client"), StopWait::No, &Silent).await;
        assert_eq!(fault(submitted.map_err(|failure| failure.error)), expected);
        world.back_up();
    }
}

#[tokio::test]
async fn approving_machine_compares_the_conversion_with_its_chain() {
    let tls = MockTls::default();
    let mut world = World::legacy();
    let before = world.roster_chain();
    world.must_order(OrderCommand::ReplaceStore { node: node_entry_of(node(5), 0xb5), store: StoreId::new([5; 16]) });
    world.upgrade();
    world.back_up();
    let outdated = command(&before, stage(&world), Vec::new(), Vec::new()).expect("possible");
    let truthful = conversion(&world).expect("possible");
    let mut hiding = truthful.conversion().expect("a conversion").clone();
    assert_eq!(hiding.unconsented.pop().map(|one| one.node), Some(node(5)));
    let one = Coordinator::of(&world, &tls).with_sites(4);
    let trust = Trust { pin: world.roster_chain().hash(), ..Trust::founded(world.genesis.clone()) };
    let desk = Desk::new(trust, connection(&tls, &[&one]), Asker::default(), DAY);
    for (command, expected) in [
        (truthful, None),
        (outdated, Some(ConversionFault::OtherChain)),
        (OrderCommand::MakeStrict(hiding), Some(ConversionFault::Misstated)),
    ] {
        assert_eq!(fault(desk.check_orders(&[draft(&desk, command)], &Silent).await), expected);
    }
}

#[tokio::test]
async fn forbidden_keys_are_not_planned() {
    let (desk, ..) = office(&MockTls::default(), OfficerRole::Operator);
    let size = KeySize::Rsa2048;
    for (request, rule) in [
        (Request::Enrol(Vec::new(), NewKeys::Ed25519), "ed25519"),
        (Request::Enrol(Vec::new(), NewKeys::RsaHere(size)), "dealers"),
        (Request::Enrol(Vec::new(), NewKeys::RsaByDealer(size, name("desk-1"))), "dealers"),
    ] {
        let text = desk.plan(request, &Silent).await.expect_err(rule).text();
        assert!(text.ja.contains(rule) && text.en.contains(rule), "{text:?}");
    }
}

#[tokio::test]
async fn a_process_with_unprotected_memory_generates_no_key() {
    let dealers = KeyRules { dealers: true, ..Default::default() };
    let world = World::strict(dealers);
    let (mut desk, ..) = office_of(&world, &MockTls::default(), OfficerRole::SecurityOfficer);
    desk.protect_memory = || Some("it swaps".to_owned());
    let request = Request::Enrol(vec![holder(1)], NewKeys::RsaHere(KeySize::Rsa2048));
    let text = desk.plan(request, &Silent).await.expect_err("a key").text();
    assert!(text.ja.contains("スワップ") && text.en.contains("it swaps"), "{text:?}");
}

#[tokio::test]
async fn forbidden_order_is_not_approved() {
    let (desk, key, _) = office(&MockTls::default(), OfficerRole::Operator);
    let approved = approve(&desk, &key, OrderCommand::Enrol { enrolments: Vec::new() });
    assert!(matches!(approved, Err(OrderError::KeyRuleForbids { rule: KeyRule::Ed25519 })), "{approved:?}");
}

#[tokio::test]
async fn former_operators_key_file_approves_only_crls() {
    let (desk, key, _) = office(&MockTls::default(), OfficerRole::Administrator);
    approve(&desk, &key, OrderCommand::update_crl(b"", 1, None)).expect("an administrator loads CRLs");
    let approved = approve(&desk, &key, OrderCommand::Suspend { credential: [1; 16].into() });
    assert!(matches!(approved, Err(OrderError::OfficerRole { role: OfficerRole::Administrator, .. })), "{approved:?}");
}

#[tokio::test]
async fn lone_revocation_suspends_on_receipts_even_if_the_inbox_fails() {
    let (tls, mut world) = (MockTls::default(), World::present());
    let key = OfficerFiles::join(&mut world, &[("desk-1", OfficerRole::Operator)]).keys.remove(0);
    world.generate_as_if(holder(1), 1);
    certify(&mut world, 1);
    let mut coordinator = Coordinator::of(&world, &tls).lying(paths::INBOX, Lie::Unknown);
    let desk = desk(&world, &tls, &[&coordinator]);
    let orders = [draft(&desk, OrderCommand::Revoke { credential: [1; 16].into() })];
    let inbox = Inbox::of(&desk).expect("a client");
    for (receipts, is_proved) in [(4, true), (3, false)] {
        coordinator = coordinator.with_sites(receipts);
        let sent = inbox.send(inbox.sign_post(&orders, &key).expect("signs"), StopWait::No, &Silent).await;
        let Err(OrderError::RevocationNotPosted { caveat, .. }) = sent else { panic!("{sent:?}") };
        assert_eq!(caveat == Caveat::Suspended, is_proved, "{caveat}");
    }
    assert_eq!(coordinator.calls(paths::ORDERS), 2);
}

#[tokio::test]
async fn suspension_names_the_holder_of_its_revocation() {
    let (desk, key, _) = office(&MockTls::default(), OfficerRole::Operator);
    let holder = NamedHolder { holder: name("dr-1"), subject: None };
    let revocation = draft(&desk, OrderCommand::Revoke { credential: [1; 16].into() }).naming(holder.clone());
    assert!(desk.suspension(&revocation, &key).expect("signs").expect("a suspension").0.body.names(&holder));
}

#[tokio::test]
async fn officer_whom_a_refused_roster_hides_can_still_stop() {
    let tls = MockTls::default();
    let mut world = World::founded();
    world.must_order(OrderCommand::SetMinorityThreshold { allowed: true });
    let (mut desk, key, coordinator) = office_of(&world, &tls, OfficerRole::Operator);
    desk.cluster.officers.pop();
    let strip = |answer: &mut RosterAnswer| answer.orders.iter_mut().for_each(|order| order.approvals.clear());
    coordinator.lie(paths::ROSTER, Lie::edits(strip));
    let desk = desk.for_stop().await;
    let credential = [1; 16].into();
    assert!(desk.suspension(&draft(&desk, OrderCommand::Revoke { credential }), &key).expect("signs").is_some());
    assert!(matches!(
        approve(&desk, &key, OrderCommand::Resume { credential }),
        Err(OrderError::OfficerUnknown { .. })
    ));
}

#[tokio::test]
async fn a_coordinator_that_lies_about_a_version_does_not_count_as_offline() {
    let Machine { world, tls, .. } = Machine::strict();
    let liar = Coordinator::of(&world, &tls).lying(paths::FACTS, of_another_nonce());
    let mut desk = desk(&world, &tls, &[&liar]);
    desk.plans_offline = true;
    let planned = desk.plan(Request::order(OrderCommand::SetMinorityThreshold { allowed: true }), &Silent).await;
    assert!(matches!(planned, Err(OrderError::Facts(_))), "{planned:?}");
}
