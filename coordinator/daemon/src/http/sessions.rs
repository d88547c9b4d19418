//! Handlers that open, list and close sessions.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use http::StatusCode;
use tokio::time::{Instant, sleep, timeout};
use warifu_api::{
    OpenSessionsAnswer, OpenSessionsQuery, OrderAnswer, Problem, ProblemCode, SessionAnswer, SessionOpened,
};
use warifu_pki::enquiry;
use warifu_protocol::request_id::RequestId;
use warifu_protocol::wire::{Read, SessionView};
use warifu_protocol::{
    CardClosing, Command, CredentialId, Fault, Name, Refusal, SessionClosing, SessionId, SessionOpening, SignedEnquiry,
    StopCommand,
};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Anyone, Caller, Platform};
use super::clients::Client;
use super::problem_response::{ProblemResponse, Reply, malformed};
use super::stops;
use super::trace::log_outcome;
use crate::clock::wall_now;
use crate::config::ClientRole;
use crate::limits::{PROPOSE_CALL_DEADLINE, PROPOSE_DEADLINE, PROPOSE_PAUSE};
use crate::ocsp::Lack;

/// Opens a session at one of the client's facilities. Repeating the request while the session is open returns the same
/// session.
#[utoipa::path(post, path = "/v1/sessions", tag = "platform", request_body = SessionOpening,
    responses((status = 201, body = SessionOpened)))]
pub(super) async fn open_session(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Result<(StatusCode, Json<SessionOpened>), ProblemResponse> {
    let Received { value: opening, .. } = body.json::<SessionOpening>(&app, &caller.client).await?;
    let (login, started) = (app.nodes.metrics.begin_login(), Instant::now());
    let request_id = RequestId::of_login(opening.statement.session());
    let opened = app.serve(log_in(&app, &caller.client, opening)).await;
    log_outcome(request_id, opened.as_ref().err(), started.elapsed());
    login.end(opened.as_ref().err());
    Ok((StatusCode::CREATED, Json(opened?)))
}

async fn log_in(app: &App, client: &Client, mut opening: SessionOpening) -> Result<SessionOpened, Problem> {
    let statement = opening.statement.clone();
    if statement.cluster != app.nodes.facts.cluster {
        return Err(Problem::from(&Refusal::WrongCluster { found: statement.cluster }));
    }
    check_facility(client, &statement.facility)?;
    let cluster = app.nodes.cluster();
    let majority_clocks = || app.nodes.blame_clocks(&cluster.node_ids(), cluster.nodes.len() / 2 + 1, None);
    // Such a majority might open the session, but would sign nothing for a terminal that has this coordinator's time.
    if statement.not_before.distance(wall_now()) <= cluster.policy.clock_skew_millis_max
        && let Some(problem) = majority_clocks()
    {
        return Err(problem);
    }
    let session = statement.session();
    let from_client = opening.ocsp.clone();
    // This comes before the turn, so that a silent responder holds up no other login.
    let mut lack = app.ocsp.before_login(&mut opening).await?;
    let Ok(turn) = timeout(PROPOSE_DEADLINE, app.logins.acquire()).await else {
        let detail = "the nodes are busy with other logins, and this login was not made; send the same request again";
        return Err(Problem::of(503, ProblemCode::Busy, Fault::Cluster, detail).retry_after(1));
    };
    // No signature covers them, and the nodes verify the path.
    if opening.intermediates.is_empty() {
        opening.intermediates = app.views.intermediates(&opening.card_certificate).await?;
    }
    let mut proposed = app.nodes.log(Command::SessionOpened(opening.clone())).await?;
    // The nodes may know a newer roster, or have another time. Their stored answer may still serve.
    if let Err(refusal @ (Refusal::OcspRefused { .. } | Refusal::OcspUnsupported)) = &proposed.outcome
        && opening.ocsp.take_if(|answer| Some(&*answer) != from_client.as_ref()).is_some()
    {
        lack = Lack::because(refusal);
        proposed = app.nodes.log(Command::SessionOpened(opening.clone())).await?;
    }
    drop(turn);
    let index = match proposed.outcome {
        Ok(_) => Some(proposed.index),
        // This coordinator or the client repeated the request after a lost response.
        Err(Refusal::StatementUsed) if is_open(app, session).await? => None,
        Err(refusal @ Refusal::StatementTimes { .. }) => {
            return Err(majority_clocks().unwrap_or_else(|| Problem::from(&refusal)));
        }
        Err(refusal @ Refusal::CardUnbound) => {
            app.ocsp.note_unbound(&opening.card_certificate);
            return Err(Problem::from(&refusal));
        }
        Err(refusal) => {
            if matches!(refusal, Refusal::OcspMissing { .. }) && opening.ocsp.is_some() && opening.ocsp != from_client {
                app.ocsp.note_outdated(&opening.card_certificate);
            }
            return Err(lack.explain(&refusal));
        }
    };
    app.views.remember(statement);
    Ok(SessionOpened { session, index })
}

pub(super) fn check_facility(client: &Client, facility: &Name) -> Result<(), Problem> {
    if !client.has_facility(facility) {
        let detail = format!("facility {facility} is not one of this client's facilities");
        return Err(Problem::of(403, ProblemCode::FacilityNotYours, Fault::Request, detail));
    }
    Ok(())
}

/// Platforms compete, so each sees only its own facilities. The CA must see whose session it is about to close.
fn sees_sessions_at(client: &Client, facility: &Name) -> bool {
    client.role != ClientRole::Platform || client.has_facility(facility)
}

/// Lists the open sessions of a credential. A platform sees only those at its own facilities.
#[utoipa::path(get, path = "/v1/sessions", tag = "platform", params(("credential" = CredentialId, Query)),
    responses((status = 200, body = OpenSessionsAnswer)))]
