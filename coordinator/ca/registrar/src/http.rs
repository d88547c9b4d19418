//! The HTTP interface, with its own description at `/openapi.json`.

mod follow_up;
mod queue;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{FromRequestParts, Path, Query, State};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use axum_server::tls::TlsInfo;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http_body_util::BodyExt as _;
use rustls::pki_types::CertificateDer;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::openapi::{Content, Ref, RefOr, ResponseBuilder};
use utoipa::{IntoResponses, OpenApi, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use warifu_api::{PROBLEM_CONTENT_TYPE, Problem, ProblemCode};
use warifu_application::{
    ApplicationStatus, CHECKS_MAX, Dossier, DossierPage, ErasurePage, HolderAnswer, KeyTerms, Licence, LicencePage,
    Listed, ORIGINALS_MAX, Originals, OriginalsQuery, Reason, Refusal, SignedDecision, Stage, Submission,
    WithdrawnLicences,
};
use warifu_client::clock::now;
use warifu_facts::applications::{Match, Obstacle, could_hand_over};
use warifu_pages::Explain as _;
use warifu_protocol::transport::spki_hash;
use warifu_protocol::{Blob, CertificateHash, Fault, KeyRules, Name, Sha256};

use crate::config::Role;
use crate::error::Failure;
use crate::service::Registrar;
use crate::store::ID_DIGITS_MIN;
use crate::sweep;

type App = State<Arc<Registrar>>;
type Page = Result<Query<PageQuery>, QueryRejection>;
type Reply<T> = Result<Json<T>, Failure>;

/// The largest CMS and application in base64, with room to spare.
const BODY_BYTES_MAX: usize = 128 * 1024;
/// Time for a request's body. A body that is too large is still read and discarded, so that its sender gets the response.
const BODY_DEADLINE: Duration = Duration::from_secs(30);
const RETRY_SECONDS: u32 = 30;
const CLUSTER_UNAVAILABLE: &str =
    "the signing cluster is unavailable; if this persists, the CA must look for the cause in the registrar's log";
/// The time for which one request searches. The client continues from `next`.
const SEARCH_TIME: Duration = Duration::from_secs(3);
/// A search also ends with this many applications.
const FOUND_ENOUGH: usize = 50;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Warifu registrar",
        description = "Signed applications for credentials. Every request needs the TLS client certificate of an \
            admitted client. This is not the interface of Mynaportal, which is not public."
    ),
    components(schemas(ProblemBody))
)]
struct ApiDoc;

pub(crate) fn described() -> OpenApiRouter<Arc<Registrar>> {
    let mut router = OpenApiRouter::with_openapi(ApiDoc::openapi())
        .routes(routes!(submit))
        .routes(routes!(status))
        .routes(routes!(withdraw))
        .routes(routes!(credential_of))
        .routes(routes!(follow_up::contact))
        .routes(routes!(follow_up::unsent_notices))
        .routes(routes!(follow_up::ca_requests))
        .routes(routes!(dossiers))
        .routes(routes!(dossier))
        .routes(routes!(queue::queue))
        .routes(routes!(queue::ended))
        .routes(routes!(unused_certificates))
        .routes(routes!(original))
        .routes(routes!(originals))
        .routes(routes!(checks))
        .routes(routes!(licences))
        .routes(routes!(withdrawn_licences))
        .routes(routes!(decide))
        .routes(routes!(key_terms))
        .routes(routes!(erasures));
    warifu_api::description::complete(router.get_openapi_mut());
    router
}

pub(crate) fn router(registrar: Arc<Registrar>) -> Router {
    let (router, description) = described().split_for_parts();
    router
        .route("/openapi.json", axum::routing::get(move |_: Caller| std::future::ready(Json(description.clone()))))
        .fallback(async || {
            Failure::request(404, ProblemCode::NotFound, "this path does not exist; `/openapi.json` lists all paths")
        })
        .method_not_allowed_fallback(async || {
            Failure::request(405, ProblemCode::MethodNotAllowed, "this path does not support this method")
        })
        .with_state(registrar)
}

/// Hands in a signed application. The same application again gets the state of the first.
#[utoipa::path(post, path = "/v1/applications", tag = "portal", request_body = Submission,
    responses((status = 200, description = "The request succeeded.", body = ApplicationStatus), Failure))]
