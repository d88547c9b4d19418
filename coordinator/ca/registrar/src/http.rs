//! The HTTP interface, with its own description at `/openapi.json`.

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
use warifu_api::{API_VERSION_HEADER, InterfaceVersion, PROBLEM_CONTENT_TYPE, Problem, ProblemCode};
use warifu_application::{
    CHECKS_MAX, Dossier, DossierPage, Doubt, ErasurePage, HolderAnswer, KeyTerms, Leftover, Licence, LicencePage,
    ORIGINALS_MAX, Originals, OriginalsQuery, Reason, Refusal, SignedDecision, Stage, Standing, Submission, Verdict,
};
use warifu_facts::applications::Match;
use warifu_protocol::transport::spki_hash;
use warifu_protocol::{Blob, Fault, Name, Sha256};

use crate::config::Role;
use crate::error::Failure;
use crate::service::Registrar;
use crate::store::ID_DIGITS_MIN;
use crate::sweep;

type App = State<Arc<Registrar>>;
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
        description = "Signed applications for credentials. Every request needs the TLS client certificate of a \
            configured client. This is not the interface of Mynaportal, which is not public."
    ),
    components(schemas(ProblemBody))
)]
struct ApiDoc;

pub(crate) fn described() -> OpenApiRouter<Arc<Registrar>> {
    let mut router = OpenApiRouter::with_openapi(ApiDoc::openapi())
        .routes(routes!(submit))
        .routes(routes!(standing))
        .routes(routes!(credential_of))
        .routes(routes!(dossiers))
        .routes(routes!(dossier))
        .routes(routes!(unused_certificates))
        .routes(routes!(original))
        .routes(routes!(originals))
        .routes(routes!(checks))
        .routes(routes!(licences))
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
    responses((status = 200, description = "The request succeeded.", body = Standing), Failure))]
async fn submit(
    State(registrar): App,
    Caller(portal, role): Caller,
    version: Version,
    body: Body,
) -> Result<Json<Standing>, Response> {
    let outcome =
        async { present(&registrar, registrar.submit(&portal, &read_json(body).await?).await?.id).await }.await;
    registrar.metrics.count_submission(outcome.as_ref().err());
    if let Err(Failure::Refused(refusal)) = &outcome {
        // The particulars may quote the application.
        tracing::info!(%portal, code = refusal.reason.code(), "refused an application");
    }
    outcome.map(|standing| version.standing(standing)).map_err(|failure| failure.shown_to(role).response(version.0))
}

async fn present(registrar: &Registrar, id: Sha256) -> Result<Standing, Failure> {
    let mut dossier = registrar.store(|store| store.find(&id.to_string()))?;
    registrar.bring_up_to_date(std::slice::from_mut(&mut dossier)).await;
    Ok(dossier.standing)
}

/// Returns the state of an application.
#[utoipa::path(get, path = "/v1/applications/{id}", tag = "portal", params(("id" = String, Path)),
    responses((status = 200, description = "The request succeeded.", body = Standing), Failure))]
async fn standing(State(registrar): App, _: Caller, version: Version, Path(id): Path<String>) -> Reply<Standing> {
    let id: Sha256 = id.parse().map_err(malformed)?;
    registrar.work.notify_one();
    Ok(version.standing(present(&registrar, id).await?))
}

/// Returns the credential that the holder of a licence has already, which her application must name.
#[utoipa::path(get, path = "/v1/holders/{licence}/{number}", tag = "portal",
    params(("licence" = Licence, Path), ("number" = String, Path)),
    responses((status = 200, description = "The request succeeded.", body = HolderAnswer), Failure))]
async fn credential_of(
    State(registrar): App,
    Caller(_name, role): Caller,
    Path((licence, number)): Path<(String, String)>,
) -> Reply<HolderAnswer> {
    let (licence, number) = (licence.parse::<Licence>().map_err(malformed)?, number.parse().map_err(malformed)?);
    let existing = registrar.existing(licence, &number, None).await.map_err(|failure| failure.shown_to(role))?;
    Ok(Json(HolderAnswer {
        credential: existing.filter(|one| one.how == Match::Licence).map(|one| one.row.credential),
    }))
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
async fn dossiers(
    State(registrar): App,
    _: Desk,
    version: Version,
    page: Result<Query<PageQuery>, QueryRejection>,
) -> Reply<DossierPage> {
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
    if version.0 < InterfaceVersion::V5 {
        page.applications.retain(|one| !one.needs_version_5());
        page.applications.iter_mut().for_each(Dossier::for_version_4);
    }
    if version.is_released() {
        // Such a desk asks for the running ones in order to carry them out, and knows of no hold.
        page.applications.retain(|one| stages != Stage::RUNNING || one.findings.hold.is_none());
        page.damaged_credentials.clear();
        page.applications.iter_mut().for_each(Dossier::for_released_client);
        page.damaged.clear();
    }
    Ok(Json(page))
}

/// Lists the applications with an unused certificate that the CA has still to revoke, oldest first.
#[utoipa::path(get, path = "/v1/unused-certificates", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page.")),
    responses((status = 200, description = "The request succeeded.", body = DossierPage), Failure))]
