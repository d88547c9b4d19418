//! Handlers that send stops and report their progress.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use warifu_api::{OrderAnswer, Problem, ProblemCode, StopAnswerBody};
use warifu_protocol::wire::Applied;
use warifu_protocol::{Fault, Refusal, StopCommand, StopId, StopObject};

use super::app::App;
use super::caller::{Anyone, Caller};
use super::problem_response::Reply;
use crate::config::ClientRole;

/// Returns the progress of a stop. The coordinator asks the nodes again and sends the stop to those that have not
/// received it.
#[utoipa::path(get, path = "/v1/stops/{stop}", tag = "registry", params(("stop" = StopId, Path)),
    responses((status = 200, body = StopAnswerBody)))]
pub(super) async fn stop(
    State(app): State<Arc<App>>,
    caller: Caller<Anyone>,
    Path(stop): Path<StopId>,
) -> Reply<StopAnswerBody> {
    let unknown = || {
        Problem::of(
            404,
            ProblemCode::StopUnknown,
            Fault::Request,
            "no node knows this stop; use the identifier from the response to the order or to the closing of the \
             session",
        )
    };
    let report = app.stops.look(stop).await.ok_or_else(unknown)?;
    if caller.client.role == ClientRole::Platform {
        // A platform sees its own sessions only.
        let StopObject::Session(session) = report.object else { return Err(unknown().into()) };
        app.views.statement(session, |facility| caller.client.has_facility(facility)).await.map_err(|_| unknown())?;
    }
    Ok(Json(StopAnswerBody { stop: report }))
}

/// Sends a stop to all nodes and to the log, and returns the result.
pub(super) async fn carry_out(app: &App, stop: StopCommand) -> Result<OrderAnswer, Problem> {
    let outcome = app.stops.stop(stop).await.ok_or_else(|| Problem::from(&Refusal::NotStopping))?;
    let answer = |index, applied| Ok(OrderAnswer { index, applied, stop: Some(outcome.report.clone()) });
    match outcome.log {
        Some(Ok(proposed)) => match proposed.outcome {
            Ok(applied) => answer(Some(proposed.index), applied),
            // Nodes also propose the stops that they hold, and one of them may have been quicker.
            Err(Refusal::OrderReplayed | Refusal::SessionClosed)
                if outcome.refused.is_none() && (proposed.after_unknown || !outcome.report.receipts.is_empty()) =>
            {
                answer(None, Applied::Done)
            }
            Err(refusal) => Err(Problem::from(&refusal)),
        },
        Some(Err(_)) | None if !outcome.report.receipts.is_empty() => answer(None, Applied::Done),
        Some(Err(error)) => {
            Err(Problem::of(503, ProblemCode::OutcomeUnknown, Fault::Cluster, error.to_string()).retry_after(1))
        }
        None => match outcome.refused {
            Some(refusal) => Err(Problem::from(&refusal)),
            None => {
                let detail = "the nodes and the log have not responded yet, and the coordinator keeps sending the stop; check \
                     its progress, or send the same request again";
                Err(Problem::of(503, ProblemCode::OutcomeUnknown, Fault::Cluster, detail).retry_after(1))
            }
        },
    }
}
