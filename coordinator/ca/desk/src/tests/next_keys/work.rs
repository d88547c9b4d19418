//! The work list of a real registry.

use std::collections::BTreeSet;

use warifu_api::paths;
use warifu_application::RegistrarClient;
use warifu_client::clock::now;
use warifu_client::connection::Connection;
use warifu_protocol::credential_history::{DuePlace, Duty};
use warifu_protocol::inbox_outline::OUTLINE_ORDERS;
use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, OrderedReason};
use warifu_protocol::{AnchorKind, Command, InboxCommand, ObjectVersion, OfficerRole, OrderCommand, Posting, Sha256};
use warifu_testkit::{Ca, DAY};

use super::{Office, id, install, next_keys, switch_to};
use crate::Silent;
use crate::applications::{ApprovalBatch, Choice};
use crate::batch::{BatchRequest, Holders, Input, List, Status};
use crate::directory::Tabular as _;
use crate::inbox::{Inbox, InboxState};
use crate::orders::OrderFile;
use crate::renewal::{KeyNote, OwedRevocation};
use crate::tests::coordinator::of_roster_only;
use crate::work::{Count, Extent, Gap, Party, Place, Target, Topic, WorkList};

impl Office {
    async fn work(&self) -> WorkList {
        WorkList::read(&self.desk, None, Extent::First).await
    }

    /// Returns what others owe to holder 1.
    async fn owed_to_first(&self) -> Vec<String> {
        let WorkList { mut rows, gaps, .. } = self.work().await;
        assert_eq!(gaps, [Gap::NoRegistrar]);
        rows.retain(|row| row.by != Party::Holder && row.person.as_ref().is_some_and(|(id, _)| id.as_str() == "dr-1"));
        rows.iter().map(|row| format!("{}: {}", row.topic.word(), row.by.text().en)).collect()
    }
}

#[tokio::test]
async fn a_change_of_key_is_one_row_that_passes_from_hand_to_hand() {
    let office = Office::open();
    assert_eq!(office.owed_to_first().await, ["certificate-end: security officer"]);
    let before = office.world();
    office.post(next_keys(&[1], None)).await;
    assert_eq!(office.owed_to_first().await, ["approval: security officer"]);
    office.change(|world| *world = before);
    office.generate(1, 3);
    assert_eq!(office.owed_to_first().await, ["next-key: operator"]);
    office.order(switch_to(1, 3, office.certificate_until(1, 3, now().plus(100 * DAY))));
    assert_eq!(office.owed_to_first().await, ["revocation: the CA"]);
}

#[tokio::test]
async fn leak_calls_for_next_key_with_immediate_revocation() {
    let office = Office::open();
    let holders = Holders::Named(vec!["dr-1".parse().expect("a holder")]);
    let request = BatchRequest::Suspend { holders, reason: Some("leak: a stolen laptop".parse().expect("a note")) };
    let batch = office.desk.plan_batch(request, &Silent).await.expect("a plan");
    let stop = batch.plan.orders()[0].0.body.command.clone();
    assert!(matches!(stop.leaked_key(), Some(LeakedKey::Key(_))), "{stop:?}");
    office.order(stop);

    let mut owed = office.owed_to_first().await;
    owed.sort();
    assert_eq!(owed, ["certificate-end: security officer", "revocation: the CA"]);
    let notes = office.summary(1).await.notes;
    assert!(matches!(notes[..], [KeyNote::StoppedFor { .. }, KeyNote::Leaked { .. }]), "{notes:?}");
    let resumption = office.review(OrderCommand::Resume { credential: id(1) }).await;
    assert!(resumption.contains("suspension: leak") && resumption.contains("HAS LEAKED"), "{resumption}");
    for has_switched in [false, true] {
        if has_switched {
            office.switch(1, 3);
        }
        let owed = office.owed().await;
        assert!(owed.len() == 1 && owed[0].due < now().plus(DAY), "{owed:?}");
        assert_eq!(owed[0].cells().last().expect("a reason"), "keyCompromise");
        let rows = office.work().await.rows;
        assert!(rows.iter().any(|row| row.by == Party::Ca && row.details[0].en.contains("keyCompromise")));
        assert_eq!(rows.iter().any(|row| row.owed.en == "Resume her with the new key"), has_switched);
    }
}

