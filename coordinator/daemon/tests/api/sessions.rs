//! Sessions: who opens, sees and closes them.

use std::time::Duration;

use warifu_api::SignBody;
use warifu_coordinator::limits::{LOGINS_MAX, READ_GRACE};
use warifu_protocol::handover::SignedHandover;
use warifu_protocol::wire::{OrderCall, Read};
use warifu_protocol::{
    AnchorKind, CardClosing, Command, CredentialId, OrderCommand, SessionEnquiry, SessionId, SessionOpening,
    SignedEnquiry, Statement, TerminalId, UnixMillis, card_closing_message,
};
use warifu_testkit::{Ca, Card, HOUR, TestSigner, name, now, session_key};

use super::support::{
    CREDENTIAL, Fault, Fixture, code, example, failed, must_fixture_with, must_fixture_with_session,
    must_signing_fixture, sign_one,
};

/// Logs a session that began an hour ago, at a terminal of its own: a login at the same one would end it.
fn open_earlier(fixture: &Fixture, life_millis: u64) -> SessionId {
    fixture.sites.change(|world| {
        world.now = now().minus(HOUR);
        let (facility, not_after) = (name("clinic-2"), world.now.plus(life_millis));
        let (terminal, key) = (TerminalId::new([0xe1; 16]), TestSigner::ed25519(0xe1));
        world.must_order(OrderCommand::EnrolFacility { facility: facility.clone() });
        world.must_order(OrderCommand::EnrolTerminal { terminal, facility: facility.clone(), key: key.public() });
        let statement = Statement { facility, terminal, not_after, ..world.statement(CREDENTIAL) };
        world.must(Command::SessionOpened(fixture.holder.card.opening(statement.clone(), &key, &session_key())));
        statement.session()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn only_own_platform_sees_or_closes_session() {
    let fixture = must_fixture_with_session().await;
    let (clinic, rival) = (fixture.client("clinic"), fixture.client("rival"));
    let session = fixture.statement.session();
    assert!(!clinic.session(session).await.unwrap().closed);
    assert_eq!(code(&rival.session(session).await.unwrap_err()), ("session-unknown", 404));
    assert_eq!(code(&rival.close_session(&fixture.closing()).await.unwrap_err()), ("session-unknown", 404));
    let foreign = rival.sign(&SignBody { documents: vec![fixture.document(1)] }).await.unwrap();
    assert_eq!(failed(&foreign.results[0]), ("session-unknown", 404));
    assert_eq!(fixture.sites.all_shares(), 0, "no node was asked for it");

    let mut forged = fixture.closing();
    forged.signature.0[0] ^= 1;
    assert_eq!(code(&clinic.close_session(&forged).await.unwrap_err()), ("signature-invalid", 403));
    clinic.close_session(&fixture.closing()).await.unwrap();
    assert!(clinic.session(session).await.unwrap().closed);
    assert_eq!(failed(&sign_one(&fixture, fixture.document(1)).await), ("session-closed", 409));
    let again = clinic.close_session(&fixture.closing()).await.unwrap();
    assert_eq!(again.stop.map(|stop| stop.receipts.len()), Some(5), "closing it again is no error");
}

#[tokio::test(flavor = "multi_thread")]
async fn listed_sessions_close_by_card_from_anywhere() {
    let fixture = must_signing_fixture("").await;
    let (clinic, rival) = (fixture.client("clinic"), fixture.client("rival"));
    open_earlier(&fixture, HOUR / 2);
    let session = fixture.open().await.unwrap().session;
    for (client, expected) in
        [("clinic", vec![session]), ("rival", vec![]), ("authority", vec![session]), ("auditor", vec![session])]
    {
        let open = fixture.client(client).open_sessions(CREDENTIAL).await.unwrap();
        let listed: Vec<_> = open.iter().map(|open| open.session).collect();
        assert_eq!(listed, expected, "{client}, and none that has run out");
    }
    let unknown = clinic.open_sessions(CredentialId::new([9; 16])).await.unwrap_err();
    assert_eq!(code(&unknown), ("credential-unknown", 404));

    let enquiry = SessionEnquiry { cluster: fixture.statement.cluster, credential: CREDENTIAL, at: UnixMillis(1) };
    let stale = SignedEnquiry { enquiry, card_certificate: vec![1].into(), card_signature: vec![2].into() };
    assert_eq!(code(&rival.open_sessions_by_card(&stale).await.unwrap_err()), ("statement-times", 400));
    let misplaced = fixture.client("authority").open_sessions_by_card(&stale).await.unwrap_err();
    assert_eq!(code(&misplaced), ("wrong-role", 403));

    let closing = |card: &Card| CardClosing {
        session,
        card_certificate: card.der.clone(),
        card_signature: card.sign(&card_closing_message(session)),
    };
    let other = Card::p384(&fixture.sites.world().card_ca, 9, |_| {});
    assert_eq!(code(&rival.close_session_by_card(&closing(&other)).await.unwrap_err()), ("card-refused", 403));
    let closed = rival.close_session_by_card(&closing(&fixture.holder.card)).await.unwrap();
    assert_eq!(closed.stop.map(|stop| stop.receipts.len()), Some(5), "the card says so, whoever relays it");
    assert!(clinic.open_sessions(CREDENTIAL).await.unwrap().is_empty());
    assert!(clinic.session(session).await.unwrap().closed);
}

#[tokio::test(flavor = "multi_thread")]
async fn session_is_found_despite_lagging_first_node() {
    let fixture = must_fixture_with(0, "", |_| {}).await;
    fixture.must_open().await;
    let (client, session) = (fixture.client("clinic"), fixture.statement.session());
    *fixture.sites.delay.lock() = 4 * READ_GRACE;
    fixture.sites.fault(2, Some(Fault::HeardOfNoSession));
    assert!(!client.session(session).await.unwrap().closed);
    fixture.sites.fault(2, None);
    fixture.sites.faults(3..=5, Some(Fault::Hang));
    assert!(!client.session(session).await.unwrap().closed, "fewer than most nodes are heard when no more answer");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_is_opened_once_at_the_callers_own_facility() {
    let fixture = must_signing_fixture("").await;
    let client = fixture.client("clinic");
    let mut foreign = fixture.statement.clone();
    foreign.facility = "clinic-9".parse().unwrap();
    assert_eq!(code(&client.open_session(&fixture.opening(&foreign)).await.unwrap_err()), ("facility-not-yours", 403));
    let mut elsewhere = fixture.statement.clone();
    elsewhere.cluster = warifu_protocol::ClusterId::new([0; 32]);
    assert_eq!(code(&client.open_session(&fixture.opening(&elsewhere)).await.unwrap_err()), ("wrong-cluster", 400));
    assert!(fixture.open().await.unwrap().index.is_some());
    let again = fixture.open().await.unwrap();
    // The answer to the first may have been lost.
    assert_eq!((again.session, again.index), (fixture.statement.session(), None));
    client.close_session(&fixture.closing()).await.unwrap();
    assert_eq!(code(&fixture.open().await.unwrap_err()), ("statement-used", 409));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_that_was_logged_twice_is_not_refused_because_sites_are_behind() {
    let fixture = must_fixture_with_session().await;
    fixture.sites.faults(1..=5, Some(Fault::HeardOfNoSession));
    assert_eq!(code(&fixture.open().await.unwrap_err()), ("outcome-unknown", 503));
    let catch_up = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        fixture.sites.faults(1..=5, None);
    };
    let (again, ()) = tokio::join!(fixture.open(), catch_up);
    assert_eq!(again.unwrap().session, fixture.statement.session());
}

#[tokio::test(flavor = "multi_thread")]
async fn login_rush_queues_without_opening_rejected_sessions() {
    let fixture = must_signing_fixture("").await;
    let client = fixture.client("clinic");
    fixture.sites.faults(1..=5, Some(Fault::SwallowsVerdicts));
    let unknown_ca = Ca::new(AnchorKind::JpkiUserAuthentication, "Other cards");
    // The sites refuse these cards anyway, so the test spares itself their signatures.
    let usual = fixture.opening(&fixture.statement);
    // Those that have the first turns keep them to their deadline, and so would the next.
    let logins = (0..=2 * LOGINS_MAX as u64).map(async |number| {
        let statement = Statement { not_after: fixture.statement.not_after.minus(number), ..fixture.statement.clone() };
        let card_certificate = unknown_ca.issue_card(number + 1, &unknown_ca.key, |_| {});
        let opening = SessionOpening { statement: statement.clone(), card_certificate, ..usual.clone() };
        let error = client.open_session(&opening).await.err()?;
        (code(&error) == ("busy", 503)).then(|| {
            let is_for_it = |_, call: &OrderCall| match call {
                OrderCall::Read(Read::Intermediates(card)) => *card == opening.card_certificate,
                OrderCall::Propose(command) => {
                    matches!(&**command, Command::SessionOpened(one) if one.statement == statement)
                }
                _ => false,
            };
            assert_eq!(fixture.sites.calls(is_for_it), 0, "it has cost a read or a proposal");
            fixture.sites.faults(1..=5, None);
            statement
        })
    });
    let turned_away = Vec::from_iter(futures::future::join_all(logins).await.into_iter().flatten());
    assert!((1..=LOGINS_MAX + 1).contains(&turned_away.len()), "{}", turned_away.len());
    let again = client.open_session(&fixture.opening(&turned_away[0])).await.unwrap();
    assert!(again.index.is_some(), "it is logged only now");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_session_is_not_called_unknown_while_most_nodes_lag() {
    let fixture = must_signing_fixture("").await;
    let (client, old) = (fixture.client("clinic"), open_earlier(&fixture, 2 * HOUR));
    fixture.must_open().await;
    // With two nodes down, no read ends before node 1 has answered.
    fixture.sites.faults(2..=3, Some(Fault::HeardOfNoSession));
    fixture.sites.faults(4..=5, Some(Fault::Down));
    assert_eq!(code(&client.session(old).await.unwrap_err()), ("session-unknown", 404));
    let (session, begun) = (fixture.statement.session(), std::time::Instant::now());
    assert_eq!(code(&client.session(session).await.unwrap_err()), ("nodes-disagree", 503));
    assert!(begun.elapsed() >= warifu_coordinator::limits::NEW_SESSION_SETTLE, "it waits for them first");
    fixture.sites.fault(2, None);
    assert!(!client.session(session).await.unwrap().closed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handover_at_a_foreign_facility_reaches_no_node() {
    let fixture = must_signing_fixture("").await;
    let mut signed: SignedHandover = example();
    signed.statement.facility = name("elsewhere");
    assert_eq!(code(&fixture.client("clinic").send_handover(&signed).await.unwrap_err()), ("facility-not-yours", 403));
}
