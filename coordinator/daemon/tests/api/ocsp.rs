//! Requests about a card whose CA goes by OCSP, and the status when its responder fails.

use std::time::Duration;

use futures::future::join_all;
use warifu_api::{ApiError, AuditBody, CardShown, SessionOpened};
use warifu_core::registry::{Registry as _, encode, table};
use warifu_pki::ocsp::CertificateStatus::{Good, Held, Revoked, Superseded};
use warifu_protocol::audit_query::{Asker, Grant, SignedCall, SignedGrant};
use warifu_protocol::card_status::{CardsQuery, CardsToAsk};
use warifu_protocol::handover::SignedHandover;
use warifu_protocol::wire::{OrderCall, Read};
use warifu_protocol::{Blob, Command, OrderCommand, SessionOpening};
use warifu_testkit::{Card, HOUR, TestSigner, metric_value, now, until};

use super::support::{
    CREDENTIAL, Conduct, Fixture, code, failed, give_order, must_fixture_by_ocsp, must_sign, order, sign_one,
};

const MISSING: (&str, u16) = ("ocsp-missing", 503);
const REVOKED: (&str, u16) = ("card-revoked", 403);

fn opening(fixture: &Fixture, card: &Card) -> SessionOpening {
    fixture.sites.change(|world| {
        let statement = world.statement(CREDENTIAL);
        world.opening(statement, card)
    })
}

async fn send(fixture: &Fixture, opening: &SessionOpening) -> Result<SessionOpened, ApiError> {
    fixture.client("clinic").open_session(opening).await
}

async fn log_in(fixture: &Fixture) -> Result<SessionOpened, ApiError> {
    send(fixture, &opening(fixture, &fixture.holder.card)).await
}

pub fn other_card(fixture: &Fixture, serial: u64) -> Card {
    Card::p384(&fixture.sites.world().card_ca, serial, |_| {})
}

/// Counts the answers that were proposed by themselves.
pub fn stored(fixture: &Fixture) -> usize {
    fixture
        .sites
        .calls(|_, call| matches!(call, OrderCall::Propose(command) if matches!(**command, Command::CardStatus(_))))
}

