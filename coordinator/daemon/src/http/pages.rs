//! Metrics and health endpoints, served on a separate address.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use http::StatusCode;
use serde::Deserialize;
use warifu_api::SuiteReport;
use warifu_daemon::health;

use super::app::App;
use crate::readiness::Readiness;

/// `/metrics`, `/healthz` and `/readyz`.
pub(crate) fn pages(app: Arc<App>) -> Router {
    health::pages(get(ready), get(metrics)).with_state(app)
}

async fn metrics(State(app): State<Arc<App>>) -> Response {
    health::metrics(app.metrics_page())
}

#[derive(Deserialize)]
struct ReadyQuery {
    /// Decide for this suite alone.
    suite: Option<String>,
    /// Show every suite and the warnings, whatever the value.
    verbose: Option<String>,
}

/// Reports ready if documents can be signed through this coordinator, and lists other problems below that. For a
/// healthy cluster the body is the single word `ready`, unless `verbose` is set.
async fn ready(State(app): State<Arc<App>>, Query(query): Query<ReadyQuery>) -> Response {
    let Readiness { no_signature, no_login, refused_to_some, warnings, suites, .. } = app.readiness();
    let no_signature = match &query.suite {
        None => no_signature,
        Some(name) => match suites.iter().find(|suite| suite.suite == *name) {
            Some(suite) => suite.reasons.clone(),
            None => return (StatusCode::BAD_REQUEST, "`suite` must be `rsa` or `ed25519`\n").into_response(),
        },
    };
    let mut lines = Vec::from_iter(
        no_login.iter().filter(|reason| !no_signature.contains(reason)).map(|reason| format!("no logins: {reason}")),
    );
    if !no_signature.is_empty() && no_login.is_empty() {
        lines.push("logins are possible".to_owned());
    }
    lines.extend(refused_to_some.iter().map(|text| format!("refused to some: {text}")));
    let is_at_risk = |suite: &SuiteReport| suite.reserve == 0 && suite.keys.is_some_and(|keys| keys > 0);
    if query.verbose.is_some() || no_signature.len() > 1 || !lines.is_empty() || suites.iter().any(is_at_risk) {
        lines.extend(suites.iter().map(ToString::to_string));
        lines.extend(warnings.iter().map(|text| format!("warning: {text}")));
    }
    health::readiness(&no_signature, &lines)
}
