//! Handlers for RSA keys that the nodes generate together.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use warifu_api::{GenerationAnswer, OriginsAnswer, OriginsBody, Problem};
use warifu_protocol::generation::PROOFS_ASKED_MAX;
use warifu_protocol::wire::{Read, View};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Anyone, Caller, Reader};
use super::problem_response::{ProblemResponse, malformed};
use crate::signing::read_problem;

/// Returns the queue of RSA keys that the nodes generate, as the leader reports it.
#[utoipa::path(get, path = "/v1/generation", tag = "status",
    responses((status = 200, body = GenerationAnswer), (status = "default", body = Problem, content_type = "application/problem+json")))]
pub(super) async fn generation(State(app): State<Arc<App>>, _: Caller<Anyone>) -> Json<GenerationAnswer> {
    Json(GenerationAnswer { status: app.nodes.generation().await })
}

/// Returns the proofs that the nodes generated the RSA keys with these handles.
#[utoipa::path(post, path = "/v1/origins", tag = "registry", request_body = OriginsBody,
    responses((status = 200, body = OriginsAnswer), (status = "default", body = Problem, content_type = "application/problem+json")))]
pub(super) async fn origin_proofs(
    State(app): State<Arc<App>>,
    caller: Caller<Reader>,
    body: UnreadBody,
) -> Result<Json<OriginsAnswer>, ProblemResponse> {
    // The permits limit the answers that one client has in memory.
    let Received { value: OriginsBody { credentials }, permits: _permits } = body.json(&app, &caller.client).await?;
    if credentials.len() > PROOFS_ASKED_MAX {
        return Err(malformed(format!("one request takes at most {PROOFS_ASKED_MAX} credentials")).into());
    }
    let view = app.nodes.read(&Read::OriginProofs(credentials)).await.map_err(|error| read_problem(&error))?;
    let proofs = if let Some(View::OriginProofs(proofs)) = view { proofs } else { Vec::new() };
    Ok(Json(OriginsAnswer { proofs }))
}
