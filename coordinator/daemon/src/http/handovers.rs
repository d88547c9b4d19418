//! The handler that makes and ends handovers.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use warifu_api::OrderAnswer;
use warifu_protocol::handover::SignedHandover;
use warifu_protocol::wire::Applied;
use warifu_protocol::{Command, Refusal};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Caller, Platform};
use super::problem_response::Reply;
use super::sessions::check_facility;

/// Makes or ends a card's handover at one of the client's facilities. The request can be repeated. The client shows the
/// code only after the nodes have signed the fact `handovers`.
#[utoipa::path(post, path = "/v1/handovers", tag = "platform", request_body = SignedHandover,
    responses((status = 200, body = OrderAnswer)))]
pub(super) async fn send_handover(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Reply<OrderAnswer> {
    let Received { value: mut signed, permits: _permits } = body.json::<SignedHandover>(&app, &caller.client).await?;
    check_facility(&caller.client, &signed.statement.facility)?;
    if signed.intermediates.is_empty() {
        signed.intermediates = app.views.intermediates(&signed.card_certificate).await?;
    }
    let lack = app.ocsp.before_handover(&signed).await?;
    let proposed = app.nodes.log(Command::Handover(signed)).await?;
    let index = match proposed.outcome {
        Ok(_) => Some(proposed.index),
        Err(Refusal::StatementUsed) => None,
        Err(refusal) => return Err(lack.explain(&refusal).into()),
    };
    Ok(Json(OrderAnswer { index, applied: Applied::Done, stop: None }))
}
