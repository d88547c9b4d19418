//! The version header changes no response, and a client names a coordinator that is too old for it.

use std::time::Duration;

use axum::{Json, Router};
use serde_json::{Value, json};
use warifu_api::{API_VERSION_HEADER, ApiClient, paths};
use warifu_testkit::MockTls;

use super::support::{Answer, code, must_signing_fixture};

fn fields(answer: &Answer) -> Vec<String> {
    let Ok(Value::Object(object)) = serde_json::from_slice(&answer.body) else { panic!("{answer:?}") };
    object.into_iter().map(|(name, _)| name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_caller_gets_all_fields_whatever_version_it_asks_for() {
    let fixture = must_signing_fixture("").await;
    let caller = fixture.caller("watch");
    let mut answers = vec![caller.get(paths::STATUS).await];
    for asked in ["1", "5", "6", "", "0", "0.5.0", "v5"] {
        answers.push(caller.get_with(paths::STATUS, &format!("{API_VERSION_HEADER}: {asked}")).await);
    }
    for answer in answers {
        for field in ["login_reasons", "tree_signatures", "suites", "warnings"] {
            assert!(fields(&answer).contains(&field.to_owned()), "{field}: {answer:?}");
        }
    }
}

#[tokio::test]
async fn coordinator_before_0_5_0_is_skipped_with_report() {
    let tls = MockTls::default();
    let of_version = |version: &'static str| {
        tls.serve(Router::new().fallback(async move || ([(API_VERSION_HEADER, version)], Json(json!({ "crls": [] })))))
    };
    let client = |base| {
        ApiClient::anonymous(base, std::fs::read(&tls.certificate).unwrap(), Duration::from_secs(20), None).unwrap()
    };
    let (old, released) = (of_version("4"), of_version("5"));
    let refused = client(old.clone()).crls().await.unwrap_err();
    assert_eq!(code(&refused), ("api-version", 502));
    assert!(
        refused.to_string().contains(&format!("{old} is older than 0.5.0: have its operator upgrade")),
        "{refused}"
    );
    client(format!("{old},{released}")).crls().await.unwrap();
}