async fn submit(State(registrar): App, Caller(portal, role): Caller, body: Body) -> Reply<ApplicationStatus> {
    let outcome =
        async { present(&registrar, registrar.submit(&portal, &read_json(body).await?).await?.id).await }.await;
    registrar.metrics.count_submission(outcome.as_ref().err());
    if let Err(Failure::Refused(refusal)) = &outcome {
        // The detail may quote the application.
        tracing::info!(%portal, code = refusal.reason.code(), "refused an application");
    }
    outcome.map(Json).map_err(|failure| failure.shown_to(role))
}

async fn present(registrar: &Registrar, id: Sha256) -> Result<ApplicationStatus, Failure> {
    let mut dossier = registrar.store(|store| store.find(&id.to_string()))?;
    registrar.bring_up_to_date(std::slice::from_mut(&mut dossier)).await;
    Ok(dossier.status)
}

/// Returns the state of an application.
#[utoipa::path(get, path = "/v1/applications/{id}", operation_id = "standing", tag = "portal", params(("id" = String, Path)),
    responses((status = 200, description = "The request succeeded.", body = ApplicationStatus), Failure))]
async fn status(State(registrar): App, _: Caller, Path(id): Path<String>) -> Reply<ApplicationStatus> {
    let id: Sha256 = id.parse().map_err(malformed)?;
    registrar.work.notify_one();
    Ok(Json(present(&registrar, id).await?))
}

/// Withdraws an application for its applicant, until an officer accepts it. Only the client that handed it in can.
#[utoipa::path(post, path = "/v1/applications/{id}/withdrawal", tag = "portal", params(("id" = String, Path)),
    responses((status = 200, description = "The request succeeded.", body = ApplicationStatus), Failure))]
async fn withdraw(
    State(registrar): App,
    Caller(portal, _): Caller,
    Path(id): Path<String>,
) -> Reply<ApplicationStatus> {
    let id: Sha256 = id.parse().map_err(malformed)?;
    let dossier = registrar.store(|store| store.withdraw(id, &portal, now()))?;
    tracing::info!(application = %id, %portal, "an application was withdrawn");
    Ok(Json(dossier.status))
}

#[derive(Deserialize)]
struct CardQuery {
    card: Option<CertificateHash>,
}

/// Returns the credential that the holder of a licence has already, which her application must name.
#[utoipa::path(get, path = "/v1/holders/{licence}/{number}", tag = "portal",
    params(("licence" = Licence, Path), ("number" = String, Path),
        ("card" = Option<String>, Query, description = "SHA-256 of her My Number Card's authentication certificate.")),
    responses((status = 200, description = "The request succeeded.", body = HolderAnswer), Failure))]
async fn credential_of(
    State(registrar): App,
    Caller(_name, role): Caller,
    Path((licence, number)): Path<(String, String)>,
    query: Result<Query<CardQuery>, QueryRejection>,
) -> Reply<HolderAnswer> {
    let (licence, number) = (licence.parse::<Licence>().map_err(malformed)?, number.parse().map_err(malformed)?);
    let Query(CardQuery { card }) = query.map_err(malformed)?;
    let answer = async {
        let existing = registrar.existing(licence, &number, None).await?.filter(|one| one.how == Match::Licence);
        let mut has_handover = false;
        if let Some((row, card)) = existing.as_ref().map(|one| &one.row).zip(card) {
            let handovers = registrar.sites.handovers(&[row.credential]).await?;
            has_handover = handovers.iter().any(|handovers| could_hand_over(row, handovers, card, now()));
        }
        Ok(Json(HolderAnswer { credential: existing.map(|one| one.row.credential), has_handover }))
    };
    answer.await.map_err(|failure: Failure| failure.shown_to(role))
}

#[derive(Deserialize)]
struct PageQuery {
    #[serde(default)]
    after: i64,
    #[serde(default)]
    stages: String,
    #[serde(default)]
    text: String,
}

/// Lists applications, oldest first.
#[utoipa::path(get, path = "/v1/dossiers", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page."),
        ("stages" = Option<String>, Query, description = "Stages, separated by commas. The default is all."),
        ("text" = Option<String>, Query, description = "Words of a name, a number, or an identifier.")),
    responses((status = 200, description = "The request succeeded.", body = DossierPage), Failure))]
