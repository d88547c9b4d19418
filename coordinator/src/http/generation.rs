//! Handlers for RSA keys that the nodes generate together.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use warifu_api::{GenerationAnswer, InterfaceVersion, OriginsAnswer, OriginsBody, Problem};
use warifu_protocol::Sha256;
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
    Ok(matching(proofs, found.iter().map(|rows| rows.first()?.key)))
}

/// Returns the proofs that are of the keys in the same places.
fn matching(proofs: Vec<OriginProof>, keys: impl IntoIterator<Item = Option<Sha256>>) -> Vec<OriginProof> {
    let in_use = proofs.into_iter().zip(keys).filter_map(|(proof, key)| {
        let proved = KeyOrder::decode(proof.key.as_slice()).ok()?.key().id().0;
        (key? == Sha256::new(proved)).then_some(proof)
    });
    in_use.collect()
}

#[cfg(test)]
mod tests {
    use warifu_protocol::renewal::KeyHandle;
    use warifu_testkit::World;

    use super::*;

    #[test]
    fn a_released_client_gets_only_the_proof_of_the_key_that_it_sees() {
        let (mut world, [holder, _]) = World::ready();
        world.upgrade();
        let proof = world.switch_as_if(holder.credential, KeyHandle::new([0x4b; 16]), 1);
        let own = world.credential(holder.credential).key.map(|key| Sha256::new(key.group_key));
        let served = [own, Some(Sha256::new([1; 32])), None].map(|key| matching(vec![proof.clone()], [key]).len());
        assert_eq!(served, [1, 0, 0]);
    }
}
