//! Reads of the registry.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use warifu_api::limits::{CREDENTIALS_PAGE_DEFAULT, CREDENTIALS_PAGE_MAX};
use warifu_api::{
    CeremonyAnswer, CredentialAnswer, CredentialEvent, CredentialView, CredentialsAnswer, CredentialsQuery, CrlsAnswer,
    CsrAnswer, CsrQuery, HistoryAnswer, KeyReceiptsAnswer, OfficersAnswer, Problem, ProblemCode, RevocationsAnswer,
    RevocationsBody, VersionAnswer,
};
use warifu_pki::Certificate;
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::{self, ObjectRef, Read, RevocationQuery};
use warifu_protocol::{CeremonyId, CredentialId, Fault, ObjectVersion, ParseIdError, Refusal};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Authority, Caller, Reader};
use super::problem_response::{Reply, malformed};
use crate::signing::{csr, next_csr};

/// Returns a page of credentials in ascending order.
#[utoipa::path(get, path = "/v1/credentials", tag = "registry", params(("after" = Option<CredentialId>, Query), ("limit" = Option<u16>, Query, minimum = 1, maximum = 1000)),
    responses((status = 200, body = CredentialsAnswer)))]
pub(super) async fn credentials(
    State(app): State<Arc<App>>,
    _: Caller<Reader>,
    Query(query): Query<CredentialsQuery>,
) -> Reply<CredentialsAnswer> {
    let limit = query.limit.unwrap_or(CREDENTIALS_PAGE_DEFAULT);
    if limit == 0 || limit > CREDENTIALS_PAGE_MAX {
        return Err(malformed(format!("`limit` must be 1 to {CREDENTIALS_PAGE_MAX}")).into());
    }
    let page: Vec<wire::CredentialView> =
        app.nodes.read(Read::Credentials { after: query.after, limit }).await?.unwrap_or_default();
    let next = page.last().filter(|_| page.len() >= usize::from(limit)).map(|view| view.credential);
    Ok(Json(CredentialsAnswer { credentials: page.into_iter().map(CredentialView::from).collect(), next }))
}

/// Returns one credential.
#[utoipa::path(get, path = "/v1/credentials/{credential}", tag = "registry", params(("credential" = CredentialId, Path)),
    responses((status = 200, body = CredentialAnswer)))]
pub(super) async fn credential(
    State(app): State<Arc<App>>,
    _: Caller<Reader>,
    Path(credential): Path<CredentialId>,
) -> Reply<CredentialAnswer> {
    let credential = app.views.credential(credential).await?;
    Ok(Json(CredentialAnswer { credential: credential.into() }))
}

/// Returns the history of a credential.
#[utoipa::path(get, path = "/v1/credentials/{credential}/history", tag = "registry", params(("credential" = CredentialId, Path)),
    responses((status = 200, body = HistoryAnswer)))]
pub(super) async fn credential_history(
    State(app): State<Arc<App>>,
    _: Caller<Reader>,
    Path(credential): Path<CredentialId>,
) -> Reply<HistoryAnswer> {
    match app.nodes.read::<Vec<warifu_protocol::CredentialEvent>>(Read::History(credential)).await? {
        Some(events) if !events.is_empty() => {
            Ok(Json(HistoryAnswer { credential, events: events.into_iter().map(CredentialEvent::from).collect() }))
        }
        _ => Err(Problem::from(&Refusal::CredentialUnknown { credential }).into()),
    }
}

/// Returns the credential's CSR, signed by its key in use. With `next=true` it is the CSR of its next key.
#[utoipa::path(get, path = "/v1/credentials/{credential}/csr", tag = "ca", params(("credential" = CredentialId, Path), ("next" = Option<bool>, Query)),
    responses((status = 200, body = CsrAnswer)))]
pub(super) async fn credential_csr(
    State(app): State<Arc<App>>,
    _: Caller<Authority>,
    Path(credential): Path<CredentialId>,
    Query(query): Query<CsrQuery>,
) -> Reply<CsrAnswer> {
    Ok(Json(if query.next {
        next_csr(&app.nodes, &app.views, credential).await?
    } else {
        csr(&app.nodes, &app.views, credential).await?
    }))
}

/// Returns the nodes' receipts for the destruction of one former or cancelled key, which is named by its handle.
#[utoipa::path(get, path = "/v1/keys/{key}/receipts", tag = "registry", params(("key" = CredentialId, Path)),
    responses((status = 200, body = KeyReceiptsAnswer)))]
pub(super) async fn key_receipts(
    State(app): State<Arc<App>>,
    _: Caller<Reader>,
    Path(key): Path<CredentialId>,
) -> Reply<KeyReceiptsAnswer> {
    Ok(Json(KeyReceiptsAnswer { receipts: app.nodes.key_receipts(key).await }))
}