async fn dossiers(State(registrar): App, _: Desk, page: Page) -> Reply<DossierPage> {
    let Query(PageQuery { after, stages, text }) = page.map_err(malformed)?;
    let stages = stages.split_terminator(',').map(|word| serde_json::from_value::<Stage>(word.into()));
    let stages = stages.collect::<Result<Vec<_>, _>>().map_err(malformed)?;
    registrar.work.notify_one();
    let (mut page, began) = (registrar.store(|store| store.search(&stages, text.trim(), after))?, Instant::now());
    while let Some(after) =
        page.next.filter(|_| page.applications.len() < FOUND_ENOUGH && began.elapsed() < SEARCH_TIME)
    {
        page.append(registrar.store(|store| store.search(&stages, text.trim(), after))?);
    }
    registrar.bring_up_to_date(&mut page.applications).await;
    Ok(Json(page))
}

/// Lists the applications with an unused certificate that the CA has still to revoke, oldest first.
#[utoipa::path(get, path = "/v1/unused-certificates", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page.")),
    responses((status = 200, description = "The request succeeded.", body = DossierPage), Failure))]
async fn unused_certificates(State(registrar): App, _: Desk, page: Page) -> Reply<DossierPage> {
    let after = page.map_err(malformed)?.0.after;
    let mut page = registrar.store(|store| store.with_unused(after))?;
    registrar.bring_up_to_date(&mut page.applications).await;
    page.applications.retain(|one| one.findings.unused.is_some());
    Ok(Json(page))
}

/// Repeats the checks of applications, stores their results, and returns the applications in the given sequence.
#[utoipa::path(post, path = "/v1/checks", tag = "desk", request_body = OriginalsQuery,
    responses((status = 200, description = "The request succeeded.", body = DossierPage), Failure))]
async fn checks(State(registrar): App, _: Desk, body: Body) -> Reply<DossierPage> {
    let OriginalsQuery { applications } = read_json(body).await?;
    if applications.len() > CHECKS_MAX {
        return Err(malformed(format!("ask for at most {CHECKS_MAX} applications at a time")));
    }
    let stored =
        registrar.store(|store| applications.iter().map(|id| store.find(&id.to_string())).collect::<Result<_, _>>())?;
    let mut applications = Vec::from_iter(registrar.refresh(stored).await?.into_iter().map(|(dossier, _)| dossier));
    applications.iter_mut().for_each(|dossier| registrar.show_turn(dossier));
    Ok(Json(DossierPage { applications, ..DossierPage::default() }))
}

#[derive(Deserialize)]
struct LicenceQuery {
    #[serde(default)]
    after: String,
    #[serde(default)]
    listed: Listed,
}

/// Compares one page of the cluster's holders with the licence register.
#[utoipa::path(get, path = "/v1/licences", tag = "desk",
    params(("after" = Option<String>, Query, description = "`next` of the previous page."),
        ("listed" = Option<String>, Query,
            description = "`all` findings, which is the default, or only `withdrawn` licences and numbers.")),
    responses((status = 200, description = "The request succeeded.", body = LicencePage), Failure))]
async fn licences(
    State(registrar): App,
    _: Desk,
    query: Result<Query<LicenceQuery>, QueryRejection>,
) -> Reply<LicencePage> {
    let Query(LicenceQuery { after, listed }) = query.map_err(malformed)?;
    let after = hex::decode(after).map_err(malformed)?;
    sweep::page(&registrar, (!after.is_empty()).then_some(Blob(after)), listed).await.map(Json)
}

/// Lists the holders whose licence is withdrawn, and whom no officer has stopped.
#[utoipa::path(get, path = "/v1/licences/withdrawn", tag = "desk",
    responses((status = 200, description = "The request succeeded.", body = WithdrawnLicences), Failure))]
async fn withdrawn_licences(State(registrar): App, _: Desk) -> Reply<WithdrawnLicences> {
    crate::withdrawn::list(&registrar).await.map(Json)
}

/// Returns the application whose identifier begins with these digits, at least eight.
#[utoipa::path(get, path = "/v1/dossiers/{id}", tag = "desk", params(("id" = String, Path)),
    responses((status = 200, description = "The request succeeded.", body = Dossier), Failure))]