async fn unused_certificates(
    State(registrar): App,
    _: Desk,
    page: Result<Query<PageQuery>, QueryRejection>,
) -> Reply<DossierPage> {
    let after = page.map_err(malformed)?.0.after;
    let mut page = registrar.store(|store| store.with_unused(after))?;
    registrar.bring_up_to_date(&mut page.applications).await;
    page.applications.retain(|one| one.findings.unused.is_some());
    Ok(Json(page))
}

/// Repeats the checks of applications, stores their results, and returns the applications in the given sequence.
#[utoipa::path(post, path = "/v1/checks", tag = "desk", request_body = OriginalsQuery,
    responses((status = 200, description = "The request succeeded.", body = DossierPage), Failure))]
async fn checks(State(registrar): App, _: Desk, version: Version, body: Body) -> Reply<DossierPage> {
    let OriginalsQuery { applications } = read_json(body).await?;
    if applications.len() > CHECKS_MAX {
        return Err(malformed(format!("ask for at most {CHECKS_MAX} applications at a time")));
    }
    let stored =
        registrar.store(|store| applications.iter().map(|id| store.find(&id.to_string())).collect::<Result<_, _>>())?;
    let mut applications = Vec::from_iter(registrar.refresh(stored).await?.into_iter().map(|(dossier, _)| dossier));
    applications.iter_mut().for_each(|dossier| registrar.show_turn(dossier));
    if version.0 < InterfaceVersion::V5 {
        applications.iter_mut().for_each(Dossier::for_version_4);
    }
    Ok(Json(DossierPage { applications, ..DossierPage::default() }))
}

/// Compares one page of the cluster's holders with the licence register.
#[utoipa::path(get, path = "/v1/licences", tag = "desk",
    params(("after" = Option<String>, Query, description = "`next` of the previous page.")),
    responses((status = 200, description = "The request succeeded.", body = LicencePage), Failure))]
async fn licences(
    State(registrar): App,
    _: Desk,
    query: Result<Query<BTreeMap<String, String>>, QueryRejection>,
) -> Reply<LicencePage> {
    let after = hex::decode(query.map_err(malformed)?.0.remove("after").unwrap_or_default()).map_err(malformed)?;
    sweep::page(&registrar, (!after.is_empty()).then_some(Blob(after))).await.map(Json)
}

/// Returns the application whose identifier begins with these digits, at least eight.
#[utoipa::path(get, path = "/v1/dossiers/{id}", tag = "desk", params(("id" = String, Path)),
    responses((status = 200, description = "The request succeeded.", body = Dossier), Failure))]
async fn dossier(State(registrar): App, _: Desk, version: Version, Path(id): Path<String>) -> Reply<Dossier> {
    if id.len() < ID_DIGITS_MIN || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(malformed(format!("name an application by at least {ID_DIGITS_MIN} hexadecimal digits")));
    }
    registrar.work.notify_one();
    let mut dossier = registrar.store(|store| store.find(&id))?;
    registrar.bring_up_to_date(std::slice::from_mut(&mut dossier)).await;
    if version.0 < InterfaceVersion::V5 {
        if dossier.needs_version_5() {
            let detail = "this desk knows neither handovers nor next keys; use a later `warifu` for this application";
            return Err(Failure::request(409, ProblemCode::CheckNeeded, detail));
        }
        dossier.for_version_4();
    }
    if version.is_released() {
        dossier.for_released_client();
    }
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
    responses((status = 200, description = "The request succeeded.", body = Standing), Failure))]
async fn decide(State(registrar): App, _: Desk, version: Version, body: Body) -> Reply<Standing> {
    let signed: SignedDecision = read_json(body).await?;
    if version.is_released() && matches!(signed.decision.verdict, Verdict::Accept { checked: Some(_) }) {
        let waiting = registrar.store(|store| store.find(&signed.decision.application.to_string()))?;
        if waiting.doubts.contains(&Doubt::NewName) || !waiting.new_doubts().is_empty() {
            let detail = "this desk cannot show a holder's new name, or a doubt since the acceptance; use `warifu` 0.4.0 or later";
            return Err(Failure::request(409, ProblemCode::CheckNeeded, detail));
        }
    }
    let dossier = registrar.decide(signed).await?;
    // Such a desk declines waiting orders, and would call the refusal done whatever else is left.
    if version.is_released() && dossier.findings.leftovers.iter().any(|left| *left != Leftover::Order) {
        let detail = format!("{}; use `warifu` 0.4.0 or later for that", dossier.problem.unwrap_or_default());
        return Err(Failure::request(409, ProblemCode::CheckNeeded, detail));
    }
    Ok(version.standing(dossier.standing))
}

