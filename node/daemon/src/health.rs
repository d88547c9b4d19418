//! `/healthz`, `/readyz`, `/metrics` and `/logz`, which a daemon serves in plain HTTP on an address of their own.

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get};

use crate::log::recent::RECENT;

/// Connections to the pages at once: many times those of all scrapers and probes.
pub const CONNECTIONS_MAX: u32 = 256;

/// Returns the pages. `/healthz` shows only that the process responds. `/logz` has the recent events of the log, without
/// anything that could name a person.
pub fn pages<S: Clone + Send + Sync + 'static>(ready: MethodRouter<S>, metrics: MethodRouter<S>) -> Router<S> {
    Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route("/readyz", ready)
        .route("/metrics", metrics)
        .route("/logz", get(async || axum::Json(RECENT.events())))
}

/// Returns the response of `/readyz`: the word `ready` or the reasons against it, and then the remarks.
#[must_use]
pub fn readiness(reasons: &[String], remarks: &[String]) -> Response {
    let (status, first) =
        if reasons.is_empty() { (StatusCode::OK, "ready\n") } else { (StatusCode::SERVICE_UNAVAILABLE, "") };
    (status, reasons.iter().chain(remarks).fold(first.to_owned(), |text, line| text + line + "\n")).into_response()
}

/// Returns the response of `/metrics`, from Prometheus' text format.
#[must_use]
pub fn metrics(text: String) -> Response {
    ([(CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
}