#[tokio::test]
async fn a_key_that_leaks_before_its_certificate_is_to_be_revoked() {
    let office = Office::open();
    office.change(|world| world.generate_as_if(super::holder(3), 3));
    let owed = async |office: &Office| {
        let mut rows = office.work().await.rows.into_iter();
        rows.find(|row| row.person.as_ref().is_some_and(|(id, _)| id.as_str() == "dr-3")).expect("a row").owed.en
    };
    assert_eq!(owed(&office).await, "Install the first certificate");
    office.order(CredentialStop::Suspend.order(id(3), Some(OrderedReason::Leak(LeakedKey::InUseAt(now())))));
    assert_eq!(owed(&office).await, "Revoke the leaked key, and enrol her again");
}

#[tokio::test]
async fn the_certificate_of_a_destroyed_key_is_owed_until_a_crl_lists_it() {
    let office = Office::open();
    office.order(OrderCommand::Revoke { credential: id(1) });
    assert_eq!(office.owed_to_first().await, ["destruction: security officer", "revocation: the CA"]);
    office.order(OrderCommand::Destroy { credential: id(1) });
    assert_eq!(office.owed_to_first().await, ["revocation: the CA"]);
    let rows = WorkList::read(&office.desk, None, Extent::Whole).await.rows;
    let row = rows.iter().find(|row| row.by == Party::Ca).expect("a row");
    assert_eq!(row.details[0].en, "serial number 01 (destroyed key)");
    assert_eq!([6, 8].map(|days| row.is_overdue(now().plus(days * DAY))), [false, true]);
    let crl = office.ca.crl(2, now().plus(1000), &[1]);
    office.change(|world| {
        world.now = world.now.plus(1000);
        world.must_load_list(&crl, 2);
    });
    assert!(office.owed_to_first().await.is_empty());
}

#[tokio::test]
async fn one_topic_is_read_on_from_a_place() {
    let office = Office::open();
    let place = DuePlace { at: now().plus(15 * DAY), credential: id(1) };
    for (after, count) in [(None, 2), (Some(Place::Duty(place)), 1)] {
        let extent = Extent::Only(Topic::Holders(Duty::CertificateEnd), after);
        assert_eq!(WorkList::read(&office.desk, None, extent).await.rows.len(), count);
    }
}

#[tokio::test]
async fn unsigned_site_list_leaves_gap_but_keeps_approvals() {
    let office = Office::open();
    office.post(next_keys(&[1], None)).await;
    office.coordinator.lie(paths::FACTS, of_roster_only());
    let list = office.work().await;
    assert_eq!(Vec::from_iter(list.rows.iter().map(|row| row.topic)), [Topic::Officers, Topic::Approvals]);
    assert!(matches!(list.gaps[..], [Gap::Sites(_), Gap::NoRegistrar]), "{:?}", list.gaps);
    assert!(OwedRevocation::all(office.sites()).await.is_err());
}

#[tokio::test]
async fn a_stop_goes_ahead_of_a_registrar_that_hangs() {
    let office = Office::open();
    let cluster = &office.desk.cluster;
    let officer = cluster.officers.iter().find(|one| one.role == OfficerRole::SecurityOfficer).expect("an officer");
    let inbox = Inbox::of(&office.desk).expect("an inbox");
    let stop =
        OrderFile::draft(cluster.cluster, OrderCommand::Destroy { credential: id(1) }, ObjectVersion(0), now(), DAY);
    let batch = inbox.post(&[stop], &office.operator(), &Silent).await.expect("an item")[0].batch;
    let url = Some(office.tls.serve(axum::Router::new().fallback(std::future::pending::<()>)));
    let client = RegistrarClient::new(&Connection { url, ..office.desk.connection.clone() }).expect("a client");
    let choice = Choice { applications: [Sha256::new([1; 32])].into(), batches: [batch].into() };
    let (list, approval_batch) = tokio::join!(
        Box::pin(WorkList::read(&office.desk, Some(&client), Extent::Signatures { has_stop: true })),
        Box::pin(ApprovalBatch::of_rows(inbox, Some(client.clone()), &choice, officer)),
    );
    assert!(matches!(&list.gaps[0], Gap::Registrar(cause) if cause.en.contains("no answer came in time")));
    let approval_batch = approval_batch.expect("an approval batch");
    assert_eq!(approval_batch.orders().len(), 1);
    assert!(approval_batch.rows()[0].notes[0].en.contains("the stop goes first"));
}

