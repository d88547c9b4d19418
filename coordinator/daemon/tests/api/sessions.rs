//! Sessions: who opens, sees and closes them.

use std::time::Duration;

use warifu_api::SignBody;
use warifu_coordinator::limits::{LOGINS_MAX, READ_GRACE};
use warifu_protocol::handover::SignedHandover;
use warifu_protocol::{AnchorKind, CardClosing, CredentialId, SessionEnquiry, SignedEnquiry, Statement, UnixMillis};

use super::support::{
    CREDENTIAL, Fault, code, example, failed, must_fixture_with_liars, must_fixture_with_session, must_signing_fixture,
    sign_one,
};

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
    let until = |not_after| Statement { not_after: UnixMillis(not_after), ..fixture.statement.clone() };
    let (lasting, ended) = (until(9_000_000_000_000), until(1_000));
    for statement in [&lasting, &ended] {
        clinic.open_session(&fixture.opening(statement)).await.unwrap();
    }
    let session = lasting.session();
    for (client, expected) in
        [("clinic", vec![session]), ("rival", vec![]), ("authority", vec![session]), ("auditor", vec![session])]
    {
        let open = fixture.client(client).open_sessions(CREDENTIAL).await.unwrap();
        let listed: Vec<_> = open.iter().map(|open| open.session).collect();
        assert_eq!(listed, expected, "{client}, and none that has run out");
    }
    let unknown = clinic.open_sessions(CredentialId::new([9; 16])).await.unwrap_err();
    assert_eq!(code(&unknown), ("credential-unknown", 404));

    let enquiry = SessionEnquiry { cluster: fixture.genesis.cluster(), credential: CREDENTIAL, at: UnixMillis(1) };
    let stale = SignedEnquiry { enquiry, card_certificate: vec![1].into(), card_signature: vec![2].into() };
    assert_eq!(code(&rival.open_sessions_by_card(&stale).await.unwrap_err()), ("statement-times", 400));
    let misplaced = fixture.client("authority").open_sessions_by_card(&stale).await.unwrap_err();
    assert_eq!(code(&misplaced), ("wrong-role", 403));

    let closing = |certificate: u8| CardClosing {
        session,
        card_certificate: vec![certificate].into(),
        card_signature: vec![2].into(),
    };
    assert_eq!(code(&rival.close_session_by_card(&closing(9)).await.unwrap_err()), ("card-refused", 403));
    let closed = rival.close_session_by_card(&closing(1)).await.unwrap();
    assert_eq!(closed.stop.map(|stop| stop.receipts.len()), Some(5), "the card says so, whoever relays it");
    assert!(clinic.open_sessions(CREDENTIAL).await.unwrap().is_empty());
    assert!(clinic.session(session).await.unwrap().closed);
}

#[tokio::test(flavor = "multi_thread")]
async fn session_is_found_despite_lagging_first_node() {
    let fixture = must_fixture_with_liars(0, "").await;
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
    let unknown_ca = warifu_testkit::Ca::new(AnchorKind::JpkiUserAuthentication, "Other cards");
    // Those that have the first turns keep them to their deadline, and so would the next.
    let logins = (0..=2 * LOGINS_MAX as u64).map(async |number| {
        let statement = Statement { not_after: UnixMillis(9_000_000_000_000 + number), ..fixture.statement.clone() };
        let mut opening = fixture.opening(&statement);
        opening.card_certificate = unknown_ca.issue_card(number + 1, &unknown_ca.key, |_| {});
        let error = client.open_session(&opening).await.err()?;
        (code(&error) == ("busy", 503)).then(|| {
            assert!(!fixture.sites.looked_up.lock().contains(&opening.card_certificate), "it has cost a read");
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
    let mut fixture = must_signing_fixture("").await;
    fixture.statement.not_before = UnixMillis(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64);
    fixture.must_open().await;
    let (client, mut old) = (fixture.client("clinic"), fixture.statement.clone());
    old.not_before = old.not_before.minus(warifu_testkit::HOUR);
    client.open_session(&fixture.opening(&old)).await.unwrap();
    // With two nodes down, no read ends before node 1 has answered.
    fixture.sites.faults(2..=3, Some(Fault::HeardOfNoSession));
    fixture.sites.faults(4..=5, Some(Fault::Down));
    assert_eq!(code(&client.session(old.session()).await.unwrap_err()), ("session-unknown", 404));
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
    signed.statement.facility = warifu_testkit::name("elsewhere");
    assert_eq!(code(&fixture.client("clinic").send_handover(&signed).await.unwrap_err()), ("facility-not-yours", 403));
}
