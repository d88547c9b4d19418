//! Bad requests, unknown and rate-limited clients, and clients of a coordinator that shuts down.

use std::time::Duration;

use warifu_api::limits::{BODY_BYTES_MAX, DOCUMENTS_MAX};
use warifu_api::{SignBody, paths};
use warifu_coordinator::config::{ClientEntry, ClientRole};
use warifu_protocol::transport::spki_hash;
use warifu_protocol::{OrderId, SessionId};
use warifu_testkit::{name, until};

use super::support::{Caller, Fault, code, must_be_signed, must_fixture_with_session, must_sign, must_signing_fixture};

#[tokio::test(flavor = "multi_thread")]
async fn bad_calls_get_problem_documents() {
    let fixture = must_signing_fixture("").await;
    let (clinic, authority) = (fixture.caller("clinic"), fixture.caller("authority"));
    let document = serde_json::to_value(fixture.document(1)).unwrap();
    let many = serde_json::json!({ "documents": vec![document.clone(); DOCUMENTS_MAX + 1] }).to_string();
    let extra = serde_json::json!({ "documents": [document], "more": 1 }).to_string();
    let close = format!("/v1/sessions/{}/close", SessionId::new([0; 32]));
    let closing = serde_json::to_string(&fixture.closing()).unwrap();
    let (json, bytes) = (Some("application/json"), Some("application/octet-stream"));
    let huge = vec![b' '; BODY_BYTES_MAX + 8 * 1024 * 1024];
    let id = OrderId::new([1; 16]);
    let [crl, credential, ceremony] = ["crls", "credentials", "ceremonies"].map(|kind| format!("/v1/{kind}/{id}"));
    type Row<'a> = (&'a Caller, &'a str, &'a str, Option<&'a str>, &'a [u8], &'a str, u16);
    let table: Vec<Row<'_>> = vec![
        (&clinic, "POST", paths::SIGN, json, b"", "malformed", 400),
        (&clinic, "POST", paths::SIGN, json, b"{", "malformed", 400),
        (&clinic, "POST", paths::SIGN, json, b"{\"documents\":[]}", "malformed", 400),
        (&clinic, "POST", paths::SIGN, json, many.as_bytes(), "malformed", 400),
        (&clinic, "POST", paths::SIGN, json, extra.as_bytes(), "malformed", 400),
        (&clinic, "POST", paths::SIGN, json, &[0xff; 10], "malformed", 400),
        (&clinic, "POST", paths::SIGN, Some("text/xml"), b"{}", "media-type", 415),
        (&clinic, "POST", paths::SIGN, None, b"{}", "media-type", 415),
        (&clinic, "POST", paths::SIGN, json, &huge, "body-too-large", 413),
        (&clinic, "POST", paths::SESSIONS, json, b"{}", "malformed", 400),
        (&clinic, "POST", &close, json, closing.as_bytes(), "malformed", 400),
        (&clinic, "GET", "/v1/sessions/xyz", None, b"", "malformed", 400),
        (&clinic, "GET", "/v1/nothing", None, b"", "not-found", 404),
        (&clinic, "GET", "/", None, b"", "not-found", 404),
        (&clinic, "DELETE", paths::SIGN, None, b"", "method-not-allowed", 405),
        (&authority, "POST", paths::ORDERS, json, b"{\"body\":1}", "malformed", 400),
        (&authority, "POST", "/v1/crls/00", bytes, &[1], "malformed", 400),
        (&authority, "POST", &crl, bytes, b"", "malformed", 400),
        (&authority, "GET", "/v1/credentials?limit=0", None, b"", "malformed", 400),
        (&authority, "GET", "/v1/credentials?limit=1001", None, b"", "malformed", 400),
        (&authority, "GET", "/v1/credentials?page=1", None, b"", "malformed", 400),
        (&authority, "GET", &credential, None, b"", "credential-unknown", 404),
        (&authority, "GET", "/v1/objects/planet/1/version", None, b"", "malformed", 400),
        (&authority, "GET", &ceremony, None, b"", "ceremony-unknown", 404),
    ];
    for (caller, method, path, media, body, expected, status) in table {
        let answer =
            caller.call(method, path, media, body).await.unwrap_or_else(|error| panic!("{method} {path}: {error}"));
        let problem = answer.must_problem();
        assert_eq!((problem.code(), problem.status), (expected, status), "{method} {path}: {}", problem.detail);
        let id = problem.instance.unwrap();
        assert!(answer.head.to_ascii_lowercase().contains(&format!("x-request-id: {id}")), "{}", answer.head);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_key_or_none_gets_no_further_than_the_handshake() {
    let fixture = must_signing_fixture("").await;
    assert!(fixture.caller("stranger").call("GET", paths::STATUS, None, &[]).await.is_err());
    assert!(fixture.nobody().call("GET", paths::STATUS, None, &[]).await.is_err());
    assert_eq!(fixture.caller("auditor").get(paths::STATUS).await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn reload_applies_client_list_changes() {
    let fixture = must_signing_fixture("").await;
    let auditor = fixture.client("auditor");
    auditor.status().await.unwrap();
    let certificate = pem::parse(fixture.identity("stranger").0).unwrap().into_contents();
    let spki = spki_hash(&certificate.into()).unwrap();
    let entry = ClientEntry { name: name("new"), role: ClientRole::Operations, spki, facilities: [].into() };
    fixture.running.as_ref().unwrap().replace_clients(&[entry]);
    assert_eq!(fixture.caller("stranger").get(paths::STATUS).await.status, 200);
    assert!(auditor.status().await.is_err(), "its open connection still serves it");
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_limit_applies_per_client() {
    let fixture = must_signing_fixture("limits = { requests_per_second = 1, requests_burst = 3 }").await;
    let caller = fixture.caller("watch");
    for _ in 0..3 {
        assert_eq!(caller.get(paths::STATUS).await.status, 200);
    }
    // A slow machine may take so long for a call that another is allowed meanwhile.
    let mut answer = caller.get(paths::STATUS).await;
    for _ in 0..20 {
        if answer.status != 200 {
            break;
        }
        answer = caller.get(paths::STATUS).await;
    }
    assert_eq!(answer.must_problem().code(), "rate-limited");
    assert!(answer.head.to_ascii_lowercase().contains("retry-after: "), "{}", answer.head);
    assert_eq!(fixture.caller("auditor").get(paths::STATUS).await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_whose_caller_went_away_count_until_they_are_done() {
    let fixture = must_signing_fixture(&format!("limits = {{ documents_in_flight = {DOCUMENTS_MAX} }}")).await;
    fixture.must_open().await;
    must_sign(&fixture, &fixture.document(1)).await;
    let asked = fixture.sites.items();
    fixture.sites.faults(1..=5, Some(Fault::Hang));
    let (client, documents) =
        (fixture.client("clinic"), (2..).take(DOCUMENTS_MAX).map(|seq| fixture.document(seq)).collect());
    let call = tokio::spawn(async move { client.sign(&SignBody { documents }).await });
    while fixture.sites.items() == asked {
        assert!(!call.is_finished(), "it is refused");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    call.abort();
    // Time for the coordinator to notice.
    tokio::time::sleep(Duration::from_millis(300)).await;
    let client = fixture.client("clinic");
    let again = SignBody { documents: vec![fixture.document(1)] };
    assert_eq!(code(&client.sign(&again).await.unwrap_err()), ("busy", 503));
    fixture.sites.faults(1..=5, None);
    until("they count no more", async || Ok(client.sign(&again).await.is_ok())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_lets_running_documents_end() {
    let mut fixture = must_fixture_with_session().await;
    let (client, document) = (fixture.client("clinic"), fixture.document(1));
    *fixture.sites.delay.lock() = Duration::from_millis(400);
    let documents = vec![document.clone()];
    let signing = tokio::spawn(async move { client.sign(&SignBody { documents }).await });
    until("it is at the sites", async || Ok(fixture.sites.items() > 0)).await.unwrap();
    fixture.running.take().unwrap().stop().await;
    let results = signing.await.unwrap().unwrap().results;
    must_be_signed(&fixture, &document, &results[0]);
    let late = fixture.caller("clinic").call("GET", paths::STATUS, None, &[]).await;
    assert!(late.is_err(), "no new connection is taken");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outline_of_too_many_credentials_is_refused_before_the_nodes_are_asked() {
    use warifu_protocol::inbox_outline::{OUTLINE_CREDENTIALS_MAX, OutlineQuery};

    let fixture = must_signing_fixture("").await;
    let (shown, applying) = (vec![[1; 16].into()], vec![[2; 16].into(); OUTLINE_CREDENTIALS_MAX]);
    let query = OutlineQuery { now: warifu_protocol::UnixMillis(0), shown, applying, skip: 0 };
    let refused = fixture.client("authority").outline_inbox(&query).await.unwrap_err();
    assert!(refused.to_string().contains("may name at most"), "{refused}");
}
