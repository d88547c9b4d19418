//! Handler that delivers import packets from an officer to the nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use warifu_api::{PacketsAnswer, PacketsBody};
use warifu_protocol::OrderId;
use warifu_protocol::limits::IMPORT_PACKET_BYTES_MAX;

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Authority, Caller};
use super::problem_response::{Reply, malformed};

/// Delivers the packets of an applied import to the nodes. The nodes verify them, and the coordinator stores nothing.
#[utoipa::path(post, path = "/v1/imports/{order}", tag = "ca", params(("order" = OrderId, Path)), request_body = PacketsBody,
    responses((status = 200, body = PacketsAnswer)))]
pub(super) async fn bring_packets(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    Path(order): Path<OrderId>,
    body: UnreadBody,
) -> Reply<PacketsAnswer> {
    let Received { value: PacketsBody { packets }, .. } = body.json(&app, &caller.client).await?;
    let mut recipients = BTreeSet::new();
    if packets.is_empty() || !packets.iter().all(|packet| recipients.insert(packet.node)) {
        return Err(malformed("the request must have at least one packet, and at most one for each node").into());
    }
    if packets.iter().any(|packet| packet.order != order) {
        return Err(malformed("a packet belongs to a different order than the one in the path").into());
    }
    if packets.iter().any(|packet| packet.sealed.len() > IMPORT_PACKET_BYTES_MAX) {
        return Err(malformed("a packet exceeds the size limit").into());
    }
    Ok(Json(PacketsAnswer { deliveries: app.nodes.bring_packets(packets).await }))
}
