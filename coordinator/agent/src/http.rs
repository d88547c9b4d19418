//! The router and the HTTP API for applications. The pages for users are in `pages` and `home`.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::response::IntoResponse as _;
use axum::routing::{get, post};
use axum::{Json, Router, middleware};
use http::StatusCode;
use serde::Serialize;
use tokio::sync::Semaphore;
use tokio::task::block_in_place;
use tower::limit::GlobalConcurrencyLimitLayer;
use warifu_client::clock::now;
use warifu_client::verify::{Report, VerifyOptions, verify};
use warifu_pki::Certificate;
use warifu_protocol::{AnchorKind, Name};

use crate::app::{App, run_to_completion};
use crate::body::{BODY_BYTES_MAX, Bodies, SMALL_BYTES_MAX};
use crate::error_body::{Code, ErrorBody};
use crate::forms::Forms;
use crate::guard::{Guard, guard};
use crate::home::home;
use crate::messages::{
    BatchResponse, DocumentRequest, HOURS_DEFAULT, SessionRequest, SessionResponse, SignedResponse, StatusResponse,
    VerifyRequest,
};
use crate::sessions::Agent;
use crate::{apply, pages};

/// Builds the router for the API and the pages.
pub(crate) fn router(agent: Arc<Agent>, own: Guard) -> Router {
    let own = Arc::new(own);
    // Each group has its own limit, so that requests that hang in one cannot block the PIN page or a logout.
    let limited = |routes: Router<Arc<App>>| routes.route_layer(GlobalConcurrencyLimitLayer::new(REQUESTS_MAX));
    let documents = Router::new()
        .route("/v1/sign", post(sign))
        .route("/v1/sign-batch", post(sign_batch))
        .route("/v1/verify", post(verify_document));
    let reports =
        Router::new().route("/v1/status", get(status)).route("/v1/diagnostics", get(diagnostics)).route("/", get(home));
    let sessions = Router::new()
        .route("/v1/sessions/{holder}", get(session).delete(log_out))
        .route("/login", get(pages::ask_for_pin).post(pages::log_in))
        .route("/apply", get(apply::ask).post(apply::send))
        .route("/apply/{id}", get(apply::standing))
        .route("/logout", post(pages::log_out));
    Router::new()
        .merge(limited(documents))
        .merge(limited(reports))
        .merge(limited(sessions))
        .route("/v1/sessions", post(log_in))
        .route("/style.css", get(pages::style))
        .fallback(async || {
            (StatusCode::NOT_FOUND, ErrorBody::with_detail(Code::Malformed, "no endpoint exists at this path"))
                .into_response()
        })
        .method_not_allowed_fallback(async || {
            ErrorBody::with_detail(Code::Malformed, "this endpoint does not support this method").into_response()
        })
        .layer(DefaultBodyLimit::max(SMALL_BYTES_MAX))
        .layer(middleware::from_fn_with_state(Arc::clone(&own), guard))
        .with_state(Arc::new(App {
            agent,
            guard: own,
            forms: Forms::default(),
            bodies: Bodies::new(),
            waits: Semaphore::new(WAITS_MAX),
        }))
}

async fn status(State(app): State<Arc<App>>) -> Json<StatusResponse> {
    Json(app.agent.status().await)
}

async fn log_in(State(app): State<Arc<App>>, body: Body) -> Result<Json<SessionResponse>, ErrorBody> {
    let SessionRequest { holder, hours, wait_seconds } = app.bodies.receive(body, SMALL_BYTES_MAX).await?.json()?;
    let _permit = app
        .waits
        .try_acquire()
        .map_err(|_| ErrorBody::with_detail(Code::Busy, "too many requests are waiting for a login"))?;
    let wait = Duration::from_secs(wait_seconds.unwrap_or(WAIT_SECONDS_DEFAULT).min(WAIT_SECONDS_MAX));
    app.agent.wait_for_login(&holder, hours.unwrap_or(HOURS_DEFAULT), wait).await.map(Json)
}

