//! The HTTP API for applications, which an agent and each facility of a gateway serve alike.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use http::{HeaderMap, StatusCode};
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::block_in_place;
use tower::limit::GlobalConcurrencyLimitLayer;
use utoipa::ToSchema;
use warifu_client::clock::now;
use warifu_client::verify::{Report, Warning};
use warifu_document::{check_data, check_data_inside, to_utf8};
use warifu_protocol::Name;

use crate::shared::body::{BODY_BYTES_MAX, Bodies, Received, SMALL_BYTES_MAX};
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::holder_state::PLACES;
use crate::shared::messages::{
    BatchRequest, BatchResponse, DataAccepted, DataToCheck, DocumentRequest, HOURS_DEFAULT, NewSession,
    SessionResponse, SignedResponse, SigningOutcome, StatusResponse, VerifyRequest,
};
use crate::shared::server::run_to_completion;
use crate::shared::sessions::Agent;

/// The state that the handlers share.
struct Api {
    agent: Arc<Agent>,
    bodies: Bodies,
    /// Permits for requests that wait for a login.
    waits: Semaphore,
}

/// The part of a request that is particular to a gateway, which puts it among the request's extensions.
pub(crate) trait Tenant: Send + Sync {
    /// Returns a new URL at which the holder logs in for the calling application.
    fn login_url(&self, holder: &Name, hours: u64) -> String;
    /// Counts a document as `signed`, or under its error code.
    fn count(&self, outcome: &str);
}

type Caller = Option<Extension<Arc<dyn Tenant>>>;

/// The holder to whom a request's token is limited. The agent's guard puts it among the request's extensions.
#[derive(Clone)]
pub(crate) struct OnlyHolder(pub(crate) Name);

type Limit = Option<Extension<OnlyHolder>>;

/// It gives the same error for a holder who does not exist, so that the token cannot find out who does.
fn check_limit(limit: &Limit, holder: &Name) -> Result<(), ErrorBody> {
    match limit {
        Some(Extension(OnlyHolder(own))) if own != holder => Err(ErrorBody::new(Code::HolderRefused)),
        _ => Ok(()),
    }
}

/// Builds the routes under `/v1`. The caller adds access control.
pub(crate) fn routes(agent: Arc<Agent>) -> Router {
    // One holder could fill a group's limit, so a gateway limits each holder instead.
    let limited = |routes| if agent.at_gateway { routes } else { limited(routes) };
    let documents = Router::new()
        .route("/v1/sign", post(sign))
        .route("/v1/sign-batch", post(sign_batch))
        .route("/v1/check", post(check_document))
        .route("/v1/verify", post(verify_document));
    let reports = Router::new().route("/v1/status", get(status)).route("/v1/diagnostics", get(diagnostics));
    let sessions = Router::new().route("/v1/sessions/{holder}", get(session).delete(log_out));
    Router::new()
        .merge(limited(documents))
        .merge(limited(reports))
        .merge(limited(sessions))
        .route("/v1/sessions", post(log_in))
        .with_state(Arc::new(Api { agent, bodies: Bodies::new(), waits: Semaphore::new(WAITS_MAX) }))
}

/// Gives a group of routes a limit of its own, so that requests that hang there cannot block the PIN page or a logout.
pub(crate) fn limited<S: Clone + Send + Sync + 'static>(routes: Router<S>) -> Router<S> {
    routes.route_layer(GlobalConcurrencyLimitLayer::new(REQUESTS_MAX))
}

/// Answers unknown paths and methods with error bodies.
pub(crate) fn with_fallbacks(router: Router) -> Router {
    let refuse = |status: StatusCode, detail: &str| -> Response {
        (status, ErrorBody::with_detail(Code::Malformed, detail)).into_response()
    };
    router
        .fallback(move || async move { refuse(StatusCode::NOT_FOUND, "no endpoint exists at this path") })
        .method_not_allowed_fallback(move || async move {
            refuse(StatusCode::METHOD_NOT_ALLOWED, "this endpoint does not support this method")
        })
}

impl Api {
    /// At a gateway, takes some of the holder's places for as long as a request lasts.
    fn admit(&self, holder: &Name, places: u32) -> Result<Option<OwnedSemaphorePermit>, ErrorBody> {
        if !self.agent.at_gateway {
            return Ok(None);
        }
        let taken = Arc::clone(&self.agent.holder(holder)?.places).try_acquire_many_owned(places);
        taken.map(Some).map_err(|_| ErrorBody::with_detail(Code::Busy, "this holder has too many requests in progress"))
    }

