//! Handlers for the CA's orders and CRLs.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use tokio::time::{Instant, sleep};
use warifu_api::{OrderAnswer, Problem, ProblemCode, schema};
use warifu_protocol::limits::{CRL_BYTES_MAX, CRL_CHUNK_BYTES};
use warifu_protocol::wire::{Applied, CredentialView, Read};
use warifu_protocol::{
    CeremonyId, Command, Fault, Order, OrderCommand, OrderDocument, OrderId, Refusal, Sha256, StopCommand,
};

use super::app::App;
use super::body::UnreadBody;
use super::caller::{Authority, Caller};
use super::problem_response::{Reply, malformed};
use super::stops;
use crate::limits::{APPLIED_DEADLINE, APPLIED_PAUSE};

/// Relays an order. The nodes verify it.
#[utoipa::path(post, path = "/v1/orders", tag = "ca", request_body = Order,
    responses((status = 200, body = OrderAnswer)))]
pub(super) async fn relay_order(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    body: UnreadBody,
) -> Reply<OrderAnswer> {
    // An order file may be posted as it is. The nodes need only the order, which commits to its holder.
    let (order, _) = body.json::<OrderDocument>(&app, &caller.client).await?.value.into_parts();
    if order.body.cluster != app.nodes.facts.cluster {
        return Err(Problem::from(&Refusal::WrongCluster { found: order.body.cluster }).into());
    }
    if order.body.command.is_stopping() {
        return Ok(Json(stops::carry_out(&app, StopCommand::Order(order)).await?));
    }
    let lack = app.ocsp.before_order(&order).await?;
    let proposed = app.nodes.log(Command::Order(order.clone())).await?;
    match proposed.outcome {
        Ok(applied) => {
            confirm_applied(&app, order.body.digest()).await?;
            Ok(Json(OrderAnswer { index: Some(proposed.index), applied, stop: None }))
        }
        Err(Refusal::OrderReplayed) if proposed.after_unknown => {
            confirm_applied(&app, order.body.digest()).await?;
            Ok(Json(OrderAnswer { index: None, applied: applied_before(&app, &order).await?, stop: None }))
        }
        Err(refusal) => Err(lack.explain(&refusal).into()),
    }
}

/// Uploads the CRL of an applied order to the log, piece by piece. If an upload was interrupted, sending it again
/// resumes it.
#[utoipa::path(post, path = "/v1/crls/{order}", tag = "ca", params(("order" = OrderId, Path)),
    request_body(content = schema::Binary, content_type = "application/octet-stream"),
    responses((status = 200, body = OrderAnswer)))]
pub(super) async fn upload_crl(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    Path(order): Path<OrderId>,
    body: UnreadBody,
) -> Reply<OrderAnswer> {
    let received = body.bytes(&app, &caller.client, "application/octet-stream").await?;
    let der = &received.value;
    if der.is_empty() || der.len() as u64 > CRL_BYTES_MAX {
        let detail = format!("a CRL must have 1 to {CRL_BYTES_MAX} bytes, not {}", der.len());
        return Err(malformed(detail).into());
    }
    let mut answer = None;
    let mut expected = 0;
    for (index, piece) in (0_u32..).zip(der.chunks(CRL_CHUNK_BYTES)) {
        if index < expected {
            continue;
        }
        let proposed = app.nodes.log(Command::CrlChunk { order, index, bytes: piece.into() }).await?;
        answer = Some(match proposed.outcome {
            // Of a set that has one piece.
            Ok(Applied::CrlsTaken(_)) => {
                OrderAnswer { index: Some(proposed.index), applied: Applied::CrlActive, stop: None }
            }
            Ok(applied) => OrderAnswer { index: Some(proposed.index), applied, stop: None },
            // The piece was sent before, by an attempt whose response was lost or by an interrupted upload.
            Err(Refusal::CrlChunkUnexpected { next: Some(next), .. }) if next > index => {
                expected = next;
                OrderAnswer { index: None, applied: Applied::CrlExpected { order, next }, stop: None }
            }
            // An earlier attempt applied the last piece, but its response was lost.
            Err(Refusal::CrlChunkUnexpected { .. }) if proposed.after_unknown => {
                OrderAnswer { index: None, applied: Applied::CrlExpected { order, next: index + 1 }, stop: None }
            }
            Err(refusal) => return Err(Problem::from(&refusal).into()),
        });
    }
    app.nodes.crls_brought.notify_one();
    let answer = answer.ok_or_else(|| malformed("the CRL is empty"))?;
    Ok(Json(answer))
}

/// Waits until f + 1 nodes report the order as applied, since the node that returned the verdict may be Byzantine.
async fn confirm_applied(app: &App, order: Sha256) -> Result<(), Problem> {
    let end = Instant::now() + APPLIED_DEADLINE;
    loop {
        if app.nodes.read(Read::OrderApplied(order)).await == Ok(Some(order)) {
            return Ok(());
        }
        if Instant::now() >= end {
            let detail = "one node reports that the order was applied, but too few others confirm it; check the result, and \
                 send the same order again";
            return Err(Problem::of(503, ProblemCode::OutcomeUnknown, Fault::Cluster, detail).retry_after(1));
        }
        sleep(APPLIED_PAUSE).await;
    }
}

/// Reconstructs the result of an order that was applied by an attempt whose response was lost.
async fn applied_before(app: &App, order: &Order) -> Result<Applied, Problem> {
    match &order.body.command {
        OrderCommand::Enrol { enrolments } => {
            let Some(first) = enrolments.first() else { return Ok(Applied::Done) };
            match app.nodes.read::<Box<CredentialView>>(Read::Credential(first.credential)).await? {
                Some(view) => Ok(Applied::CeremonyStarted(view.ceremony)),
                None => Err(Problem::from(&Refusal::OrderReplayed)),
            }
        }
        OrderCommand::UpdateCrl { .. } | OrderCommand::UpdateCrls { .. } => {
            Ok(Applied::CrlExpected { order: order.body.id, next: 0 })
        }
        OrderCommand::Import { .. } => Ok(Applied::CeremonyStarted(CeremonyId::new(*order.body.id.as_bytes()))),
        _ => Ok(Applied::Done),
    }
}