async fn dossier(State(registrar): App, _: Desk, Path(id): Path<String>) -> Reply<Dossier> {
    if id.len() < ID_DIGITS_MIN || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(malformed(format!("name an application by at least {ID_DIGITS_MIN} hexadecimal digits")));
    }
    registrar.work.notify_one();
    let mut dossier = registrar.store(|store| store.find(&id))?;
    registrar.bring_up_to_date(std::slice::from_mut(&mut dossier)).await;
    Ok(Json(dossier))
}

/// Returns an application as it was handed in. Its certificate has the applicant's address, so the request is logged.
#[utoipa::path(get, path = "/v1/dossiers/{id}/original", tag = "desk", params(("id" = String, Path)),
    responses((status = 200, description = "The request succeeded.", body = Submission), Failure))]
async fn original(State(registrar): App, Desk(client): Desk, Path(id): Path<String>) -> Reply<Submission> {
    let id: Sha256 = id.parse().map_err(malformed)?;
    let original = registrar.store(|store| store.original(id))?;
    tracing::info!(application = %id, %client, "exported an application");
    Ok(Json(original))
}

/// Returns applications as they were handed in, so that an officer's machine can verify them. Each is logged.
#[utoipa::path(post, path = "/v1/originals", tag = "desk", request_body = OriginalsQuery,
    responses((status = 200, description = "The request succeeded.", body = Originals), Failure))]
async fn originals(State(registrar): App, Desk(client): Desk, body: Body) -> Reply<Originals> {
    let OriginalsQuery { applications } = read_json(body).await?;
    if applications.len() > ORIGINALS_MAX {
        return Err(malformed(format!("ask for at most {ORIGINALS_MAX} applications at a time")));
    }
    let originals =
        registrar.store(|store| applications.iter().map(|id| store.original(*id)).collect::<Result<_, _>>())?;
    for id in applications {
        tracing::info!(application = %id, %client, "sent an application for verification");
    }
    Ok(Json(Originals { originals }))
}

/// Records an officer's signed decision.
#[utoipa::path(post, path = "/v1/decisions", tag = "desk", request_body = SignedDecision,
    responses((status = 200, description = "The request succeeded.", body = ApplicationStatus), Failure))]
async fn decide(State(registrar): App, _: Desk, body: Body) -> Reply<ApplicationStatus> {
    Ok(Json(registrar.decide(read_json(body).await?).await?.status))
}

/// Returns the suite and the dealer of new keys.
#[utoipa::path(get, path = "/v1/key-terms", tag = "desk",
    responses((status = 200, description = "The request succeeded.", body = KeyTerms), Failure))]
async fn key_terms(State(registrar): App, _: Desk) -> Reply<KeyTerms> {
    let keys = &registrar.config.keys;
    // The rules give only the suite. Settings that name one are served also while the sites are away.
    let rules = if keys.suite.is_some() { KeyRules::default() } else { registrar.cluster().await?.key_rules() };
    Ok(Json(keys.under(rules)))
}

/// Lists the records of erased applications.
#[utoipa::path(get, path = "/v1/erasures", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page.")),
    responses((status = 200, description = "The request succeeded.", body = ErasurePage), Failure))]
async fn erasures(State(registrar): App, _: Desk, page: Page) -> Reply<ErasurePage> {
    let after = page.map_err(malformed)?.0.after;
    registrar.store(|store| store.erasures(after)).map(Json)
}

async fn read_json<T: DeserializeOwned>(mut body: Body) -> Result<T, Failure> {
    let mut bytes = Vec::new();
    let read = async {
        while let Some(frame) = body.frame().await {
            if let Some(data) = frame?.data_ref().filter(|_| bytes.len() <= BODY_BYTES_MAX) {
                bytes.extend_from_slice(data);
            }
        }
        Ok::<(), axum::Error>(())
    };
    let outcome = tokio::time::timeout(BODY_DEADLINE, read).await;
    if bytes.len() > BODY_BYTES_MAX {
        return Err(Reason::TooLarge.because(format!("a request may have {BODY_BYTES_MAX} bytes")).into());
    }
    outcome.map_err(malformed)?.map_err(malformed)?;
    serde_json::from_slice(&bytes).map_err(malformed)
}

