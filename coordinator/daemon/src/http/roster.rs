//! Handlers for the roster chain, which each client verifies itself.
//!
//! A platform gets the coordinator's own copy. Other clients get what f + 1 nodes agree on, since they must see an order
//! as soon as it is applied.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use warifu_api::{PlanShown, PlansAnswer, RosterAnswer, RosterConsentsAnswer, RosterHead};
use warifu_protocol::FinishedPlan;
use warifu_protocol::limits::ROSTER_CONSENTS_PER_REPLY_MAX;
use warifu_protocol::wire::Read;

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Anyone, Caller, Reader};
use super::problem_response::{Reply, malformed};
use crate::config::ClientRole;

/// The revision after which to list orders.
#[derive(serde::Deserialize)]
pub(super) struct RosterQuery {
    #[serde(default)]
    after: u64,
}

/// Returns the length and hash of the roster chain that this coordinator follows. The data is about two seconds old.
#[utoipa::path(get, path = "/v1/roster/head", tag = "registry", responses((status = 200, body = RosterHead)))]
pub(super) async fn roster_head(State(app): State<Arc<App>>, _: Caller<Anyone>) -> Json<RosterHead> {
    let chain = app.roster.chain();
    Json(RosterHead { revision: chain.cluster().revision(), chain: chain.hash() })
}

/// Returns the orders that changed the cluster after a revision, as agreed by f + 1 nodes.
#[utoipa::path(get, path = "/v1/roster", tag = "registry", params(("after" = Option<u64>, Query)),
    responses((status = 200, body = RosterAnswer)))]
pub(super) async fn roster(
    State(app): State<Arc<App>>,
    caller: Caller<Anyone>,
    Query(RosterQuery { after }): Query<RosterQuery>,
) -> Reply<RosterAnswer> {
    let orders = if caller.client.role == ClientRole::Platform {
        app.roster.orders_after(after)
    } else {
        app.nodes.read(Read::RosterOrders { after }).await?.unwrap_or_default()
    };
    Ok(Json(RosterAnswer { orders }))
}

/// Returns the sites' consents to the replacements of stores after a revision.
#[utoipa::path(get, path = "/v1/roster/consents", tag = "registry", params(("after" = Option<u64>, Query, description = "A revision: the number of orders since the genesis")),
    responses((status = 200, body = RosterConsentsAnswer)))]
pub(super) async fn roster_consents(
    State(app): State<Arc<App>>,
    caller: Caller<Anyone>,
    Query(RosterQuery { after }): Query<RosterQuery>,
) -> Reply<RosterConsentsAnswer> {
    let page = if caller.client.role == ClientRole::Platform {
        app.roster.consents_after(after)
    } else {
        app.nodes.read(Read::RosterConsents { after }).await?.unwrap_or_default()
    };
    let next = page.last().filter(|_| page.len() == ROSTER_CONSENTS_PER_REPLY_MAX).map(|(revision, _)| *revision);
    Ok(Json(RosterConsentsAnswer { consents: page.into_iter().flat_map(|(_, consents)| consents).collect(), next }))
}

/// Returns the nodes' proofs of the finished recovery plans in the roster chain.
#[utoipa::path(get, path = "/v1/roster/plans", tag = "registry", responses((status = 200, body = PlansAnswer)))]
pub(super) async fn plans(State(app): State<Arc<App>>, _: Caller<Reader>) -> Json<PlansAnswer> {
    Json(PlansAnswer { proofs: app.nodes.plan_proofs().await })
}

/// Shows a finished recovery plan to every node, unless the roster chain has it. Each node verifies the plan, and stops for
/// good if the plan has retired its store. This needs no leader.
#[utoipa::path(post, path = "/v1/roster/plans", tag = "registry", request_body = FinishedPlan,
    responses((status = 200, body = PlanShown)))]
pub(super) async fn show_plan(
    State(app): State<Arc<App>>,
    caller: Caller<Reader>,
    body: UnreadBody,
) -> Reply<PlanShown> {
    let Received { value: plan, permits: _permits } = body.json::<FinishedPlan>(&app, &caller.client).await?;
    if plan.is_in(app.roster.chain().orders()) {
        return Ok(Json(PlanShown { has_plan: true, ..PlanShown::default() }));
    }
    let too_large = || malformed("the plan's consents exceed the size of a request to a node".to_owned());
    Ok(Json(app.nodes.show_plan(plan).await.ok_or_else(too_large)?))
}
