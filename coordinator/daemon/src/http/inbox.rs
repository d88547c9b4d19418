//! Handlers for the inbox. Its orders may contain cards' certificates, so only the CA's clients may read it.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use warifu_api::{InboxChanged, Problem, ProblemCode};
use warifu_protocol::inbox_outline::{InboxOutline, OUTLINE_CREDENTIALS_MAX, OutlineQuery};
use warifu_protocol::limits::INBOX_COMMAND_ORDERS_MAX;
use warifu_protocol::wire::Read;
use warifu_protocol::{Command, Fault, InboxCommand, InboxPage, InboxQuery, InboxSelection, Refusal};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Authority, Caller};
use super::problem_response::{Reply, malformed};

/// Relays a change to the inbox. The nodes verify it, and it is safe to repeat.
#[utoipa::path(post, path = "/v1/inbox", tag = "ca", request_body = InboxCommand,
    responses((status = 200, body = InboxChanged)))]
pub(super) async fn change_inbox(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    body: UnreadBody,
) -> Reply<InboxChanged> {
    let Received { value: command, .. } = body.json::<InboxCommand>(&app, &caller.client).await?;
    app.ocsp.before_inbox_change(&command).await;
    let proposed = app.nodes.log(Command::Inbox(command)).await?;
    app.ocsp.inbox_changed.notify_one();
    match proposed.outcome {
        Ok(_) => Ok(Json(InboxChanged { index: Some(proposed.index) })),
        Err(Refusal::OrderReplayed) => Ok(Json(InboxChanged { index: None })),
        Err(refusal) => Err(Problem::from(&refusal).into()),
    }
}

/// Returns a page of the inbox, as f + 1 nodes report it.
#[utoipa::path(post, path = "/v1/inbox/lookup", tag = "ca", request_body = InboxQuery,
    responses((status = 200, body = InboxPage)))]
pub(super) async fn read_inbox(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    body: UnreadBody,
) -> Reply<InboxPage> {
    let Received { value: query, .. } = body.json::<InboxQuery>(&app, &caller.client).await?;
    if matches!(&query.select, InboxSelection::Orders(orders) if orders.len() > INBOX_COMMAND_ORDERS_MAX) {
        return Err(malformed(format!("one lookup takes at most {INBOX_COMMAND_ORDERS_MAX} orders")).into());
    }
    Ok(Json(app.nodes.read(Read::Inbox(query)).await?.ok_or_else(unavailable)?))
}

/// Returns the digests of the orders that one page of the work list needs, as f + 1 nodes choose them.
#[utoipa::path(post, path = "/v1/inbox/outline", tag = "ca", request_body = OutlineQuery,
    responses((status = 200, body = InboxOutline)))]
pub(super) async fn outline_inbox(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    body: UnreadBody,
) -> Reply<InboxOutline> {
    let Received { value: query, .. } = body.json::<OutlineQuery>(&app, &caller.client).await?;
    if !query.is_within_limits() {
        return Err(malformed(format!("a query may name at most {OUTLINE_CREDENTIALS_MAX} credentials")).into());
    }
    Ok(Json(app.nodes.read(Read::InboxOutline(query)).await?.ok_or_else(unavailable)?))
}

fn unavailable() -> Problem {
    let detail = "the nodes did not return the inbox; try again, and check the status of the cluster if this lasts";
    Problem::of(503, ProblemCode::InboxUnavailable, Fault::Cluster, detail)
}
