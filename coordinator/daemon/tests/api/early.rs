//! Early responses to clients that send the whole body before they read.

use std::time::Duration;

use warifu_api::limits::BODY_BYTES_MAX;
use warifu_api::paths;
use warifu_coordinator::limits::BODIES_PER_CLIENT_MAX;
use warifu_testkit::http;

use super::support::{Caller, Fixture, must_fixture_with, must_signing_fixture};

const JSON: &[&str] = &["content-type: application/json"];
/// Long enough for five handshakes on a busy machine.
const HEAD_DEADLINE: Duration = Duration::from_secs(3);

async fn must_impatient_fixture(extra: &str) -> Fixture {
    must_fixture_with(1, extra, |config| config.limits.head_deadline = HEAD_DEADLINE).await
}

fn head(method: &str, path: &str, more: &[&str], length: usize) -> String {
    http::request_head(&format!("{method} {path}"), &[&["host: localhost"], more].concat(), length)
}

/// Sends so many requests on one connection after the other is answered; a connection that the coordinator says it
/// closes is followed by a new one.
async fn must_all_be_answered(caller: Caller, request: Vec<u8>, count: usize) -> Vec<u16> {
    let mut statuses = Vec::new();
    let mut connection = None;
    for number in 0..count {
        let mut kept = match connection.take() {
            Some(kept) => kept,
            None => caller.connect().await.unwrap(),
        };
        kept.send(&request).await.unwrap_or_else(|error| panic!("request {number} is not taken: {error}"));
        let answer = kept.answer().await.unwrap_or_else(|error| panic!("request {number} is not answered: {error}"));
        statuses.push(answer.status);
        if !answer.head.contains("connection: close") {
            connection = Some(kept);
        }
    }
    statuses
}

