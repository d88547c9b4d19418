//! The verdicts on lines, against rows from a real registry.

use std::collections::BTreeMap;

use warifu_client::clock::now;
use warifu_client::files::json_bytes;
use warifu_core::directory::{HolderIndex, answer};
use warifu_pages::text;
use warifu_pki::{Certificate, TrustAnchor};
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, HolderRow, Lookup};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AnchorKind, CredentialId, NamedHolder, OrderCommand, OrderId, SubjectFields};
use warifu_testkit::{Ca, DAY, DESK, Holder, RETIRED, TestSigner, World, name, set_validity};

use super::certificates::{self, Issuers};
use super::draft::{Changes, Draft};
use super::selection::{Selected, settle};
use super::stops::{self, Stop};
use super::{BatchRequest, CsrKey, Holders, Input, Line, List, Reason, Status, bindings, places, run};
use crate::facts::key_id;
use crate::test_support::offline_desk;
use crate::{Approvers, IfIncomplete, Silent, StopWait};

fn ask(world: &World, query: &DirectoryQuery) -> DirectoryAnswer {
    answer(&world.store, &HolderIndex::default(), query).expect("read").expect("within limits")
}

pub(super) fn row_of(world: &World, credential: CredentialId) -> HolderRow {
    match ask(world, &DirectoryQuery::LookUp(vec![Lookup::Credential(credential)])) {
        DirectoryAnswer::Found(mut found) => found.remove(0).remove(0),
        other => panic!("{other:?}"),
    }
}

/// Returns the kind of a line's order, `done`, or its fault.
fn verdict(changes: Result<Changes, Reason>) -> String {
    changes.map_or_else(
        |fault| fault.to_string(),
        |changes| changes.order.map_or("done", |order| order.0.body.command.kind()).to_owned(),
    )
}

#[track_caller]
fn assert_says(verdict: &str, expected: &str) {
    assert!(verdict.contains(expected), "`{expected}` is not in `{verdict}`");
}

#[test]
fn stop_row_depends_on_credential_state() {
    let (world, [physician, _]) = World::ready();
    let (desk, row) = (offline_desk(&world), row_of(&world, physician.credential));
    let long = "長".repeat(200);
    for (stop, state, suspended_by_order, reason, expected) in [
        (Stop::Revoke, CredentialState::Suspended, true, "left", "credential-revoked anew"),
        (Stop::Revoke, CredentialState::Destroyed, false, "", "credential-revoked again"),
        (Stop::Suspend, CredentialState::Generating, false, "", "not ready"),
        (Stop::Revoke, CredentialState::Active, false, long.as_str(), "the reason is refused"),
        (Stop::Revoke, CredentialState::Active, false, "a\u{1b}[2J", "unprintable"),
        // A new certificate would lift a suspension that only its expiry caused.
        (Stop::Suspend, CredentialState::Suspended, false, "", "credential-suspended anew"),
        (Stop::Suspend, CredentialState::Suspended, true, "", "credential-suspended again"),
        (Stop::Suspend, CredentialState::Revoked, false, "", "credential-suspended again"),
        (Stop::Suspend, CredentialState::Generated, false, "", "no certificate"),
    ] {
        let row = HolderRow { state, suspended_by_order, ..row.clone() };
        let changes = stops::changes(&Draft::new(&desk), stop, &row, true, (None, reason));
        if let Ok(Changes { order: Some(order), .. }) = &changes {
            assert!(order.0.body.names(&NamedHolder { holder: row.holder.clone(), subject: None }), "{state}");
        }
        let time = if stops::is_made(stop, &row) { "again" } else { "anew" };
        assert_says(&format!("{} {time}", verdict(changes)), expected);
    }
}

#[test]
fn a_holder_who_is_listed_twice_counts_once_unless_the_lines_differ() {
    let (world, [physician, _]) = World::generated();
    let row = Some(row_of(&world, physician.credential));
    let mut selected = [(row.clone(), "a"), (row.clone(), "a"), (row, "b"), (None, "a")].map(|(row, reason)| {
        Selected { line: Line::of("list"), row, is_by_holder: true, values: [String::new(), reason.to_owned()] }
    });
    settle(&mut selected);
    let expected =
        [(Status::Planned, true), (Status::AlreadyDone, false), (Status::Invalid, false), (Status::Invalid, false)];
    assert_eq!(selected.map(|one| (one.line.status, one.row.is_some())), expected);
}

