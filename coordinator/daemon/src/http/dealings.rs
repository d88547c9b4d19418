//! Handlers that deliver the shares of dealt keys to the nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use warifu_api::{DealKeyAnswer, DealKeyBody, DealingAnswer};
use warifu_protocol::OrderId;
use warifu_protocol::limits::KEY_PACKET_BYTES_MAX;

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Authority, Caller};
use super::problem_response::{Reply, malformed};

/// Returns the progress of a dealing: the nodes' public keys for its packets, and the state of each key.
#[utoipa::path(get, path = "/v1/dealings/{order}", tag = "ca", params(("order" = OrderId, Path)),
    responses((status = 200, body = DealingAnswer)))]
pub(super) async fn dealing(
    State(app): State<Arc<App>>,
    _: Caller<Authority>,
    Path(order): Path<OrderId>,
) -> Reply<DealingAnswer> {
    Ok(Json(DealingAnswer { dealing: app.nodes.dealing(order).await? }))
}

/// Deals one key, which is in use when the request succeeds. The nodes verify everything, and the coordinator stores
/// nothing.
#[utoipa::path(post, path = "/v1/dealings/{order}", tag = "ca", params(("order" = OrderId, Path)), request_body = DealKeyBody,
    responses((status = 200, body = DealKeyAnswer)))]
pub(super) async fn deal_key(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    Path(order): Path<OrderId>,
    body: UnreadBody,
) -> Reply<DealKeyAnswer> {
    let Received { value: body, .. } = body.json::<DealKeyBody>(&app, &caller.client).await?;
    let credential = body.credential;
    let mut recipients = BTreeSet::new();
    if body.packets.is_empty() || !body.packets.iter().all(|packet| recipients.insert(packet.node)) {
        return Err(malformed("the request must have at least one packet, and at most one for each node").into());
    }
    if body.packets.iter().any(|packet| packet.order != order || packet.credential != credential) {
        return Err(malformed("a packet belongs to a different order or credential than the request").into());
    }
    if body.packets.iter().any(|packet| packet.sealed.len() > KEY_PACKET_BYTES_MAX) {
        return Err(malformed("a packet exceeds the size limit").into());
    }
    app.nodes.deal_key(order, body).await?;
    Ok(Json(DealKeyAnswer { credential }))
}
