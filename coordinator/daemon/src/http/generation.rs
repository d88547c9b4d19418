//! Handlers for RSA keys that the nodes generate together.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use warifu_api::{GenerationAnswer, OriginsAnswer, OriginsBody};
use warifu_protocol::generation::PROOFS_ASKED_MAX;
use warifu_protocol::wire::Read;

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Anyone, Caller, Reader};
use super::problem_response::{Reply, malformed};

/// Returns the queue of RSA keys that the nodes generate, as the leader reports it.
#[utoipa::path(get, path = "/v1/generation", tag = "status", responses((status = 200, body = GenerationAnswer)))]
pub(super) async fn generation(State(app): State<Arc<App>>, _: Caller<Anyone>) -> Json<GenerationAnswer> {
    Json(app.nodes.generation().await)
}

/// Returns the proofs that the nodes generated the RSA keys with these handles.
#[utoipa::path(post, path = "/v1/origins", tag = "registry", request_body = OriginsBody,
    responses((status = 200, body = OriginsAnswer)))]
pub(super) async fn origin_proofs(
    State(app): State<Arc<App>>,
    caller: Caller<Reader>,
    body: UnreadBody,
) -> Reply<OriginsAnswer> {
    // The permits limit the answers that one client has in memory.
    let Received { value: OriginsBody { credentials }, permits: _permits } = body.json(&app, &caller.client).await?;
    if credentials.len() > PROOFS_ASKED_MAX {
        return Err(malformed(format!("one request takes at most {PROOFS_ASKED_MAX} credentials")).into());
    }
    let proofs = app.nodes.read(Read::OriginProofs(credentials)).await?.unwrap_or_default();
    Ok(Json(OriginsAnswer { proofs }))
}
