//! Middleware for every request: the roster's revision, an id, a log line, metrics, and a response even if a handler panics.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use axum::body::to_bytes;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::header::CONTENT_LENGTH;
use http::{HeaderName, HeaderValue};
use rand::RngCore;
use tokio::time::Instant;
use tracing::Instrument;
use warifu_api::revision::{ROSTER_REVISION_HEADER, check_recovery, roster_revision};
use warifu_api::{Problem, ProblemCode};
use warifu_protocol::Fault;
use warifu_protocol::request_id::{RequestId, SLOW_REQUEST};

use super::app::App;
use super::problem_response::{ProblemResponse, document};

/// The detail of an internal error.
const INTERNAL: &str = "an internal error occurred in the coordinator; give its operator the `instance` of this response, which \
     identifies the cause in the log";
/// Longest text of the framework that is passed on.
const SAID_BYTES_MAX: usize = 4 * 1024;
const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

pub(crate) async fn trace(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let started = Instant::now();
    let id = new_id();
    // The template and not the path, which names sessions and credentials.
    let route = request
        .extensions()
        .get::<MatchedPath>()
        .map_or_else(|| "unmatched".to_owned(), |path| path.as_str().to_owned());
    let method = request.method().clone();
    let span = tracing::info_span!("request", id, %method, route, client = tracing::field::Empty);
    let revision = app.nodes.cluster().revision();
    let response = match check_recovery(revision, roster_revision(request.headers()).unwrap_or(0)) {
        Ok(()) => next.run(request).instrument(span.clone()).await,
        Err(problem) => ProblemResponse(problem).into_response(),
    };
    let mut response = with_id(as_problem(response).await, &id);
    response.headers_mut().insert(ROSTER_REVISION_HEADER, revision.into());
    let (status, seconds) = (response.status().as_u16(), started.elapsed().as_secs_f64());
    app.nodes.metrics.observe_request(&route, status, seconds);
    span.in_scope(|| match response.extensions().get::<Problem>() {
        Some(problem) if status >= 500 => {
            tracing::warn!(status, seconds, problem = problem.code(), detail = problem.detail, "failed")
        }
        Some(problem) => tracing::info!(status, seconds, problem = problem.code(), "refused"),
        None => tracing::debug!(status, seconds, "answered"),
    });
    response
}

/// Logs one document or login. The default level has those that fail or are slow.
pub(super) fn log_outcome(request_id: RequestId, problem: Option<&Problem>, took: Duration) {
    let (code, seconds) = (problem.map_or("done", Problem::code), took.as_secs_f64());
    if problem.is_some() || took >= SLOW_REQUEST {
        tracing::info!(%request_id, code, seconds, "a document or login failed or was slow");
    } else {
        tracing::debug!(%request_id, code, seconds, "served a document or login");
    }
}

pub(crate) fn panic_answer(_: Box<dyn Any + Send + 'static>) -> Response {
    tracing::error!("a handler panicked");
    ProblemResponse(Problem::of(500, ProblemCode::Internal, Fault::Coordinator, INTERNAL)).into_response()
}

/// Converts the framework's own rejections, such as a path that is not valid text, to problem documents.
async fn as_problem(response: Response) -> Response {
    let status = response.status();
    if !(status.is_client_error() || status.is_server_error()) || response.extensions().get::<Problem>().is_some() {
        return response;
    }
    let said = to_bytes(response.into_body(), SAID_BYTES_MAX).await.unwrap_or_default();
    let detail = match String::from_utf8_lossy(&said).trim() {
        "" => status.canonical_reason().unwrap_or("refused").to_owned(),
        said => said.to_owned(),
    };
    let (code, fault) = if status.is_client_error() {
        (ProblemCode::Malformed, Fault::Request)
    } else {
        (ProblemCode::Internal, Fault::Coordinator)
    };
    ProblemResponse(Problem::of(status.as_u16(), code, fault, detail)).into_response()
}

fn with_id(response: Response, id: &str) -> Response {
    let mut response = match response.extensions().get::<Problem>().cloned() {
        Some(problem) => {
            let (mut parts, _) = response.into_parts();
            // The body grows; the other headers stay.
            parts.headers.remove(CONTENT_LENGTH);
            Response::from_parts(parts, document(&Problem { instance: Some(id.to_owned()), ..problem }))
        }
        None => response,
    };
    if let Ok(value) = HeaderValue::from_str(id) {
        response.headers_mut().insert(REQUEST_ID, value);
    }
    response
}

fn new_id() -> String {
    let mut bytes = [0; 8];
    rand::thread_rng().fill_bytes(&mut bytes);
    hex::encode(bytes)
}