/// Returns the version of an object, which the next order that changes it must name.
#[utoipa::path(get, path = "/v1/objects/{kind}/{id}/version", tag = "registry", params(("kind" = String, Path, pattern = "^(credential|facility|terminal|client|cluster)$"), ("id" = String, Path)),
    responses((status = 200, body = VersionAnswer)))]
pub(super) async fn object_version(
    State(app): State<Arc<App>>,
    _: Caller<Reader>,
    Path((kind, id)): Path<(String, String)>,
) -> Reply<VersionAnswer> {
    let invalid = |error: ParseIdError| malformed(error.to_string());
    let object = match kind.as_str() {
        "credential" => ObjectRef::Credential(id.parse().map_err(invalid)?),
        "facility" => ObjectRef::Facility(id.parse().map_err(|_| malformed("the id is not a valid facility name"))?),
        "client" => ObjectRef::Client(id.parse().map_err(|_| malformed("the id is not a valid client name"))?),
        "cluster" => match id.as_str() {
            "roster" => ObjectRef::Roster,
            "policy" => ObjectRef::Policy,
            "anchors" => ObjectRef::Anchors,
            _ => return Err(malformed("the id of a `cluster` object must be `roster`, `policy` or `anchors`").into()),
        },
        "terminal" => ObjectRef::Terminal(id.parse().map_err(invalid)?),
        _ => {
            return Err(malformed(
                "the kind of object must be `credential`, `facility`, `terminal`, `client` or `cluster`",
            )
            .into());
        }
    };
    let version = app.nodes.read(Read::ObjectVersion(object)).await?.unwrap_or(ObjectVersion(0));
    Ok(Json(VersionAnswer { version }))
}

/// Returns a ceremony.
#[utoipa::path(get, path = "/v1/ceremonies/{ceremony}", tag = "registry", params(("ceremony" = CeremonyId, Path)),
    responses((status = 200, body = CeremonyAnswer)))]
pub(super) async fn ceremony(
    State(app): State<Arc<App>>,
    _: Caller<Reader>,
    Path(ceremony): Path<CeremonyId>,
) -> Reply<CeremonyAnswer> {
    match app.nodes.read(Read::Ceremony(ceremony)).await? {
        Some(ceremony) => Ok(Json(CeremonyAnswer { ceremony })),
        None => Err(Problem::of(
            404,
            ProblemCode::CeremonyUnknown,
            Fault::Request,
            "no node knows this ceremony; use the identifier from the response to the order that started it",
        )
        .into()),
    }
}

/// Returns the active CRLs.
#[utoipa::path(get, path = "/v1/crls", tag = "registry", responses((status = 200, body = CrlsAnswer)))]
pub(super) async fn crls(State(app): State<Arc<App>>, _: Caller<Reader>) -> Reply<CrlsAnswer> {
    Ok(Json(CrlsAnswer { crls: app.nodes.read(Read::Crls).await?.unwrap_or_default() }))
}

/// Looks certificates up in the active CRLs.
#[utoipa::path(post, path = "/v1/revocations", tag = "registry", request_body = RevocationsBody,
    responses((status = 200, body = RevocationsAnswer)))]
pub(super) async fn revocations(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    body: UnreadBody,
) -> Reply<RevocationsAnswer> {
    let Received { value, .. } = body.json::<RevocationsBody>(&app, &caller.client).await?;
    let results = app.nodes.read(Read::Revocations(sound_queries(value)?)).await?;
    Ok(Json(RevocationsAnswer { results: results.ok_or_else(unsound_queries)? }))
}

pub(super) fn sound_queries(
    RevocationsBody { certificates }: RevocationsBody,
) -> Result<Vec<RevocationQuery>, Problem> {
    let fits = |query: &RevocationQuery| Certificate::parse(query.certificate.as_slice()).is_ok();
    let is_sound = certificates.len() <= REVOCATION_QUERIES_MAX && certificates.iter().all(fits);
    if is_sound { Ok(certificates) } else { Err(unsound_queries()) }
}

fn unsound_queries() -> Problem {
    malformed(format!("the request must contain at most {REVOCATION_QUERIES_MAX} certificates, each in DER"))
}

/// Returns the current officers and policy.
#[utoipa::path(get, path = "/v1/officers", tag = "registry", responses((status = 200, body = OfficersAnswer)))]
pub(super) async fn officers(State(app): State<Arc<App>>, _: Caller<Reader>) -> Json<OfficersAnswer> {
    let cluster = app.nodes.cluster();
    Json(OfficersAnswer { officers: cluster.officers.clone(), policy: cluster.policy.clone() })
}
