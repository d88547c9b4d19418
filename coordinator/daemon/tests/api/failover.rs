//! A client with several coordinators.

use std::time::Duration;

use serde_json::{Value, json};
use warifu_api::{ApiClient, ApiClientConfig, Problem, ProblemCode, SignBody, SignResult};
use warifu_protocol::{Fault, SessionId, Sha256};
use warifu_testkit::MockTls;

use super::newer_coordinator::mock_coordinator;

/// A client of mock coordinators that respond with these statuses; `None` stands for one that is down.
async fn client_of(statuses: &[Option<u16>]) -> ApiClient {
    client_with_conflict(statuses, "seq-used").await
}

/// As [`client_of`], with the problem code of status 409.
async fn client_with_conflict(statuses: &[Option<u16>], code: &str) -> ApiClient {
    let (mut bases, mut ca_pem, mut last) = (Vec::new(), Vec::new(), None);
    for status in statuses {
        let mut config = mock_coordinator(status.unwrap_or(200), |body| {
            if let Some(status) = status.filter(|status| *status >= 300) {
                body["status"] = status.into();
                if status == 409 {
                    body["type"] = format!("urn:warifu:problem:{code}").into();
                }
            }
        })
        .await;
        if status.is_none() {
            let closed = std::net::TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
            config.base = format!("https://{}", closed.expect("a port"));
        }
        bases.push(config.base.clone());
        ca_pem.extend(&config.ca_pem);
        last = Some(config);
    }
    ApiClient::new(&ApiClientConfig { base: bases.join(", "), ca_pem, ..last.expect("a coordinator") })
        .expect("a client")
}

#[tokio::test]
async fn the_next_coordinator_is_asked_after_an_outage_but_not_after_a_refusal() {
    client_of(&[None, Some(503), Some(200)]).await.status().await.expect("the third responds");
    let refused = client_of(&[Some(403), Some(200)]).await.status().await.expect_err("a refusal is final");
    assert_eq!(refused.problem().map(|problem| problem.status), Some(403));
    let unknown = client_of(&[None, Some(504), None]).await.status().await.expect_err("none succeeds");
    assert!(!unknown.was_never_sent(), "the request may have taken effect: {unknown}");
}

#[tokio::test]
async fn a_silent_coordinator_is_left_before_the_deadline() {
    let (silent, mut sound) = (MockTls::default(), mock_coordinator(200, |_| {}).await);
    sound.ca_pem.extend(std::fs::read(&silent.certificate).expect("its certificate"));
    let base = format!("{},{}", silent.serve_silently(), sound.base);
    let client = ApiClient::new(&ApiClientConfig { base, deadline: Duration::from_secs(3600), ..sound });
    let client = client.expect("a client").resending_after(Duration::from_millis(50));
    tokio::time::timeout(Duration::from_secs(30), client.status()).await.expect("no wait").expect("a status");
    assert!(client.has_moved());
}

#[tokio::test]
async fn replay_after_uncertain_attempt_is_unknown_outcome() {
    for (first, code, expected) in [
        (Some(504), "order-replayed", 504),
        (Some(504), "statement-used", 504),
        (Some(504), "seq-used", 409),
        (None, "order-replayed", 409),
    ] {
        let error = client_with_conflict(&[first, Some(409)], code).await.status().await.expect_err("none succeeds");
        assert_eq!(error.problem().map(|problem| problem.status), Some(expected), "{first:?}, then {code}");
    }
}

/// A client of mock coordinators, each of which responds to everything with one body.
async fn client_answered_with(bodies: &[Value]) -> ApiClient {
    let mut configs = Vec::new();
    for answer in bodies {
        configs.push(mock_coordinator(200, |body| merge(body, answer)).await);
    }
    let base = Vec::from_iter(configs.iter().map(|config| config.base.as_str())).join(",");
    let ca_pem = configs.iter().flat_map(|config| config.ca_pem.clone()).collect();
    ApiClient::new(&ApiClientConfig { base, ca_pem, ..configs.remove(0) }).expect("a client")
}

fn merge(body: &mut Value, fields: &Value) {
    fields.as_object().into_iter().flatten().for_each(|(name, value)| body[name] = value.clone());
}

#[tokio::test]
async fn client_avoids_failed_coordinator_until_ready() {
    let failed = |status, fault| {
        let problem = Problem::of(status, ProblemCode::SignersUnavailable, fault, "no");
        json!([SignResult::Failed { session: SessionId::new([1; SessionId::LEN]), seq: 1, problem }])
    };
    let nothing = SignBody { documents: Vec::new() };
    for (status, fault, moves) in [(409, Fault::Request, false), (503, Fault::Cluster, true)] {
        for reasons in [json!([]), json!(["it is cut off"])] {
            let first = json!({ "results": failed(status, fault), "reasons": reasons });
            let client = client_answered_with(&[first, json!({ "reasons": [] })]).await;
            client.sign(&nothing).await.expect("an answer");
            assert_eq!(client.has_moved(), moves, "{status}");
            client.prefer_ready().await.expect("a status");
            assert_eq!(client.has_moved(), reasons != json!([]));
        }
    }
}

#[tokio::test]
async fn client_knowing_recovery_asks_old_coordinator_for_roster() {
    let head = |revision| json!({ "revision": revision, "chain": Sha256::new([1; 32]) });
    let client = client_answered_with(&[head(4), head(5)]).await;
    client.require_recovery(5);
    client.status().await.expect("the second has the recovery");
    assert!(client.has_moved());
}