/// Returns the suite and the dealer of new keys.
#[utoipa::path(get, path = "/v1/key-terms", tag = "desk",
    responses((status = 200, description = "The request succeeded.", body = KeyTerms), Failure))]
async fn key_terms(State(registrar): App, _: Desk, version: Version) -> Json<KeyTerms> {
    let terms = registrar.config.keys.clone();
    Json(KeyTerms { next_keys: terms.next_keys && version.0 >= InterfaceVersion::V5, ..terms })
}

/// Lists the records of erased applications.
#[utoipa::path(get, path = "/v1/erasures", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page.")),
    responses((status = 200, description = "The request succeeded.", body = ErasurePage), Failure))]
async fn erasures(
    State(registrar): App,
    _: Desk,
    page: Result<Query<PageQuery>, QueryRejection>,
) -> Reply<ErasurePage> {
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

/// The version of the interface that a client asks for.
#[derive(Clone, Copy)]
struct Version(InterfaceVersion);

impl Version {
    fn is_released(self) -> bool {
        self.0 < InterfaceVersion::V4
    }

    fn standing(self, mut standing: Standing) -> Json<Standing> {
        if self.0 < InterfaceVersion::V5 {
            standing.for_version_4();
        }
        if self.is_released() {
            standing.for_released_client();
        }
        Json(standing)
    }
}

impl<S: Sync> FromRequestParts<S> for Version {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(Self(
            parts.headers.get(API_VERSION_HEADER).and_then(InterfaceVersion::asked_for).unwrap_or(InterfaceVersion::V1),
        ))
    }
}

/// A configured client of any role.
struct Caller(Name, Role);
/// A client with the role `desk`.
struct Desk(Name);

impl FromRequestParts<Arc<Registrar>> for Caller {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, registrar: &Arc<Registrar>) -> Result<Self, Failure> {
        let certificate = parts.extensions.get::<Arc<TlsInfo>>().and_then(|tls| tls.peer_certificates.first());
        let key = certificate.and_then(|der| spki_hash(&CertificateDer::from(der.as_slice())).ok());
        let client = registrar.clients.lock().iter().find(|client| Some(client.spki) == key).cloned();
        let unknown = || {
            Failure::request(401, ProblemCode::Unauthenticated, "connect with the certificate of a configured client")
        };
        client.map(|client| Self(client.name, client.role)).ok_or_else(unknown)
    }
}

impl FromRequestParts<Arc<Registrar>> for Desk {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, registrar: &Arc<Registrar>) -> Result<Self, Failure> {
        match Caller::from_request_parts(parts, registrar).await? {
            Caller(name, Role::Desk) => Ok(Self(name)),
            Caller(name, Role::Portal) => Err(Failure::request(
                403,
                ProblemCode::WrongRole,
                format!("client {name} is a portal, but this request is for a desk"),
            )),
        }
    }
}

/// A problem document (RFC 9457).
#[derive(Serialize, ToSchema)]
struct ProblemBody {
    #[serde(flatten)]
    problem: Problem,
    /// For a refused application: the text for the applicant in Japanese.
    #[serde(skip_serializing_if = "Option::is_none")]
    ja: Option<String>,
    /// For a refused application: its reason and particulars. Only for clients that send `warifu-api-version: 4` or later.
    #[serde(skip_serializing_if = "Option::is_none")]
    refusal: Option<Refusal>,
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        self.response(InterfaceVersion::V1)
    }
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

    fn response(self, version: InterfaceVersion) -> Response {
        let (problem, refusal) = match self {
            Self::Refused(refusal) => {
                let Refusal { reason, particulars } = &refusal;
                let status = if *reason == Reason::TooLarge { 413 } else { 422 };
                let detail = format!("{} {}", reason.texts().1, particulars.as_deref().unwrap_or_default());
                (Problem::new(status, reason.code(), Fault::Request, detail.trim_end()), Some(refusal))
            }
            Self::Unavailable(detail) | Self::Cluster(detail) => {
                tracing::warn!(detail, "cannot serve a request");
                (Problem::of(503, ProblemCode::Unavailable, Fault::Cluster, detail).retry_after(RETRY_SECONDS), None)
            }
            Self::Request { status, code, detail } => (Problem::of(status, code, Fault::Request, detail), None),
        };
        let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let ja = refusal.as_ref().map(Refusal::japanese);
        let refusal = refusal.filter(|_| version >= InterfaceVersion::V4);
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
