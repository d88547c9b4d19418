//! Responses to clients of each interface version.

use serde_json::Value;
use warifu_api::{API_VERSION_HEADER, INTERFACE_VERSION, paths};

use super::support::{Answer, must_signing_fixture};

/// Fields that the first release has; its client refuses an answer with another one.
const FIRST_STATUS: [&str; 7] = ["cluster", "coordinator", "nodes", "reasons", "signers_ready", "threshold", "version"];

fn fields(answer: &Answer) -> Vec<String> {
    let Ok(Value::Object(object)) = serde_json::from_slice(&answer.body) else { panic!("{answer:?}") };
    let mut names: Vec<String> = object.into_iter().map(|(name, _)| name).collect();
    names.sort_unstable();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn new_fields_go_only_to_callers_that_ask_for_them() {
    let fixture = must_signing_fixture("").await;
    let caller = fixture.caller("watch");
    let status =
        async |version: &str| caller.get_with(paths::STATUS, &format!("{API_VERSION_HEADER}: {version}")).await;
    let newest = INTERFACE_VERSION.number();
    let knows_rule = async || Ok(fixture.client("watch").consent_rule().await?.is_some_and(|rule| rule.holds));
    warifu_testkit::until("the coordinator knows the consent rule", knows_rule).await.unwrap();
    let unasked = caller.get(paths::STATUS).await;
    assert_eq!(fields(&unasked), FIRST_STATUS);
    assert!(!unasked.head.contains(API_VERSION_HEADER), "{}", unasked.head);
    let first = status("1").await;
    assert_eq!(fields(&first), FIRST_STATUS);
    assert!(first.head.contains(&format!("{API_VERSION_HEADER}: 1")), "{}", first.head);
    for (asked, given) in [("2", 2), ("3", 3), ("4", 4), ("5", 5), ("4000000000", newest)] {
        let answer = status(asked).await;
        assert!(fields(&answer).contains(&"login_reasons".to_owned()), "{answer:?}");
        assert!(answer.head.contains(&format!("{API_VERSION_HEADER}: {given}")), "{}", answer.head);
        let body = String::from_utf8_lossy(&answer.body);
        for field in ["suites", "warnings", "clock_wrong", "lag_millis"] {
            assert_eq!(body.contains(field), given >= 3, "{field} in version {given}");
        }
    }
    for asked in ["", "0", "two", "2.0"] {
        let problem = status(asked).await.must_problem();
        assert_eq!((problem.code(), problem.status), ("api-version", 400), "{asked:?}");
        assert!(problem.detail.contains(API_VERSION_HEADER), "{}", problem.detail);
    }
}