    /// Reads the body of a signing request with `parse`, and records a failure.
    async fn read<T>(
        &self,
        body: Body,
        parse: impl FnOnce(&mut Received) -> Result<T, ErrorBody>,
    ) -> Result<(Received, T), ErrorBody> {
        let read = self.bodies.receive(body, BODY_BYTES_MAX).await.and_then(|mut body| {
            let parsed = if body.is_large() { block_in_place(|| parse(&mut body)) } else { parse(&mut body) }?;
            Ok((body, parsed))
        });
        read.inspect_err(|failure| self.agent.refusals.add(None, None, failure, now()))
    }

    /// Signs the documents of a request, even if its client disconnects.
    async fn sign(
        self: Arc<Self>,
        (caller, limit): (Caller, Limit),
        body: Received,
        mut documents: Vec<Result<DocumentRequest, ErrorBody>>,
    ) -> Result<Vec<SigningOutcome>, ErrorBody> {
        let holders: Vec<_> = documents.iter().map(|document| Some(document.as_ref().ok()?.holder.clone())).collect();
        let (places, mut admitted) = (if body.is_large() { PLACES_OF_LARGE_BODY } else { 1 }, BTreeMap::new());
        for (document, holder) in documents.iter_mut().zip(&holders) {
            let Some(holder) = holder else { continue };
            let admit = || check_limit(&limit, holder).and_then(|()| self.admit(holder, places));
            if let Err(failure) = admitted.entry(holder.clone()).or_insert_with(admit) {
                *document = Err(failure.clone());
            }
        }
        run_to_completion(async move {
            let _permits = (body, admitted);
            let mut outcomes = self.agent.sign(documents).await;
            let Some(Extension(tenant)) = &caller else { return Ok(outcomes) };
            for (outcome, holder) in outcomes.iter_mut().zip(&holders) {
                match outcome {
                    SigningOutcome::Signed(_) => tenant.count("signed"),
                    SigningOutcome::Failed(failure) => {
                        tenant.count(&failure.code);
                        holder.iter().for_each(|holder| add_login_url(failure, tenant.as_ref(), holder, HOURS_DEFAULT));
                    }
                }
            }
            Ok(outcomes)
        })
        .await
    }
}

fn add_login_url(failure: &mut ErrorBody, tenant: &dyn Tenant, holder: &Name, hours: u64) {
    if failure.is(Code::LoginNeeded) {
        failure.login_url = Some(tenant.login_url(holder, hours).into());
    }
}

/// Responds with a holder's session, to which a gateway adds the URL for a login or a renewal.
fn report(
    mut session: Result<SessionResponse, ErrorBody>,
    caller: &Caller,
    holder: &Name,
    hours: u64,
) -> Result<Json<SessionResponse>, ErrorBody> {
    match (&mut session, caller) {
        (Ok(open), Some(Extension(tenant))) => open.login_url = open.renew.then(|| tenant.login_url(holder, hours)),
        (Err(failure), Some(Extension(tenant))) => add_login_url(failure, tenant.as_ref(), holder, hours),
        (_, None) => {}
    }
    session.map(Json)
}

/// Reports the state of the cluster, the clock, the cards and the sessions.
#[utoipa::path(get, path = "/v1/status", responses((status = 200, description = "The state.", body = StatusResponse)))]
async fn status(State(api): State<Arc<Api>>, limit: Limit) -> Json<StatusResponse> {
    let mut status = api.agent.status().await;
    let is_shown = |holder: &Name| check_limit(&limit, holder).is_ok();
    status.cards.retain(|card| is_shown(&card.holder));
    status.sessions.retain(|session| is_shown(&session.holder));
    status.folders.retain(|folder| is_shown(&folder.holder));
    Json(status)
}

/// Asks for a login, and waits for it.
///
/// An agent opens its PIN page. Without a login in time, the response is `login-needed` with `login_url`.
#[utoipa::path(post, path = "/v1/sessions", request_body = NewSession,
    responses((status = 200, description = "The holder is logged in.", body = SessionResponse)))]
