//! What the officer's key signs, and what becomes of her passphrase.

use http::StatusCode;
use warifu_api::paths;
use warifu_coordinator_testkit::{Lie, PASSPHRASE};
use warifu_core::registry::inbox_page;
use warifu_protocol::directory::{DirectoryQuery, Lookup};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    ApprovalRule, Command, CommandClass, CredentialId, Enrolment, InboxCommand, InboxEntry, InboxPage, InboxQuery,
    InboxSelection, InboxState, KeyRules, ObjectVersion, OfficerRole, OrderCommand, Posting, SubjectFields,
};
use warifu_testkit::name;

use super::fixture::{Answer, Fixture};

const fn resume(number: u8) -> OrderCommand {
    OrderCommand::Resume { credential: CredentialId::new([number; 16]) }
}

/// Enrols a suspended holder with this number, and has `operator-1` post and approve an order about her.
fn post(fixture: &Fixture, number: u8, command: OrderCommand) -> InboxEntry {
    let subject = SubjectFields::new("JP", None, "Hanako Iryo", number.to_string()).expect("a subject");
    let enrolment = Enrolment { credential: [number; 16].into(), holder: name(&format!("dr-{number}")), subject };
    fixture.coordinator.cluster().change(|world| {
        let credential = world.generate_as_if(enrolment, number.into()).credential;
        world.edit_credential(credential, |record| {
            (record.state, record.suspended_by_order) = (CredentialState::Suspended, true)
        });
        let body = world.order_body(command);
        let (batch, order) = (body.digest(), world.approve(body, &["operator-1"]));
        let by = world.officers.signature(&Posting::message(batch, batch), "operator-1");
        world.must(Command::Inbox(InboxCommand::Post(vec![Posting { order, batch, by }])));
        let query = InboxQuery { select: InboxSelection::Orders(vec![batch]), from: 0 };
        inbox_page(&world.store, &query).expect("a page").entries.remove(0)
    })
}

