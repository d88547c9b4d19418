//! Searches and lists of the registry. A query is a request body, which keeps names out of URLs and access logs.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, LOOKUP_KEYS_MAX, PAGE_ROWS_MAX, SEARCH_BYTES_MAX};
use warifu_protocol::key_directory::KEY_ROWS_MAX;
use warifu_protocol::wire::Read;

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Caller, Reader};
use super::problem_response::{Reply, malformed};

/// Searches for holders, or lists sessions, facilities, terminals or pending bindings.
#[utoipa::path(post, path = "/v1/directory", tag = "registry", request_body = DirectoryQuery,
    responses((status = 200, body = DirectoryAnswer)))]
pub(super) async fn directory(
    State(app): State<Arc<App>>,
    caller: Caller<Reader>,
    body: UnreadBody,
) -> Reply<DirectoryAnswer> {
    let Received { value: query, .. } = body.json::<DirectoryQuery>(&app, &caller.client).await?;
    let answer = if query.is_within_limits() { app.nodes.read(Read::Directory(query)).await? } else { None };
    match answer {
        Some(answer) => Ok(Json(answer)),
        None => Err(malformed(format!(
            "a search may have at most {SEARCH_BYTES_MAX} bytes of text and a `limit` of 1 to {PAGE_ROWS_MAX} \
             ({KEY_ROWS_MAX} by keys), and a lookup at most {LOOKUP_KEYS_MAX} keys"
        ))
        .into()),
    }
}