pub(super) async fn open_sessions(
    State(app): State<Arc<App>>,
    caller: Caller<Anyone>,
    Query(OpenSessionsQuery { credential }): Query<OpenSessionsQuery>,
) -> Reply<OpenSessionsAnswer> {
    let mut sessions = app.views.open_sessions(credential, wall_now()).await?;
    sessions.retain(|open| sees_sessions_at(&caller.client, &open.statement.facility));
    Ok(Json(OpenSessionsAnswer { sessions }))
}

/// Lists all open sessions of a holder, including those at other clients' facilities. The holder's card signs the
/// enquiry.
#[utoipa::path(post, path = "/v1/sessions/by-card", tag = "platform", request_body = SignedEnquiry,
    responses((status = 200, body = OpenSessionsAnswer)))]
pub(super) async fn open_sessions_by_card(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Reply<OpenSessionsAnswer> {
    let Received { value: signed, .. } = body.json::<SignedEnquiry>(&app, &caller.client).await?;
    let credential = app.views.credential(signed.enquiry.credential).await?;
    let (now, cluster) = (wall_now(), app.nodes.cluster());
    enquiry::check(&signed, &cluster, &credential, now).map_err(|refusal| Problem::from(&refusal))?;
    Ok(Json(OpenSessionsAnswer { sessions: app.views.open_sessions(credential.credential, now).await? }))
}

/// Returns a session. A platform sees only those at its own facilities.
#[utoipa::path(get, path = "/v1/sessions/{session}", tag = "platform", params(("session" = SessionId, Path)),
    responses((status = 200, body = SessionAnswer)))]
pub(super) async fn read_session(
    State(app): State<Arc<App>>,
    caller: Caller<Anyone>,
    Path(session): Path<SessionId>,
) -> Reply<SessionAnswer> {
    let session = app.views.session(session, |facility| sees_sessions_at(&caller.client, facility)).await?;
    Ok(Json(SessionAnswer { session }))
}

/// Checks that the body and the path name the same session.
fn check_same(path: SessionId, body: SessionId) -> Result<(), Problem> {
    let differ = || malformed("the path and the body name different sessions");
    if path == body { Ok(()) } else { Err(differ()) }
}

/// Closes a session with a signature of its session key.
#[utoipa::path(post, path = "/v1/sessions/{session}/close", tag = "platform", params(("session" = SessionId, Path)),
    request_body = SessionClosing,
    responses((status = 200, body = OrderAnswer)))]
pub(super) async fn close_session(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    Path(session): Path<SessionId>,
    body: UnreadBody,
) -> Reply<OrderAnswer> {
    let Received { value: closing, .. } = body.json::<SessionClosing>(&app, &caller.client).await?;
    check_same(session, closing.session)?;
    app.views.statement(session, |facility| caller.client.has_facility(facility)).await?;
    Ok(Json(stops::carry_out(&app, StopCommand::SessionClosing(closing)).await?))
}

/// Closes a session at any facility, with a signature of the card that opened it.
#[utoipa::path(post, path = "/v1/sessions/{session}/close-by-card", tag = "platform", params(("session" = SessionId, Path)),
    request_body = CardClosing,
    responses((status = 200, body = OrderAnswer)))]
pub(super) async fn close_session_by_card(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    Path(session): Path<SessionId>,
    body: UnreadBody,
) -> Reply<OrderAnswer> {
    let Received { value: closing, .. } = body.json::<CardClosing>(&app, &caller.client).await?;
    check_same(session, closing.session)?;
    let closed = stops::carry_out(&app, StopCommand::CardClosing(closing)).await;
    Ok(Json(closed.map_err(|problem| match problem.known_code() {
        Some(ProblemCode::LogVersionUnused) => {
            Problem { detail: format!("{}; until then an operator can close the session", problem.detail), ..problem }
        }
        _ => problem,
    })?))
}

/// Checks whether a session is open after a node reported its statement as used. During a burst of logins the other
/// nodes apply it later.
async fn is_open(app: &App, session: SessionId) -> Result<bool, Problem> {
    let until = Instant::now() + PROPOSE_CALL_DEADLINE;
    while Instant::now() < until {
        if let Some(view) = app.nodes.read::<Box<SessionView>>(Read::Session(session)).await? {
            return Ok(view.session == session && !view.closed);
        }
        sleep(PROPOSE_PAUSE).await;
    }
    let detail =
        "one node reports that this login succeeded, but too few others confirm it yet; send the same request again";
    Err(Problem::of(503, ProblemCode::OutcomeUnknown, Fault::Cluster, detail).retry_after(1))
}