/// Posts the resumption of a holder, and opens its page.
async fn open(fixture: &Fixture, number: u8) -> Answer {
    fixture.get(&format!("/inbox/{}", post(fixture, number, resume(number)).batch)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn key_signs_exactly_what_page_showed() {
    let fixture = Fixture::entered().await;
    let read = fixture.entry(1, resume(1), None);
    fixture.show(std::slice::from_ref(&read));
    let page = fixture.get(&format!("/inbox/{}", read.batch)).await;
    assert_eq!(page.between("<code class=\"digest\">", "<"), [read.digest.to_string()]);
    assert!(page.body.contains("RESUME credential 0101") && page.body.contains("Holder not identified"));
    assert!(!page.body.contains("Add note"), "the coordinator's label of the order is not used");

    assert!(fixture.get(&format!("{}?lang=ja", page.review())).await.body.contains("一時停止を解除します"));

    // The batch now has another order in its place, and a second tab shows that one.
    let swapped = fixture.entry(2, resume(2), Some(read.batch));
    fixture.show(std::slice::from_ref(&swapped));
    let second = fixture.get(&format!("/inbox/{}", read.batch)).await;
    assert!(second.body.contains("RESUME credential 0202") && second.body.contains("not exactly the batch"));
    let digest = swapped.digest.to_string();
    let fields = [("attempt", "0"), ("passphrase", PASSPHRASE), ("digest", &digest)];
    fixture.follow(fixture.post(&page.review(), &fields).await).await;

    let received = fixture.coordinator.bodies::<InboxCommand>(paths::INBOX);
    let [InboxCommand::Endorse(endorsements)] = received.as_slice() else { panic!("{received:?}") };
    let [endorsement] = endorsements.as_slice() else { panic!("{endorsements:?}") };
    assert_eq!((endorsement.order, endorsement.approvals.len()), (read.digest, 1));
    let message = read.order.expect("an order").body.message();
    fixture.app.officer.key.verify(&message, endorsement.approvals[0].signature.as_slice()).expect("her signature");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_that_is_forged_or_outdated_gets_no_form_for_the_passphrase() {
    let fixture = Fixture::entered().await;
    let honest = fixture.entry(1, resume(1), None);
    let other = fixture.entry(2, resume(2), None).order;
    let mut unsigned = InboxEntry { posted_by: None, ..honest.clone() };
    unsigned.order.iter_mut().for_each(|order| order.approvals.clear());
    let outdated = InboxState::Outdated { written: ObjectVersion(1), current: ObjectVersion(2) };
    let blocked = InboxState::Blocked { reason: "<i>\u{202e}".to_owned() };
    let table = [
        (InboxEntry { order: other, ..honest.clone() }, "does not match its hash"),
        (unsigned, "No valid signature"),
        (InboxEntry { state: outdated, ..honest.clone() }, "its object has changed"),
        (InboxEntry { state: blocked, ..honest.clone() }, "&lt;i&gt;\\u{202e}"),
    ];
    for (entry, expected) in table {
        fixture.show(&[entry]);
        let page = fixture.get(&format!("/inbox/{}", honest.batch)).await.body;
        assert!(page.contains(expected) && !page.contains("type=\"password\""), "{expected}: {page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn passphrase_is_used_only_once() {
    let fixture = Fixture::entered().await;
    let path = open(&fixture, 1).await.review();
    let wrong = fixture.post(&path, &[("attempt", "0"), ("passphrase", "wrong horse")]).await;
    assert_eq!(wrong.header("connection"), "close", "only then can the read buffer be zeroized");
    let again = fixture.follow(wrong).await;
    assert!(again.body.contains("Nothing was signed") && !again.body.contains("horse"), "{}", again.body);
    // The same form again, as after a double click.
    fixture.post(&path, &[("attempt", "0"), ("passphrase", PASSPHRASE)]).await;
    assert!(fixture.app.jobs.all().is_empty());

    let attempt = again.field("attempt");
    let fields = [("attempt", attempt.as_str()), ("passphrase", PASSPHRASE)];
    let (first, second) = tokio::join!(fixture.post(&path, &fields), fixture.post(&path, &fields));
    assert_eq!(first.header("location"), second.header("location"));
    let done = fixture.follow(first).await;
    assert!(done.body.contains("resumption was applied") && !done.body.contains("horse"), "{}", done.body);
    assert_eq!(
        fixture.post(&path, &[("attempt", "2"), ("passphrase", PASSPHRASE)]).await.status,
        StatusCode::SEE_OTHER
    );

    // The next approval does not profit from the last.
    let path = open(&fixture, 2).await.review();
    let without = fixture.follow(fixture.post(&path, &[("attempt", "0")]).await).await;
    assert!(without.body.contains("Nothing was signed"), "{}", without.body);
    assert_eq!((fixture.coordinator.calls(paths::INBOX), fixture.app.jobs.all().len()), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_is_for_the_holder_whom_the_page_showed() {
    let fixture = Fixture::entered().await;
    let path = |action| format!("/holders/{}/{action}?holder=dr-seen", CredentialId::new([1; 16]));
    fixture.follow(fixture.post(&path("revoke"), &[]).await).await;
    let lookups = fixture.coordinator.bodies::<DirectoryQuery>(paths::DIRECTORY);
    assert_eq!(lookups[0], DirectoryQuery::LookUp(vec![Lookup::Holder(name("dr-seen"))]));

    let review = fixture.follow(fixture.post(&path("suspend-card"), &[("card", &"02".repeat(32))]).await).await;
    assert!(review.body.contains("holder dr-seen"), "{}", review.body);
}

#[tokio::test(flavor = "multi_thread")]
async fn form_passes_only_listed_reason_to_order() {
    let fixture = Fixture::entered().await;
    let path = format!("/holders/{}/destroy?holder=dr-seen&lang=en", CredentialId::new([1; 16]));
    let review = fixture.follow(fixture.post(&path, &[("reason-kind", "leak")]).await).await;
    assert!(review.body.contains("MARKED AS LEAKED"), "{}", review.body);
    let refused = fixture.post(&path, &[("reason-kind", "whim")]).await;
    assert!(refused.status.is_client_error() && refused.body.contains("none of the choices"), "{}", refused.body);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_officer_who_may_decline_an_order_is_offered_that() {
    let (fixture, credential) = (Fixture::entered().await, [1; 16].into());
    let revocation = post(&fixture, 1, OrderCommand::Revoke { credential });
    for (entry, may) in [(revocation, true), (fixture.entry(1, OrderCommand::Destroy { credential }, None), false)] {
        let path = format!("/inbox/{}", entry.batch);
        fixture.show(&[entry]);
        assert_eq!(fixture.get(&path).await.body.contains("Decline this order"), may);
        assert_eq!(fixture.post(&format!("{path}/decline"), &[("reason", "no")]).await.status.is_redirection(), may);
    }
}

async fn under(key_rules: KeyRules) -> Fixture {
    Fixture::entered_with(|genesis| genesis.key_rules = Some(key_rules)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_officer_who_approves_keys_is_offered_to_deal_them() {
    for (role, is_offered) in [(OfficerRole::Operator, true), (OfficerRole::SecurityOfficer, false)] {
        let rule = ApprovalRule { role, count: 2 };
        let fixture =
            Fixture::entered_with(|genesis| _ = genesis.policy.approvals.insert(CommandClass::Import, rule)).await;
        assert_eq!(fixture.get("/enrol").await.body.contains("name=\"dealer\""), is_offered);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_form_of_a_legacy_cluster_names_the_conversion() {
    let fixture = Fixture::entered_with(warifu_testkit::make_legacy).await;
    assert!(fixture.get("/enrol?lang=ja").await.body.contains("make-strict"));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_permitted_keys_are_offered() {
    for (rules, is_allowed) in [(KeyRules::default(), false), (KeyRules::ALLOW_ALL, true)] {
        let fixture = under(rules).await;
        for path in ["/enrol", "/batches/enrol"] {
            let form = fixture.get(path).await.body;
            assert_eq!(form.contains("ed25519"), is_allowed, "{form}");
        }
        let entry = fixture.entry(1, OrderCommand::Enrol { enrolments: Vec::new() }, None);
        let path = format!("/inbox/{}", entry.batch);
        fixture.show(&[entry]);
        assert_eq!(fixture.get(&path).await.body.contains("key rule `ed25519`"), !is_allowed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_forms_for_batches_of_stops_wait_for_no_roster() {
    let fixture = Fixture::entered().await;
    for (kind, needs_roster) in [("suspend", false), ("revoke", false), ("enrol", true)] {
        assert_eq!(fixture.get(&format!("/batches/{kind}")).await.status, StatusCode::OK);
        // Facts name the roster chain too.
        let reads = fixture.coordinator.calls(paths::ROSTER) + fixture.coordinator.calls(paths::FACTS);
        assert_eq!(reads > 0, needs_roster, "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_that_the_nodes_refuse_fails_only_its_own_row_of_a_sitting() {
    let fixture = Fixture::entered().await;
    // Only the coordinator has the first order.
    let (invented, [posted, _]) =
        (fixture.entry(1, resume(1), None), [2, 3].map(|number| post(&fixture, number, resume(number))));
    let [first, second] = [&invented, &posted].map(|entry| entry.batch.to_string());
    fixture
        .coordinator
        .lie(paths::INBOX_LOOKUP, Lie::edits(move |page: &mut InboxPage| page.entries.insert(0, invented.clone())));
    let page = fixture.follow(fixture.post("/sitting", &[("batch", &first), ("batch", &second)]).await).await;
    assert_eq!(page.between("<code class=\"digest\">", "<"), [first, second]);
    fixture.coordinator.stop_lying(paths::INBOX_LOOKUP);
    let done =
        fixture.follow(fixture.post(&page.review(), &[("attempt", "0"), ("passphrase", PASSPHRASE)]).await).await;
    // The other is applied, but these sites do not sign that she can sign again.
    assert_eq!([">failed<", "was applied"].map(|text| done.body.matches(text).count()), [1, 1], "{}", done.body);
    assert_eq!(fixture.post("/sitting", &[]).await.status, StatusCode::BAD_REQUEST);
    assert_eq!(fixture.post("/sitting", &[("application", "<b>")]).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_is_doubted_only_if_an_order_is_hidden() {
    let fixture = Fixture::entered().await;
    let mut entries = [1, 2].map(|number| fixture.entry(number, resume(number), None));
    let batch = warifu_protocol::batch_of(&[entries[0].digest, entries[1].digest]);
    entries.iter_mut().for_each(|entry| entry.batch = batch);
    entries[1].state = InboxState::Done { at: entries[1].posted_at };
    for shown in [1, 2] {
        fixture.show(&entries[..shown]);
        let page = fixture.follow(fixture.post("/sitting", &[("batch", &batch.to_string())]).await).await;
        assert_eq!(page.body.contains("not exactly the batch"), shown == 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_of_other_pages_are_signed_only_on_request_and_an_unticked_row_never() {
    let fixture = Fixture::entered().await;
    let [ticked, unticked, elsewhere] =
        [1, 2, 3].map(|number| post(&fixture, number, resume(number)).batch.to_string());
    let mut fields = vec![("batch", ticked.as_str()), ("shown", &ticked), ("shown", &unticked)];
    for expected in [vec![ticked.clone()], vec![ticked.clone(), elsewhere]] {
        let page = fixture.follow(fixture.post("/sitting", &fields).await).await;
        assert_eq!(page.between("<code class=\"digest\">", "<"), expected);
        fields.push(("others", "on"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_ca_is_shown_by_name_and_fingerprint() {
    let fixture = Fixture::entered().await;
    let ca = warifu_testkit::Ca::named(warifu_protocol::AnchorKind::HpkiSigning, "Successor");
    let fingerprint = hex::encode(warifu_protocol::canonical::sha256(ca.der.as_slice()));
    let entry = fixture.entry(1, OrderCommand::UpdateAnchors { anchors: vec![ca.anchor()] }, None);
    let order = format!("/inbox/{}", entry.batch);
    fixture.show(&[entry]);
    for path in ["/", &order] {
        for language in ["en", "ja"] {
            let body = fixture.get(&format!("{path}?lang={language}")).await.body;
            assert!(body.contains("CN=Successor") && body.contains(&fingerprint), "{path}: {body}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_search_finds_holders_with_their_orders_and_officers_with_their_approvals() {
    let fixture = Fixture::entered().await;
    let [first, second] = [1, 2].map(|number| format!("/inbox/{}", post(&fixture, number, resume(number)).batch));
    for (words, expected) in
        [("dr-2", [true, false, true, false]), ("operator-1", [false, true, true, true]), ("nobody", [false; 4])]
    {
        let body = fixture.get(&format!("/search?q={words}")).await.body;
        assert_eq!(
            ["href=\"/holders/", &first, &second, "<h2>Officers"].map(|part| body.contains(part)),
            expected,
            "{words}: {body}"
        );
    }
    fixture.coordinator.lie(paths::DIRECTORY, Lie::Unknown);
    let body = fixture.get("/search?q=operator-1").await.body;
    assert!(body.contains(&first) && !body.contains("No holder matches"), "{body}");
}