fn holder_of(path: &str) -> Result<Name, ErrorBody> {
    path.parse().map_err(|_| ErrorBody::new(Code::HolderUnknown))
}

async fn session(State(app): State<Arc<App>>, Path(holder): Path<String>) -> Result<Json<SessionResponse>, ErrorBody> {
    app.agent.session(&holder_of(&holder)?).map(Json)
}

async fn log_out(State(app): State<Arc<App>>, Path(holder): Path<String>) -> Result<StatusCode, ErrorBody> {
    let holder = holder_of(&holder)?;
    run_to_completion(async move { app.agent.log_out(&holder).await }).await.map(|()| StatusCode::NO_CONTENT)
}

async fn sign(State(app): State<Arc<App>>, body: Body) -> Result<Json<SignedResponse>, ErrorBody> {
    let mut body =
        app.bodies.receive(body, BODY_BYTES_MAX).await.inspect_err(|failure| app.record_unreadable(failure))?;
    let document: DocumentRequest = body.json().inspect_err(|failure| app.record_unreadable(failure))?;
    run_to_completion(async move {
        let _permit = body;
        app.agent.sign_one(document).await.map(Json)
    })
    .await
}

async fn sign_batch(State(app): State<Arc<App>>, body: Body) -> Result<Json<BatchResponse>, ErrorBody> {
    let mut body =
        app.bodies.receive(body, BODY_BYTES_MAX).await.inspect_err(|failure| app.record_unreadable(failure))?;
    let documents = block_in_place(|| body.batch()).inspect_err(|failure| app.record_unreadable(failure))?;
    run_to_completion(async move {
        let _permit = body;
        Ok(Json(BatchResponse { results: app.agent.sign_batch(documents).await }))
    })
    .await
}

async fn verify_document(State(app): State<Arc<App>>, body: Body) -> Result<Json<Report>, ErrorBody> {
    let mut body = app.bodies.receive(body, BODY_BYTES_MAX).await?;
    let VerifyRequest { xml } = body.json()?;
    let pinned = app.agent.cluster.anchors.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning);
    let anchors = pinned.filter_map(|anchor| Certificate::parse(anchor.certificate.as_slice()).ok()).collect();
    Ok(Json(verify(xml.as_slice(), &VerifyOptions { anchors, at: None })))
}

/// Diagnostics for a vendor's support staff. They contain no PINs, tokens or patient data.
#[derive(Serialize)]
struct Diagnostics {
    status: StatusResponse,
    system: &'static str,
    facility: Name,
    coordinators: Vec<String>,
    applications: Vec<Name>,
    folders: usize,
    signed_today: usize,
    /// At most the 100 that the page lists.
    not_signed_today: usize,
    unconfirmed_logouts: usize,
}

async fn diagnostics(State(app): State<Arc<App>>) -> Json<Diagnostics> {
    let (agent, config) = (&app.agent, &app.agent.config);
    Json(Diagnostics {
        status: agent.status().await,
        system: std::env::consts::OS,
        facility: config.facility.clone(),
        coordinators: config.coordinators.urls.clone(),
        applications: config.applications.clone(),
        folders: config.folders.len(),
        signed_today: agent.results.signed_today(now()).len(),
        not_signed_today: agent.refusals.today(now()).len(),
        unconfirmed_logouts: agent.closings.count(),
    })
}

/// Concurrent requests per group; further ones wait. A large clinic has some twenty rooms.
const REQUESTS_MAX: usize = 64;
/// Requests that may wait for a login, such as one for each document of a batch; further ones get `busy`.
const WAITS_MAX: usize = 256;
/// Time to find the card and type the PIN.
const WAIT_SECONDS_DEFAULT: u64 = 120;
/// The longest wait that a client may request.
const WAIT_SECONDS_MAX: u64 = 600;