/// Answers give their times in seconds, and only a newer one replaces the stored one.
async fn next_second() {
    let second = now().as_secs();
    while now().as_secs() == second {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn handover(fixture: &Fixture, key: Option<&TestSigner>) -> SignedHandover {
    match fixture.sites.change(|world| world.handover(CREDENTIAL, &fixture.holder.card, key)) {
        Command::Handover(signed) => signed,
        other => panic!("{other:?}"),
    }
}

/// Returns the remarks about responders, after checking that `/readyz` and the metric agree with the status.
async fn remarks(fixture: &Fixture) -> Vec<String> {
    let status = fixture.client("watch").status().await.unwrap();
    let ((ready, page), (_, metrics)) = (fixture.page("/readyz").await, fixture.page("/metrics").await);
    assert_eq!((ready, status.login_reasons), (200, Vec::new()));
    let is_failing = !status.refused_to_some.is_empty();
    assert_eq!(page.contains("runbooks/ocsp-down.md"), is_failing, "{page}");
    let gauge = metrics.lines().find(|line| line.starts_with("warifu_coordinator_ocsp_failing{")).unwrap();
    assert_eq!(gauge.ends_with(" 1"), is_failing, "{gauge}");
    status.refused_to_some
}

async fn until_no_remark(fixture: &Fixture) {
    until("no remark", async || Ok(fixture.client("watch").status().await?.refused_to_some.is_empty())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_costs_one_question_and_one_entry() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let shown = CardShown { card_certificate: fixture.holder.card.der.clone(), intermediates: Vec::new() };
    fixture.client("clinic").credential_by_card(&shown).await.unwrap();
    fixture.must_open().await;
    let reads = fixture.sites.calls(|_, call| matches!(call, OrderCall::Read(Read::Credential(_))));
    assert_eq!((responder.asked(), stored(&fixture), reads), (vec![1001], 0, 0));
    must_sign(&fixture, &fixture.document(1)).await;
    assert_eq!(responder.asked(), [1001], "a signature needs no question");
    let metrics = fixture.page("/metrics").await.1;
    assert_eq!(metric_value(&metrics, "warifu_coordinator_ocsp_questions_total{outcome=\"good\"}"), Some(1.0));
    assert_eq!(remarks(&fixture).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_from_before_a_recovery_are_named_until_an_order_accepts_them() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    responder.set(&fixture.holder.card, Conduct::Late);
    fixture.sites.change(|world| {
        world.put(table::RECOVERED, &[], encode(&now().minus(HOUR)));
        world.store.0.retain(|key, _| key[0] != table::CARD_ANSWER);
    });
    assert_eq!(code(&log_in(&fixture).await.unwrap_err()), MISSING);
    until("the answer is brought again", async || Ok(stored(&fixture) >= 2)).await.unwrap();
    let remarks = remarks(&fixture).await;
    assert!(remarks.len() == 1 && remarks[0].contains("from before the recovery"), "{remarks:?}");

    let roster = fixture.sites.world().store.cluster().unwrap().roster_version;
    let accepting = order(&fixture, OrderCommand::AcceptAnswers { since: now().minus(21 * HOUR), roster });
    fixture.client("authority").order(&accepting).await.unwrap();
    until_no_remark(&fixture).await;
    log_in(&fixture).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_is_asked_about_a_card_that_is_neither_bound_nor_being_bound() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let stranger = other_card(&fixture, 7);
    assert_eq!(code(&send(&fixture, &opening(&fixture, &stranger)).await.unwrap_err()), ("card-unbound", 403));
    let unsigned = SessionOpening { card_signature: Blob(vec![1; 256]), ..opening(&fixture, &fixture.holder.card) };
    send(&fixture, &unsigned).await.unwrap_err();
    let shown = CardShown { card_certificate: stranger.der.clone(), intermediates: Vec::new() };
    assert_eq!(code(&fixture.client("clinic").check_card(&shown).await.unwrap_err()), ("card-unknown", 404));
    let mut unapproved =
        order(&fixture, stranger.binding(fixture.statement.cluster, CREDENTIAL, Some(&fixture.holder.card)));
    unapproved.approvals.clear();
    assert_eq!(code(&fixture.client("authority").order(&unapproved).await.unwrap_err()), ("approvals-missing", 403));
    assert_eq!(responder.asked(), [0; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_or_revocation_is_logged_whatever_the_client_staples() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let card = &fixture.holder.card;
    responder.set(card, Conduct::Says(Held));
    assert_eq!((code(&log_in(&fixture).await.unwrap_err()), stored(&fixture)), (REVOKED, 1));
    next_second().await;
    responder.set(card, Conduct::Says(Good));
    fixture.must_open().await;

    responder.set(card, Conduct::Says(Revoked));
    let good = fixture.sites.world().card_ca.answer(card.der.as_slice(), Good, now(), None).answer;
    let stapled = SessionOpening { ocsp: Some(good), ..opening(&fixture, card) };
    assert_eq!(code(&send(&fixture, &stapled).await.unwrap_err()), REVOKED);
    assert!(failed(&sign_one(&fixture, fixture.document(1)).await).1 < 500, "the open session ends too");
    responder.set(card, Conduct::ErrorStatus);
    assert_eq!(code(&log_in(&fixture).await.unwrap_err()), REVOKED);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_failure_is_named_until_the_responder_answers_and_then_the_stored_answer_serves() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let card = &fixture.holder.card;
    let table = [
        (Conduct::ErrorStatus, "HTTP status 502"),
        (Conduct::ErrorPage, "a web page"),
        (Conduct::Redirects, "HTTP status 307"),
        (Conduct::Floods, "sent more than"),
        (Conduct::Stale, "is stale"),
        (Conduct::Forged, "answer is refused"),
        (Conduct::Silent, "did not answer within 3 s"),
    ];
    for (conduct, cause) in table {
        responder.set(card, conduct);
        let error = log_in(&fixture).await.unwrap_err();
        assert_eq!(code(&error), MISSING, "{conduct:?}");
        let (detail, remarks) = (&error.problem().unwrap().detail, remarks(&fixture).await);
        assert!(detail.contains(cause) && detail.contains("paper") && !detail.contains("1001"), "{detail}");
        assert!(remarks.len() == 1 && remarks[0].contains("JPKI"), "{remarks:?}");
    }
    responder.set(card, Conduct::Says(Good));
    until_no_remark(&fixture).await;
    log_in(&fixture).await.unwrap();
    for (conduct, _) in table {
        responder.set(card, conduct);
        log_in(&fixture).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trouble_with_one_card_is_no_outage() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let card = &fixture.holder.card;
    responder.set(card, Conduct::SaysUnknown);
    let error = log_in(&fixture).await.unwrap_err();
    assert_eq!(code(&error), MISSING);
    assert!(error.to_string().contains("does not know the card"), "{error}");
    assert_eq!(remarks(&fixture).await, [""; 0]);

    responder.set(card, Conduct::Says(Good));
    let new = other_card(&fixture, 7);
    responder.set(&new, Conduct::ErrorStatus);
    let binding = new.binding(fixture.statement.cluster, CREDENTIAL, Some(card));
    let error = give_order(&fixture, binding).await.unwrap_err();
    assert!(code(&error) == MISSING && error.to_string().contains("HTTP status 502"), "{error}");
    until_no_remark(&fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_an_address_the_status_says_so_and_brought_answers_serve() {
    let (fixture, _) = must_fixture_by_ocsp(false).await;
    let card = &fixture.holder.card;
    assert!(remarks(&fixture).await[0].contains("no `[[ocsp]]` table"));
    let error = log_in(&fixture).await.unwrap_err();
    assert!(code(&error) == MISSING && error.to_string().contains("no address"), "{error}");
    let staple = |answer| SessionOpening { ocsp: Some(answer), ..opening(&fixture, card) };
    assert_eq!(code(&send(&fixture, &staple(Blob(vec![1]))).await.unwrap_err()), ("ocsp-refused", 400));
    let good = fixture.sites.world().card_ca.answer(card.der.as_slice(), Good, now().minus(20 * HOUR), None).answer;
    send(&fixture, &staple(good)).await.unwrap();
    log_in(&fixture).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn logins_wait_for_a_silent_responder_without_their_turn() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    fixture.must_open().await;
    responder.set(&fixture.holder.card, Conduct::Silent);
    let logins = join_all((0..8).map(|_| log_in(&fixture)));
    let turns_used = async {
        until("a question", async || Ok(responder.asked().len() > 1)).await.unwrap();
        metric_value(&fixture.page("/metrics").await.1, "warifu_coordinator_limit_used_percent{limit=\"logins\"}")
    };
    let (opened, turns_used) = tokio::join!(logins, turns_used);
    assert_eq!(turns_used, Some(0.0));
    assert!(opened.iter().all(Result::is_ok), "{opened:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_goes_on_without_an_answer_that_the_nodes_refuse() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    // The coordinator learns of this only with its next read of the roster.
    fixture.sites.change(|world| world.must_order(OrderCommand::SetStatusSources { sources: Vec::new() }));
    fixture.sites.change(|world| world.renew_lists(2));
    fixture.must_open().await;
    let proposed = |is_stapled| {
        let is_login =
            |command: &Command| matches!(command, Command::SessionOpened(one) if one.ocsp.is_some() == is_stapled);
        fixture.sites.calls(|_, call| matches!(call, OrderCall::Propose(command) if is_login(command)))
    };
    assert_eq!((proposed(true), proposed(false)), (responder.asked().len(), 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_before_the_pin_logs_only_an_answer_that_changes_its_result() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let card = &fixture.holder.card;
    let shown = CardShown { card_certificate: card.der.clone(), intermediates: Vec::new() };
    let is_refused = async || fixture.client("clinic").check_card(&shown).await.unwrap().problem.is_some();
    let steps = [(Good, false, 0), (Held, true, 1), (Held, true, 1), (Good, false, 2)];
    for (status, expected, entries) in steps {
        next_second().await;
        responder.set(card, Conduct::Says(status));
        assert_eq!((is_refused().await, stored(&fixture)), (expected, entries), "{status:?}");
    }
    responder.set(card, Conduct::Silent);
    assert!(!is_refused().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_binding_brings_answers_about_the_new_card_and_the_approving_one() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let (old, cluster) = (&fixture.holder.card, fixture.statement.cluster);
    give_order(&fixture, other_card(&fixture, 7).binding(cluster, CREDENTIAL, Some(old))).await.unwrap();
    assert_eq!(responder.asked(), [7, 1001]);
    let with_notice = other_card(&fixture, 8);
    give_order(&fixture, fixture.sites.change(|world| world.binding_with_notice(CREDENTIAL, &with_notice)))
        .await
        .unwrap();
    responder.set(old, Conduct::Says(Revoked));
    let error =
        give_order(&fixture, other_card(&fixture, 9).binding(cluster, CREDENTIAL, Some(old))).await.unwrap_err();
    assert_eq!(code(&error), REVOKED);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handover_brings_answers_when_it_is_made_and_when_it_is_used() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let (old, key, clinic) = (&fixture.holder.card, TestSigner::ed25519(0xc0), fixture.client("clinic"));
    clinic.send_handover(&handover(&fixture, None)).await.unwrap();
    assert_eq!(responder.asked(), [0; 0], "the end of a handover needs no answer");
    clinic.send_handover(&handover(&fixture, Some(&key))).await.unwrap();
    assert_eq!(responder.asked(), [1001]);

    name_for_handover(&fixture, old);
    responder.set(old, Conduct::Says(Superseded));
    let binding = other_card(&fixture, 7).binding_by_handover(fixture.statement.cluster, CREDENTIAL, old.hash(), &key);
    give_order(&fixture, binding).await.unwrap();
    assert_eq!(responder.asked(), [7, 1001, 1001]);
}

/// One site names the old card, and a stranger's too.
fn name_for_handover(fixture: &Fixture, old: &Card) {
    let list = super::ocsp_upkeep::list(fixture, [old.serial, 99]);
    fixture.sites.name_cards(move |site, query| {
        let is_handover = matches!(query, CardsQuery::Handover(_));
        Some(if site == 2 && is_handover { list.clone() } else { CardsToAsk::default() })
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_holders_grant_for_the_audit_logs_brings_one_answer() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let (card, key) = (&fixture.holder.card, TestSigner::ed25519(0xa0).public());
    let (cluster, asker) = (fixture.statement.cluster, Asker::Holder(CREDENTIAL));
    let grant = Grant { cluster, asker, key, not_before: now(), not_after: now().plus(60_000) };
    let grant = SignedGrant { signature: card.sign(&grant.message()), certificates: vec![card.der.clone()], grant };
    let call = SignedCall { grant, body: Blob(vec![1]), signature: Blob(vec![1]) };
    let body = AuditBody { call, nodes: vec![warifu_testkit::node(1)] };
    for _ in 0..2 {
        fixture.client("clinic").audit(&body).await.unwrap();
    }
    assert_eq!((responder.asked(), stored(&fixture)), (vec![1001], 1));
}