#[test]
fn foreign_unpinned_or_older_certificate_is_refused() {
    let (world, [physician, pharmacist]) = World::generated();
    let [pinned, foreign] = ["Pinned", "Foreign"].map(|ca| Ca::at(AnchorKind::HpkiSigning, ca, now()));
    let anchors = vec![TrustAnchor::from_entry(&pinned.anchor()).expect("an anchor")];
    let (desk, row, issuers) =
        (offline_desk(&world), row_of(&world, physician.credential), Issuers { anchors, intermediates: Vec::new() });
    let issue = |ca: &Ca, holder: &Holder| {
        let key = world.group_key(physician.credential);
        let der = ca.certify(1, &key, &holder.subject, holder.role, |params| {
            set_validity(params, now().minus(DAY), now().plus(DAY))
        });
        Certificate::parse(der.as_slice()).expect("a certificate")
    };
    let good = issue(&pinned, &physician);
    assert_eq!(key_id(good.key()), row.key);
    for (certificate, row, expected) in [
        (&good, row.clone(), "certificate-installed"),
        (&good, HolderRow { certificate: Some(good.hash()), ..row.clone() }, "done"),
        (&good, HolderRow { certificate_ends: Some(now().plus(2 * DAY)), ..row.clone() }, "valid for longer"),
        (&good, HolderRow { state: CredentialState::Revoked, ..row.clone() }, "revoked"),
        (&issue(&pinned, &pharmacist), row.clone(), "its key belongs to"),
        (&issue(&foreign, &physician), row, "not pinned"),
    ] {
        assert_says(&verdict(certificates::changes(&Draft::new(&desk), certificate, &row, &issuers)), expected);
    }
}

#[test]
fn expired_collected_binding_is_written_again() {
    let (mut world, [physician, _]) = World::certified();
    let command = world.binding(physician.credential, &physician.card, None);
    let (order, desk, row) = (world.order(command), offline_desk(&world), row_of(&world, physician.credential));
    let draft = Draft::new(&desk);
    let mut read = bindings::read(&draft, &json_bytes(&order)).expect("a binding").0.0;
    read.body.not_after = now().minus(1);
    let again = bindings::current(&draft, read.clone().into(), &row).expect("an order").0;
    assert!(again.body.not_after > now() && again.approvals.is_empty() && again.body.command == order.body.command);
    read.body.not_after = now().plus(DAY);
    assert_eq!(bindings::current(&draft, read.clone().into(), &row).expect("an order").0, read);

    let mut forged = order.clone();
    let OrderCommand::BindAuthenticator { binding, .. } = &mut forged.body.command else { panic!("a binding") };
    let card = binding.card;
    binding.credential = CredentialId::new([9; 16]);
    let other = world.order(OrderCommand::Revoke { credential: physician.credential });
    for (bytes, expected) in
        [(&json_bytes(&forged)[..], "signature"), (&json_bytes(&other)[..], "does not bind"), (b"{", "not an order")]
    {
        assert_says(&bindings::read(&draft, bytes).expect_err(expected).to_string(), expected);
    }
    let has_card = HolderRow { cards: vec![card], ..row };
    assert_says(
        &bindings::current(&draft, order.into(), &has_card).expect_err("a second card").to_string(),
        "must agree",
    );
}

#[test]
fn terminal_needs_enrolled_facility_with_unchanged_key() {
    let world = World::equipped();
    let desk = offline_desk(&world);
    let (DirectoryAnswer::Terminals { rows, .. }, DirectoryAnswer::Facilities { rows: facilities, .. }) = (
        ask(&world, &DirectoryQuery::Terminals { facility: None, after: None }),
        ask(&world, &DirectoryQuery::Facilities { after: None }),
    ) else {
        panic!("no lists")
    };
    let known = rows.into_iter().map(|row| (row.terminal, row)).collect();
    let facilities = facilities.into_iter().map(|row| (row.facility.clone(), row)).collect();
    let (new, key) = ("AB".repeat(16), |seed| TestSigner::ed25519(seed).public().to_string());
    for (terminal, key, facility, expected) in [
        (new.clone(), key(1), "clinic-1", "terminal-enrolled"),
        (new.clone(), key(1), "clinic-9", "not enrolled"),
        (new.clone(), TestSigner::p384().public().to_string(), "clinic-1", "Ed25519 or P-256"),
        (new, "ed25519:00".to_owned(), "clinic-1", "the public key"),
        (DESK.to_string(), key(0xd1), "clinic-1", "done"),
        (DESK.to_string(), key(1), "clinic-1", "enrolled already"),
        (RETIRED.to_string(), key(0xd2), "clinic-1", "retired"),
    ] {
        let values = [terminal, key, facility.to_owned(), String::new()];
        assert_says(&verdict(places::terminal_changes(&Draft::new(&desk), &values, &known, &facilities)), expected);
    }
}