async fn log_in(
    State(api): State<Arc<Api>>,
    caller: Caller,
    limit: Limit,
    body: Body,
) -> Result<Json<SessionResponse>, ErrorBody> {
    let NewSession { holder, hours, wait_seconds, renew } = api.bodies.receive(body, SMALL_BYTES_MAX).await?.json()?;
    check_limit(&limit, &holder)?;
    // A gateway cannot open a page, so its application needs the URL before it can wait.
    let wait_seconds = wait_seconds.unwrap_or(if api.agent.at_gateway { 0 } else { WAIT_SECONDS_DEFAULT });
    let busy = |_| ErrorBody::with_detail(Code::Busy, "too many requests are waiting for a login");
    let _permits = match wait_seconds {
        0 => None,
        _ => Some((api.admit(&holder, PLACES_OF_WAIT)?, api.waits.try_acquire().map_err(busy)?)),
    };
    let (hours, wait) = (hours.unwrap_or(HOURS_DEFAULT), Duration::from_secs(wait_seconds.min(WAIT_SECONDS_MAX)));
    report(api.agent.wait_for_login(&holder, hours, wait, renew).await, &caller, &holder, hours)
}

fn holder_of(path: Result<Path<Name>, PathRejection>, limit: &Limit) -> Result<Name, ErrorBody> {
    let Path(holder) = path.map_err(|_| ErrorBody::new(Code::HolderUnknown))?;
    check_limit(limit, &holder).map(|()| holder)
}

/// Returns the holder's session if it can sign, and otherwise `login-needed` with `login_url`.
#[utoipa::path(get, path = "/v1/sessions/{holder}", params(("holder" = Name, Path, description = "The holder's name.")),
    responses((status = 200, description = "The holder is logged in.", body = SessionResponse)))]
async fn session(
    State(api): State<Arc<Api>>,
    caller: Caller,
    limit: Limit,
    holder: Result<Path<Name>, PathRejection>,
) -> Result<Json<SessionResponse>, ErrorBody> {
    let holder = holder_of(holder, &limit)?;
    api.agent.check_holder_status(&*api.agent.holder(&holder)?).await?;
    report(api.agent.session(&holder), &caller, &holder, HOURS_DEFAULT)
}

/// Logs the holder out, and deletes the session's key and documents.
#[utoipa::path(delete, path = "/v1/sessions/{holder}", params(("holder" = Name, Path, description = "The holder's name.")),
    responses((status = 204, description = "The holder is logged out.")))]
async fn log_out(
    State(api): State<Arc<Api>>,
    limit: Limit,
    holder: Result<Path<Name>, PathRejection>,
) -> Result<StatusCode, ErrorBody> {
    let holder = holder_of(holder, &limit)?;
    run_to_completion(async move { api.agent.log_out(&holder).await }).await.map(|()| StatusCode::NO_CONTENT)
}

/// Signs one document.
///
/// The same `id` with the same content returns the same signed document, so a retry is safe.
#[utoipa::path(post, path = "/v1/sign", request_body = DocumentRequest,
    responses((status = 200, description = "The document is signed.", body = SignedResponse)))]
async fn sign(
    State(api): State<Arc<Api>>,
    caller: Caller,
    limit: Limit,
    body: Body,
) -> Result<(HeaderMap, Json<SignedResponse>), ErrorBody> {
    let (body, document) = api.read(body, Received::json).await?;
    let outcomes = api.sign((caller, limit), body, vec![Ok(document)]).await?;
    Ok((warnings_header(&outcomes), Json(SigningOutcome::only(outcomes)?)))
}

/// Signs several documents, each of which succeeds or fails on its own.
#[utoipa::path(post, path = "/v1/sign-batch", request_body = BatchRequest,
    responses((status = 200, description = "The outcome of each document.", body = BatchResponse)))]
async fn sign_batch(
    State(api): State<Arc<Api>>,
    caller: Caller,
    limit: Limit,
    body: Body,
) -> Result<(HeaderMap, Json<BatchResponse>), ErrorBody> {
    let (body, documents) = api.read(body, Received::batch).await?;
    let results = api.sign((caller, limit), body, documents).await?;
    Ok((warnings_header(&results), Json(BatchResponse { results })))
}

