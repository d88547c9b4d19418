//! Negotiation of the interface version. `warifu_api::version` describes how responses depend on it.

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use warifu_api::{API_VERSION_HEADER, INTERFACE_VERSION, InterfaceVersion, Problem, ProblemCode};
use warifu_protocol::Fault;

use super::problem_response::ProblemResponse;

/// Adds the client's [`InterfaceVersion`] to the request's extensions, and names it in the response if the client asked for a
/// version.
pub(super) async fn agree(mut request: Request, next: Next) -> Response {
    let Some(asked) = request.headers().get(API_VERSION_HEADER) else {
        request.extensions_mut().insert(InterfaceVersion::V1);
        return next.run(request).await;
    };
    let Some(version) = InterfaceVersion::asked_for(asked) else {
        let newest = INTERFACE_VERSION.number();
        let detail =
            format!("the header `{API_VERSION_HEADER}` must be a number from 1 to {newest}; omit it to use version 1");
        return ProblemResponse(Problem::of(400, ProblemCode::ApiVersion, Fault::Request, detail)).into_response();
    };
    request.extensions_mut().insert(version);
    let mut response = next.run(request).await;
    response.headers_mut().insert(API_VERSION_HEADER, version.number().into());
    response
}