fn malformed(error: impl std::fmt::Display) -> Failure {
    Failure::request(400, ProblemCode::Malformed, format!("the request is invalid: {error}"))
}

/// A client of any role.
struct Caller(Name, Role);
/// A client with the role `desk`.
struct Desk(Name);

impl FromRequestParts<Arc<Registrar>> for Caller {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, registrar: &Arc<Registrar>) -> Result<Self, Failure> {
        let certificate = parts.extensions.get::<Arc<TlsInfo>>().and_then(|tls| tls.peer_certificates.first());
        let key = certificate.and_then(|der| spki_hash(&CertificateDer::from(der.as_slice())).ok());
        let client = key.and_then(|key| registrar.clients.find(key, Instant::now()));
        let unknown = || {
            Failure::request(401, ProblemCode::Unauthenticated, "connect with the certificate of an admitted client")
        };
        client.map(|client| Self(client.name, client.role)).ok_or_else(unknown)
    }
}

impl FromRequestParts<Arc<Registrar>> for Desk {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, registrar: &Arc<Registrar>) -> Result<Self, Failure> {
        match Caller::from_request_parts(parts, registrar).await? {
            Caller(name, Role::Desk) => Ok(Self(name)),
            Caller(name, Role::Portal) => {
                let detail = format!("client {name} is a portal, but this request is for a desk");
                Err(Failure::request(403, ProblemCode::WrongRole, detail))
            }
        }
    }
}

/// A problem document (RFC 9457).
#[derive(Serialize, ToSchema)]
struct ProblemBody {
    #[serde(flatten)]
    problem: Problem,
    /// For a refused application, and in a legacy cluster: the text for the applicant in Japanese.
    #[serde(skip_serializing_if = "Option::is_none")]
    ja: Option<String>,
    /// For a refused application: its reason and details.
    #[serde(skip_serializing_if = "Option::is_none")]
    refusal: Option<Refusal>,
}

impl Failure {
    /// Keeps the cluster's addresses from a portal, which may show the text to applicants.
    fn shown_to(self, role: Role) -> Self {
        match (self, role) {
            (Self::Cluster(cause), Role::Portal) => {
                tracing::warn!(cause, "the cluster gives no usable answer");
                Self::Unavailable(CLUSTER_UNAVAILABLE.to_owned())
            }
            (failure, _) => failure,
        }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let ja = match &self {
            Self::Refused(refusal) => Some(refusal.japanese()),
            Self::Unconverted(_) => Some(Obstacle::Unconverted.japanese()),
            Self::Unavailable(_) | Self::Cluster(_) | Self::Request { .. } => None,
        };
        let (problem, refusal) = match self {
            Self::Refused(refusal) => {
                let Refusal { reason, detail } = &refusal;
                let status = if *reason == Reason::TooLarge { 413 } else { 422 };
                let detail = format!("{} {}", reason.texts().1, detail.as_deref().unwrap_or_default());
                (Problem::new(status, reason.code(), Fault::Request, detail.trim_end()), Some(refusal))
            }
            Self::Unavailable(detail) | Self::Cluster(detail) => {
                tracing::warn!(detail, "cannot serve a request");
                (Problem::of(503, ProblemCode::Unavailable, Fault::Cluster, detail).retry_after(RETRY_SECONDS), None)
            }
            // The application is not at fault, and may be handed in again after the conversion.
            Self::Unconverted(error) => {
                (Problem::of(503, ProblemCode::Unavailable, Fault::Cluster, error.to_string()), None)
            }
            Self::Request { status, code, detail } => (Problem::of(status, code, Fault::Request, detail), None),
        };
        let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, [(CONTENT_TYPE, PROBLEM_CONTENT_TYPE)], Json(ProblemBody { problem, ja, refusal })).into_response()
    }
}

impl IntoResponses for Failure {
    fn responses() -> BTreeMap<String, RefOr<utoipa::openapi::Response>> {
        let response = ResponseBuilder::new()
            .description("The cause and what to do. The `type` of a refused application ends with its reason.")
            .content(PROBLEM_CONTENT_TYPE, Content::new(Some(Ref::from_schema_name("ProblemBody"))));
        BTreeMap::from([("default".to_owned(), response.build().into())])
    }
}