/// Returns the header with the codes of all warnings, if there are any.
fn warnings_header(outcomes: &[SigningOutcome]) -> HeaderMap {
    let (mut codes, mut headers) = (BTreeSet::new(), HeaderMap::new());
    for outcome in outcomes {
        let SigningOutcome::Signed(signed) = outcome else { continue };
        codes.extend(signed.warnings.iter().map(|warning| warning.code.clone()));
    }
    if !codes.is_empty() {
        headers.insert(WARNINGS_HEADER, Vec::from_iter(codes).join(", ").try_into().expect("codes are ASCII"));
    }
    headers
}

/// Checks a document's data as signing does, without a login and without a signature.
///
/// Data that would be refused gets the same error. The signer and the facility that it names are not compared.
#[utoipa::path(post, path = "/v1/check", request_body = DataToCheck,
    responses((status = 200, description = "The check does not refuse the data.", body = DataAccepted)))]
async fn check_document(State(api): State<Arc<Api>>, body: Body) -> Result<Json<DataAccepted>, ErrorBody> {
    let mut body = api.bodies.receive(body, BODY_BYTES_MAX).await?;
    let checked = block_in_place(|| match body.json()? {
        DataToCheck { kind, csv: Some(data), xml: None } => Ok(check_data(data.as_slice(), kind)?),
        DataToCheck { kind, csv: None, xml: Some(xml) } => Ok(check_data_inside(&to_utf8(xml.as_slice())?, kind)?),
        _ => Err(ErrorBody::with_detail(Code::Malformed, "a document needs exactly one of `csv` and `xml`")),
    })?;
    Ok(Json(DataAccepted { warnings: Warning::of_data(&checked, now()) }))
}

/// Verifies the signatures of a document against the trusted CAs and their CRLs.
#[utoipa::path(post, path = "/v1/verify", request_body = VerifyRequest,
    responses((status = 200, description = "The verdict, which may be that the document is invalid.", body = Report)))]
async fn verify_document(State(api): State<Arc<Api>>, body: Body) -> Result<Json<Report>, ErrorBody> {
    let mut body = api.bodies.receive(body, BODY_BYTES_MAX).await?;
    let VerifyRequest { xml } = body.json()?;
    Ok(Json(api.agent.verify(xml.as_slice()).await))
}

/// Diagnostics for a vendor's support staff. They contain no PINs, tokens or patient data.
#[derive(Serialize, ToSchema)]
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

/// Reports the status with details for support staff.
#[utoipa::path(get, path = "/v1/diagnostics", responses((status = 200, description = "The details.", body = Diagnostics)))]
async fn diagnostics(State(api): State<Arc<Api>>, limit: Limit) -> Result<Json<Diagnostics>, ErrorBody> {
    if limit.is_some() {
        return Err(ErrorBody::with_detail(Code::HolderRefused, "the diagnostics concern every holder"));
    }
    let (agent, config) = (&api.agent, &api.agent.config);
    Ok(Json(Diagnostics {
        status: agent.status().await,
        system: std::env::consts::OS,
        facility: config.facility.clone(),
        coordinators: config.coordinators.urls.clone(),
        applications: config.applications.iter().map(|application| application.name().clone()).collect(),
        folders: config.folders.len(),
        signed_today: agent.stores.results.signed_today(now()).len(),
        not_signed_today: agent.refusals.today(now()).len(),
        unconfirmed_logouts: agent.stores.closings.count(),
    }))
}

/// The operations of the OpenAPI description.
#[derive(utoipa::OpenApi)]
#[openapi(
    paths(sign, sign_batch, check_document, log_in, session, log_out, verify_document, status, diagnostics),
    components(schemas(ErrorBody))
)]
pub(crate) struct Operations;

/// The header with the codes of a response's warnings.
pub(crate) const WARNINGS_HEADER: &str = "warifu-warnings";
/// Concurrent requests per group at an agent; further ones wait. A large clinic has some twenty rooms.
const REQUESTS_MAX: usize = 64;
/// Requests that may wait for a login, such as one for each document of a batch; further ones get `busy`.
const WAITS_MAX: usize = 256;
/// More than half, so that one holder never has all of a facility's permits for large bodies.
const PLACES_OF_LARGE_BODY: u32 = PLACES / 2 + 1;
/// One holder has at most eight of the waits.
const PLACES_OF_WAIT: u32 = PLACES / 8;
/// Time to find the card and type the PIN.
const WAIT_SECONDS_DEFAULT: u64 = 120;
/// The longest wait that a client may request.
const WAIT_SECONDS_MAX: u64 = 600;
