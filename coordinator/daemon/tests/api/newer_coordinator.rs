//! The current client against a newer coordinator, whose responses have unknown fields and values.

use std::time::Duration;

use axum::routing::{MethodFilter, on};
use axum::{Json, Router};
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use warifu_api::{
    API_VERSION_HEADER, ApiClient, ApiClientConfig, ApiError, SignBody, SignResult, StopReportState, paths,
};
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{CredentialId, OrderId, SessionId, StopId};
use warifu_testkit::MockTls;

use super::support::{Side, bodies, example};

/// A client of a coordinator that gives the same answer to every call of a kind, each after `change`.
async fn client_of(status: u16, change: impl Fn(&mut Value)) -> ApiClient {
    ApiClient::new(&mock_coordinator(status, change).await).expect("a client")
}

/// Starts such a coordinator, and returns the configuration of a client for it.
pub(crate) async fn mock_coordinator(status: u16, change: impl Fn(&mut Value)) -> ApiClientConfig {
    let mut routes = Router::new();
    let mut answers = bodies();
    answers.retain(|(.., side, _)| matches!(side, Side::Answer));
    answers.dedup_by_key(|(method, path, ..)| (*method, *path));
    for (method, path, _, mut values) in answers {
        let problem = json!({ "type": "urn:warifu:problem:busy", "title": "Busy", "detail": "later" });
        let mut value = if status < 300 { values.remove(0) } else { problem };
        change(&mut value);
        let answer = async move |headers: HeaderMap| {
            assert_eq!(headers[API_VERSION_HEADER], "5", "a coordinator of 0.5.0 needs it");
            (StatusCode::from_u16(status).unwrap(), Json(value))
        };
        routes = routes.route(path, on(if method == "get" { MethodFilter::GET } else { MethodFilter::POST }, answer));
    }
    let tls = MockTls::default();
    let [ca_pem, key_pem] = [&tls.certificate, &tls.key].map(|file| std::fs::read(file).unwrap());
    let (base, deadline) = (tls.serve(routes), Duration::from_secs(20));
    ApiClientConfig { base, certificate_pem: ca_pem.clone(), ca_pem, key_pem, deadline }
}

/// Adds a field to every object.
fn add_fields(value: &mut Value) {
    match value {
        Value::Object(object) => {
            object.values_mut().for_each(add_fields);
            object.insert("added".to_owned(), json!({ "since": 3 }));
        }
        Value::Array(values) => values.iter_mut().for_each(add_fields),
        _ => {}
    }
}

