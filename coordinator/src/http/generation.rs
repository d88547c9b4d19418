//! Handlers for RSA keys that the nodes generate together.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use warifu_api::{GenerationAnswer, InterfaceVersion, OriginsAnswer, OriginsBody, Problem};
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, Lookup};
use warifu_protocol::generation::{OriginProof, PROOFS_ASKED_MAX};
use warifu_protocol::wire::{Read, View};
use warifu_threshold::rsa::KeyOrder;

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

/// Returns the proofs that the nodes generated the RSA keys with these handles. It needs nodes of version 4. Proofs of next
/// and former keys are included since interface version 5.
#[utoipa::path(post, path = "/v1/origins", tag = "registry", request_body = OriginsBody,
    responses((status = 200, body = OriginsAnswer), (status = "default", body = Problem, content_type = "application/problem+json")))]
pub(super) async fn origin_proofs(
    State(app): State<Arc<App>>,
    caller: Caller<Reader>,
    Extension(version): Extension<InterfaceVersion>,
    body: UnreadBody,
) -> Result<Json<OriginsAnswer>, ProblemResponse> {
    // The permits limit the answers that one client has in memory.
    let Received { value: OriginsBody { credentials }, permits: _permits } = body.json(&app, &caller.client).await?;
    if credentials.len() > PROOFS_ASKED_MAX {
        return Err(malformed(format!("one request takes at most {PROOFS_ASKED_MAX} credentials")).into());
    }
    let view = app.nodes.read(&Read::OriginProofs(credentials)).await.map_err(|error| read_problem(&error))?;
    let mut proofs = if let Some(View::OriginProofs(proofs)) = view { proofs } else { Vec::new() };
    if version < InterfaceVersion::V5 && !proofs.is_empty() {
        proofs = of_first_keys_in_use(&app, proofs).await?;
    }
    Ok(Json(OriginsAnswer { proofs }))
}

/// A released client cannot read a next key's proof, and would report a former key's as a forgery.
async fn of_first_keys_in_use(app: &App, proofs: Vec<OriginProof>) -> Result<Vec<OriginProof>, Problem> {
    let query = DirectoryQuery::LookUp(proofs.iter().map(|proof| Lookup::Credential(proof.credential)).collect());
    let view = app.nodes.read(&Read::Directory(query)).await.map_err(|error| read_problem(&error))?;
    let Some(View::Directory(DirectoryAnswer::Found(found))) = view else { return Ok(Vec::new()) };
    let in_use = proofs.into_iter().zip(found).filter_map(|(proof, rows)| {
        let proved = KeyOrder::decode(proof.key.as_slice()).ok()?.key().id().0;
        (*rows.first()?.key?.as_bytes() == proved).then_some(proof)
    });
    Ok(in_use.collect())
}