#[tokio::test]
async fn a_switch_before_its_cas_crl_says_that_it_will_run_by_itself() {
    let mut office = Office::open();
    office.ca = Ca::at(AnchorKind::HpkiSigning, "Successor", now());
    let anchors = [office.desk.cluster.anchors.clone(), vec![office.ca.anchor()]].concat();
    office.order(OrderCommand::UpdateAnchors { anchors });
    office.desk = office.desk.refreshed().await.expect("a roster");
    office.generate(2, 3);
    let plan = office.desk.plan_batch(install(&office.certificate(2, 3)), &Silent).await.expect("a plan").plan;
    let inbox = Inbox::of(&office.desk).expect("an inbox");
    let items = inbox.post(plan.orders(), &office.operator(), &Silent).await.expect("an item");
    let status = items[0].order_status().text();
    assert!(status.en.contains("CRL of CN=Successor") && status.en.contains("runs by itself"), "{status:?}");
    assert!(status.ja.contains("CN=Successor") && status.ja.contains("自動的に"), "{status:?}");
    let rows = office.work().await.rows;
    assert!(rows.iter().any(|row| row.details.contains(&status) && !row.by.officers().is_empty()), "{rows:?}");

    let crl = office.ca.crl(1, now(), &[]);
    office.change(|world| world.must_load_list(&crl, 1));
    let state = inbox.find(&[items[0].digest]).await.expect("an item").remove(0).state;
    assert!(matches!(state, InboxState::Submitting | InboxState::Done { .. }), "{state:?}");
}

#[tokio::test]
async fn a_list_says_which_columns_were_compared() {
    let office = Office::open();
    let plan = async |header: &str| {
        let input =
            Input { name: "list.csv".to_owned(), bytes: format!("holder,{header}\ndr-1,Saburo Tanin\n").into() };
        let request = BatchRequest::Revoke { holders: Holders::List(List { input, as_written: false }), reason: None };
        let batch = office.desk.plan_batch(request, &Silent).await.expect("a plan");
        let reading = batch.reading.expect("a list");
        (batch.lines[0].status, reading.compared.concat(), reading.ignored.concat())
    };
    for header in ["退職者氏名", "職員氏名", "薬剤師名", "歯科医師名", "姓名"] {
        assert_eq!(plan(header).await, (Status::Invalid, header.to_owned(), String::new()));
    }
    assert_eq!(plan("Employee name").await, (Status::Planned, String::new(), "Employee name".to_owned()));
}

#[tokio::test]
async fn a_stop_leads_a_backlog_of_orders_which_is_counted_and_paged() {
    let office = Office::open();
    let (inbox, officer) = (Inbox::of(&office.desk).expect("an inbox"), office.operator());
    let cluster = office.desk.cluster.cluster;
    let draft = |command| OrderFile::draft(cluster, command, ObjectVersion(0), now(), DAY);
    let backlog = (0..OUTLINE_ORDERS + 50).map(|_| draft(OrderCommand::RefreshAll { held_by: None }));
    office.change(|world| {
        for OrderFile(order, _) in backlog {
            let batch = order.body.digest();
            let by = officer.sign_posting(batch, batch).expect("a signature");
            world.must(Command::Inbox(InboxCommand::Post(vec![Posting { order, batch, by }])));
        }
    });
    let stop = draft(OrderCommand::Destroy { credential: [9; 16].into() });
    let stop = inbox.post(&[stop], &officer, &Silent).await.expect("an item")[0].batch;

    let approvals = |list: &WorkList| {
        Vec::from_iter(list.rows.iter().filter(|row| row.topic == Topic::Approvals).map(|row| row.target))
    };
    let first = office.work().await;
    assert_eq!((first.rows[0].target, approvals(&first).len()), (Target::Batch(stop), OUTLINE_ORDERS));
    assert_eq!(first.count_of(Topic::Approvals), Count::Exactly(OUTLINE_ORDERS as u64 + 51));
    let (mut seen, mut after) = (BTreeSet::new(), None);
    for is_last in [false, true] {
        let page = WorkList::read(&office.desk, None, Extent::Only(Topic::Approvals, after)).await;
        seen.extend(approvals(&page));
        after = page.gaps.iter().find_map(|gap| if let Gap::More { next, .. } = gap { *next } else { None });
        assert_eq!(after.is_none(), is_last);
    }
    assert_eq!(seen, BTreeSet::from_iter(approvals(&WorkList::read(&office.desk, None, Extent::Whole).await)));
}
