//! Handlers for what a client verifies itself: signed facts, and the sites' consents to replacements.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use warifu_api::{FactsAnswer, Problem, ProblemCode, RosterConsentsAnswer};
use warifu_protocol::Fault;
use warifu_protocol::facts::{FactQuery, QUESTIONS_MAX};
use warifu_protocol::limits::ROSTER_CONSENTS_PER_REPLY_MAX;
use warifu_protocol::wire::{Read, View};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Caller, Reader};
use super::problem_response::{ProblemResponse, malformed};
use super::reads::RosterQuery;
use crate::signing::read_problem;

/// Relays questions to every node, and returns their signed answers. An answer is a fact once t nodes of the client's own
/// roster have signed it for the client's nonce. It needs log version 4.
#[utoipa::path(post, path = "/v1/facts", tag = "registry", request_body = FactQuery,
    responses((status = 200, body = FactsAnswer), (status = "default", body = Problem, content_type = "application/problem+json")))]
pub(super) async fn facts(
    State(app): State<Arc<App>>,
    caller: Caller<Reader>,
    body: UnreadBody,
) -> Result<Json<FactsAnswer>, ProblemResponse> {
    // The permits limit the answers that one client has in memory.
    let Received { value: query, permits: _permits } = body.json::<FactQuery>(&app, &caller.client).await?;
    if !query.is_within_limits() {
        return Err(
            malformed(format!("a query may have at most {QUESTIONS_MAX} questions, each with a short key")).into()
        );
    }
    let too_old = || {
        let detail = "the nodes sign facts only once all of them run version 0.4.0; upgrade the remaining nodes";
        Problem::of(409, ProblemCode::FactsUnsupported, Fault::Cluster, detail)
    };
    Ok(Json(app.nodes.gather_facts(&query).await.ok_or_else(too_old)?))
}

/// Returns the sites' consents to the replacements of stores after a revision. It needs nodes of version 4.
#[utoipa::path(get, path = "/v1/roster/consents", tag = "registry", params(("after" = Option<u64>, Query, description = "A revision: the number of orders since the genesis")),
    responses((status = 200, body = RosterConsentsAnswer), (status = "default", body = Problem, content_type = "application/problem+json")))]
pub(super) async fn roster_consents(
    State(app): State<Arc<App>>,
    _: Caller<Reader>,
    query: Result<Query<RosterQuery>, QueryRejection>,
) -> Result<Json<RosterConsentsAnswer>, ProblemResponse> {
    let Query(RosterQuery { after }) = query.map_err(|rejection| malformed(rejection.body_text()))?;
    let read = Read::RosterConsents { after };
    let page = match app.nodes.read(&read).await.map_err(|error| read_problem(&error))? {
        Some(View::RosterConsents(page)) => page,
        Some(_) | None => Vec::new(),
    };
    let next = page.last().filter(|_| page.len() == ROSTER_CONSENTS_PER_REPLY_MAX).map(|(revision, _)| *revision);
    Ok(Json(RosterConsentsAnswer { consents: page.into_iter().flat_map(|(_, consents)| consents).collect(), next }))
}