#[test]
fn a_line_is_done_only_if_all_its_orders_are() {
    let [stop, note] = [1, 2].map(|byte| OrderId::new([byte; 16]));
    for (of_stop, of_note, expected, says) in [
        (Status::Done, Some(Status::Done), Status::Done, "stop"),
        (Status::Done, Some(Status::Unknown), Status::Unknown, "the change was made"),
        (Status::Done, None, Status::NotSent, "the change was made"),
        (Status::Failed, Some(Status::Done), Status::Failed, "stop"),
    ] {
        let mut results = BTreeMap::from([(stop, (of_stop, text!("", "stop")))]);
        results.extend(of_note.map(|status| (note, (status, text!("", "note")))));
        let mut line = Line { orders: vec![stop, note], ..Line::of("") };
        run::conclude(&mut line, &results);
        assert_eq!(line.status, expected);
        assert_says(&line.detail.en, says);
    }
}

#[tokio::test]
async fn a_batch_can_run_as_a_task_of_its_own() {
    let desk = offline_desk(&World::founded());
    let task = tokio::spawn(async move {
        let batch = desk
            .plan_batch(BatchRequest::Revoke { holders: Holders::Named(Vec::new()), reason: None }, &Silent)
            .await?;
        let client = desk.connection.client()?;
        let lines = super::plan_csrs(desk.sites()?, Holders::Named(Vec::new()), CsrKey::Present, &[]).await?;
        super::fetch_csrs(desk.sites()?, lines, CsrKey::Present, &|_| Ok(()), &Silent).await?;
        let list = List { input: Input { name: String::new(), bytes: b"dr-1,Hanako,1".into() }, as_written: true };
        super::EnrolmentPlan::read(&list)?.compare(&desk).await?;
        crate::directory::sessions(&client, None).await?;
        crate::directory::terminals(&client, None).await?;
        batch.run(&desk, Approvers { keys: Vec::new(), if_incomplete: IfIncomplete::Post }, StopWait::No, &Silent).await
    });
    assert!(matches!(task.await.expect("no panic"), Err(super::BatchError::Connection(_))));
}

#[test]
fn line_whose_columns_name_another_person_is_invalid() {
    let (world, [her, _]) = World::generated();
    let (kanji, subject) =
        (Some("髙橋　花子".to_owned()), SubjectFields::new("JP", None, "Hanako Sato", "0771").expect("valid"));
    let row = HolderRow { holder: name("dentist-771"), kanji, subject, ..row_of(&world, her.credential) };
    let verdict = |text: String| {
        let list = List { input: Input { name: String::new(), bytes: text.into() }, as_written: false };
        let stated = list.sheet(super::selection::ONLY_HOLDER).expect("a list").rows.remove(0).further;
        super::identity::compare(&stated, &row).ok().map(|warning| warning.is_none())
    };
    for (column, hers, anothers) in [
        ("氏名", "高橋花子", "高橋 花"),
        ("医師名", "山田［高橋］ 花子", "山田 花子"),
        ("name", "SATOU Hanako", "Hanako Kato"),
        ("姓", "高橋", "山田"),
        ("番号,登録番号", "1,第771号", "1,772"),
        ("資格", "歯科医師", "医師"),
        ("credential", &row.credential.to_string(), &"7".repeat(32)),
    ] {
        assert_eq!(
            [hers, anothers].map(|value| verdict(format!("holder,{column}\nx,{value}"))),
            [Some(true), None],
            "{column}"
        );
    }
    assert_eq!(
        ["x,Hanako Sato,771", "x,Taro Sato,771", "id,フリガナ\nx,ヤマダ"].map(|text| verdict(text.into())),
        [Some(true), None, Some(false)]
    );
}

#[tokio::test]
async fn longest_order_is_accepted_by_nodes_whose_time_is_a_little_behind() {
    let mut desk = offline_desk(&World::founded());
    desk.order_life_millis = desk.cluster.policy.order_millis_max;
    let request = crate::Request::order(OrderCommand::RefreshAll { held_by: None });
    let not_after = desk.plan(request, &Silent).await.expect("a plan").orders()[0].0.body.not_after;
    assert!(not_after <= now().minus(desk.cluster.policy.clock_skew_millis_max).plus(desk.order_life_millis));
}
