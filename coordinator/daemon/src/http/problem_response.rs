//! Problem documents as HTTP responses.

use axum::Json;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, StatusCode};
use warifu_api::{PROBLEM_CONTENT_TYPE, Problem, ProblemCode};
use warifu_protocol::Fault;

/// What a handler returns.
pub(super) type Reply<T> = Result<Json<T>, ProblemResponse>;

/// A problem that converts to a response. It is also stored in the response's extensions, where [`super::trace`] adds
/// the request id.
#[derive(Debug, Clone)]
pub(crate) struct ProblemResponse(pub(crate) Problem);

impl From<Problem> for ProblemResponse {
    fn from(problem: Problem) -> Self {
        Self(problem)
    }
}

impl IntoResponse for ProblemResponse {
    fn into_response(self) -> Response {
        let Self(mut problem) = self;
        // A client that should retry is always told when.
        if matches!(problem.status, 429 | 503) {
            problem.retry_after_seconds.get_or_insert(1);
        }
        let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, document(&problem)).into_response();
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(PROBLEM_CONTENT_TYPE));
        if let Some(seconds) = problem.retry_after_seconds {
            response.headers_mut().insert(RETRY_AFTER, seconds.into());
        }
        response.extensions_mut().insert(problem);
        response
    }
}

/// Serializes a problem as a response body.
pub(super) fn document(problem: &Problem) -> Body {
    serde_json::to_vec(problem).expect("problems serialize to JSON").into()
}

/// Returns the problem for a request that cannot be parsed.
pub(super) fn malformed(detail: impl Into<String>) -> Problem {
    Problem::of(400, ProblemCode::Malformed, Fault::Request, detail)
}