/// Every call that the client has, by the names of what they answer; the roster ends where no more orders come.
async fn call_all(client: &ApiClient) -> Vec<(&'static str, Result<(), ApiError>)> {
    let (credential, order) = (CredentialId::new([1; 16]), OrderId::new([1; 16]));
    let documents = SignBody { documents: Vec::new() };
    vec![
        (paths::SESSIONS, client.open_session(&example()).await.map(drop)),
        (paths::SESSION, client.session(SessionId::new([1; 32])).await.map(drop)),
        (paths::SESSION_CLOSE, client.close_session(&example()).await.map(drop)),
        (paths::CREDENTIAL_BY_CARD, client.credential_by_card(&example()).await.map(drop)),
        (paths::CREDENTIAL_OF_HOLDER, client.credential_of_holder(&warifu_testkit::name("holder-1")).await.map(drop)),
        (paths::SIGN, client.sign(&documents).await.map(drop)),
        (paths::ORDERS, client.order(&example()).await.map(drop)),
        (paths::CRL, client.upload_crl(order, vec![1]).await.map(drop)),
        (paths::IMPORT, client.bring_packets(order, Vec::new()).await.map(drop)),
        (paths::DEALING, client.dealing(order).await.map(drop)),
        (paths::DEALING, client.deal_key(order, &example()).await.map(drop)),
        (paths::CRL_PIECE, client.upload_crl_piece(order, 0, vec![1]).await.map(drop)),
        (paths::CRL_DETAILS, client.crl_details().await.map(drop)),
        (paths::CRLS, client.crls().await.map(drop)),
        (paths::CREDENTIALS, client.credentials(None, 10).await.map(drop)),
        (paths::CREDENTIAL, client.credential(credential).await.map(drop)),
        (paths::HISTORY, client.history(credential).await.map(drop)),
        (paths::CSR, client.csr(credential).await.map(drop)),
        (paths::OBJECT_VERSION, client.object_version(&ObjectRef::Roster).await.map(drop)),
        (paths::CEREMONY, client.ceremony(warifu_protocol::CeremonyId::new([1; 16])).await.map(drop)),
        (paths::STOP, client.stop(StopId::new([1; 32])).await.map(drop)),
        (paths::STATUS, client.status().await.map(drop)),
        (paths::ROSTER, client.roster().await.map(drop)),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_field_more_in_any_answer_is_no_failure() {
    let client = client_of(200, |answer| {
        add_fields(answer);
        // The roster is read until no more orders come.
        if let Some(orders) = answer.get_mut("orders") {
            *orders = json!([]);
        }
    })
    .await;
    for (path, outcome) in call_all(&client).await {
        outcome.unwrap_or_else(|error| panic!("{path}: {error}"));
    }
    let signed = client.sign(&SignBody { documents: Vec::new() }).await.unwrap();
    assert!(matches!(signed.results[..], [SignResult::Signed { .. }, SignResult::Failed { .. }]), "{signed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_with_a_field_more_is_not_the_order_that_was_signed() {
    let client = client_of(200, |answer| {
        if let Some(order) = answer.pointer_mut("/orders/0/body") {
            order["added"] = 1.into();
        }
    })
    .await;
    let error = client.roster().await.expect_err("it is refused").to_string();
    assert!(error.contains("unknown field `added`"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_field_more_in_a_problem_leaves_it_a_problem() {
    let client = client_of(503, add_fields).await;
    for (path, outcome) in call_all(&client).await {
        let error = outcome.expect_err(path);
        let problem = error.problem().map(|problem| (problem.code(), problem.detail.as_str()));
        assert_eq!(problem, Some(("busy", "later")), "{path}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn words_that_a_newer_coordinator_uses_are_shown_or_count_as_not_done() {
    let client = client_of(200, |answer| {
        for place in [
            "/credential/state",
            "/credentials/0/state",
            "/credential/authenticators/0/kind",
            "/events/0/change",
            "/stop/state",
            "/results/0/status",
        ] {
            if let Some(word) = answer.pointer_mut(place) {
                *word = "novel".into();
            }
        }
        if let Some(applied) = answer.get_mut("applied") {
            *applied = json!({ "Novel": { "thing": 1 } });
        }
    })
    .await;
    let credential = client.credential(CredentialId::new([1; 16])).await.unwrap();
    assert_eq!(credential.state.to_string(), "novel");
    assert_eq!(format!("{:?}", credential.authenticators[0].kind), "novel");
    assert_eq!(client.credentials(None, 1).await.unwrap().credentials[0].state.to_string(), "novel");
    assert_eq!(format!("{:?}", client.history(CredentialId::new([1; 16])).await.unwrap()[0].change), "novel");
    assert_eq!(client.stop(StopId::new([1; 32])).await.unwrap().state, StopReportState::Incomplete);
    assert_eq!(client.order(&example()).await.unwrap().applied, warifu_protocol::wire::Applied::Done);
    let results = client.sign(&SignBody { documents: Vec::new() }).await.unwrap().results;
    let SignResult::Failed { seq: 1, problem, .. } = &results[0] else { panic!("{results:?}") };
    assert!(
        problem.fault == warifu_protocol::Fault::Cluster && problem.detail.contains("`novel`"),
        "its outcome is not known: {problem}"
    );
}