#[tokio::test(flavor = "multi_thread")]
async fn every_early_answer_arrives_whatever_the_caller_still_sends() {
    let fixture = must_signing_fixture("").await;
    let session = paths::SESSION.replace("{session}", &fixture.statement.session().to_string());
    // What the system holds on the way is less than the larger bodies.
    let (small, large) = (30_000, 3_000_000);
    let table = [
        ("watch", "POST", paths::SIGN, JSON, large, 403),
        ("watch", "POST", paths::SIGN, JSON, small, 403),
        ("clinic", "POST", paths::SIGN, &["content-type: text/xml"], large, 415),
        ("clinic", "POST", paths::SIGN, JSON, BODY_BYTES_MAX + 1, 413),
        ("clinic", "POST", "/v1/nothing", JSON, large, 404),
        ("clinic", "PUT", paths::SIGN, JSON, large, 405),
        ("clinic", "GET", session.as_str(), JSON, large, 404),
        ("authority", "POST", "/v1/crls/xyz", &["content-type: application/octet-stream"], large, 400),
    ];
    for (client, method, path, more, length, status) in table {
        let request = [head(method, path, more, length).as_bytes(), &vec![b' '; length]].concat();
        let count = if length > large { 1 } else { 4 };
        let several =
            (0..4).map(|_| tokio::spawn(must_all_be_answered(fixture.caller(client), request.clone(), count)));
        for answered in futures::future::join_all(several).await {
            assert_eq!(answered.unwrap(), vec![status; count], "{client}: {method} {path} with {length} bytes");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_over_their_rate_are_told_so_while_they_send() {
    let fixture = must_signing_fixture("limits = { requests_per_second = 1, requests_burst = 1 }").await;
    let request = [head("POST", paths::SIGN, JSON, 30_000).as_bytes(), &[b' '; 30_000]].concat();
    let several = (0..8).map(|_| tokio::spawn(must_all_be_answered(fixture.caller("clinic"), request.clone(), 20)));
    let mut limited = 0;
    for answered in futures::future::join_all(several).await {
        let answered = answered.unwrap();
        assert!(answered.iter().all(|status| [400, 429].contains(status)), "{answered:?}");
        limited += answered.iter().filter(|status| **status == 429).count();
    }
    assert!(limited > 0, "nobody was over the rate");
}

#[tokio::test(flavor = "multi_thread")]
async fn expect_continue_caller_gets_early_refusal() {
    let fixture = must_signing_fixture("").await;
    let expecting = [JSON, &["expect: 100-continue"]].concat();
    for client in ["watch", "clinic"] {
        let mut connection = fixture.caller(client).connect().await.unwrap();
        connection.send(head("POST", paths::SIGN, &expecting, 2).as_bytes()).await.unwrap();
        let answer = connection.answer().await.unwrap();
        if client == "clinic" {
            assert_eq!(answer.status, 100);
            connection.send(b"{}").await.unwrap();
            assert_eq!(connection.answer().await.unwrap().status, 400);
        } else {
            assert_eq!(answer.status, 403);
            assert!(answer.head.contains("connection: close"), "{}", answer.head);
        }
    }
    let request = [head("POST", paths::SIGN, &expecting, 3_000_000).as_bytes(), &vec![b' '; 3_000_000]].concat();
    assert_eq!(must_all_be_answered(fixture.caller("watch"), request, 3).await, [403; 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_no_handler_serves_gets_a_problem_document_too() {
    let fixture = must_signing_fixture("").await;
    let caller = fixture.caller("watch");
    for (method, path, code, status) in [
        ("OPTIONS", paths::STATUS, "method-not-allowed", 405),
        ("BREW", paths::STATUS, "method-not-allowed", 405),
        ("OPTIONS", "*", "not-found", 404),
        ("GET", "/v1/credentials/%FF", "malformed", 400),
    ] {
        let answer = caller.call(method, path, None, b"").await.unwrap();
        let problem = answer.must_problem();
        assert_eq!((problem.code(), problem.status), (code, status), "{method} {path}: {answer:?}");
        assert_eq!(answer.head.to_ascii_lowercase().contains("\r\nallow: get,head"), status == 405, "{answer:?}");
    }
    for (path, status) in [(paths::STATUS, 200), ("/v1/nothing", 404)] {
        let answer = caller.call("HEAD", path, None, b"").await.unwrap();
        assert_eq!((answer.status, answer.body.len()), (status, 0), "{answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_or_stalled_connections_are_closed() {
    let request = head("GET", paths::STATUS, &[], 0);
    for is_used in [true, false] {
        let fixture = must_impatient_fixture("limits = { connections = 4 }").await;
        let mut kept = Vec::new();
        for _ in 0..4 {
            let mut connection = fixture.caller("watch").connect().await.unwrap();
            if is_used {
                connection.send(request.as_bytes()).await.unwrap();
                assert_eq!(connection.answer().await.unwrap().status, 200);
            }
            kept.push(connection);
        }
        assert!(fixture.client("watch").status().await.is_err(), "there is no room for a fifth");
        tokio::time::sleep(HEAD_DEADLINE + Duration::from_secs(2)).await;
        assert_eq!(fixture.caller("watch").get(paths::STATUS).await.status, 200);
    }

    let fixture = must_impatient_fixture("").await;
    let mut connection = fixture.caller("watch").connect().await.unwrap();
    for part in [request.as_str(), "GET /v1/status HTTP/1.1\r\n"] {
        connection.send(part.as_bytes()).await.unwrap();
        let answer = tokio::time::timeout(HEAD_DEADLINE + Duration::from_secs(10), connection.answer()).await;
        assert_eq!(answer.expect("an answer, or the end of the connection").is_ok(), part == request);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_was_idle_or_never_used_takes_the_next_request() {
    let fixture = must_impatient_fixture("").await;
    let mut connection = fixture.caller("watch").connect().await.unwrap();
    let request = head("GET", paths::STATUS, &[], 0);
    connection.send(request.as_bytes()).await.unwrap();
    assert_eq!(connection.answer().await.unwrap().status, 200);
    let unused = fixture.caller("watch").connect().await.unwrap();
    tokio::time::sleep(HEAD_DEADLINE + Duration::from_secs(1)).await;
    for mut connection in [connection, unused] {
        connection.send(request.as_bytes()).await.unwrap();
        assert_eq!(connection.answer().await.unwrap().status, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_platforms_small_calls_do_not_wait_for_each_other() {
    let fixture = must_signing_fixture("").await;
    let mut begun = Vec::new();
    for _ in 0..4 * BODIES_PER_CLIENT_MAX {
        let mut connection = fixture.caller("clinic").connect().await.unwrap();
        connection.send(head("POST", paths::SIGN, JSON, 2).as_bytes()).await.unwrap();
        begun.push(connection);
    }
    // If the last had to wait for the first, the first would run into its deadline.
    while let Some(mut connection) = begun.pop() {
        connection.send(b"{}").await.unwrap();
        assert_eq!(connection.answer().await.unwrap().status, 400);
    }
}
