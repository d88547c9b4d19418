//! The routes by which a desk follows notices and the requests to the CA.

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use serde::Deserialize;
use warifu_application::{CaRequestPage, ContactAnswer, UnsentNotices};
use warifu_protocol::CredentialId;

use super::{App, Desk, Page, Reply, malformed};
use crate::error::Failure;

/// Returns the address to which a holder's notices go. The request is logged.
#[utoipa::path(get, path = "/v1/contacts/{credential}", tag = "desk", params(("credential" = String, Path)),
    responses((status = 200, description = "The request succeeded.", body = ContactAnswer), Failure))]
pub(super) async fn contact(
    State(registrar): App,
    Desk(client): Desk,
    Path(credential): Path<String>,
) -> Reply<ContactAnswer> {
    let credential: CredentialId = credential.parse().map_err(malformed)?;
    let contact = registrar.store(|store| store.known_contact(credential))?;
    tracing::info!(%credential, %client, "sent a holder's contact");
    Ok(Json(ContactAnswer { contact }))
}

/// Lists the notices for which the command has failed, oldest first. They have contacts, so the request is logged.
#[utoipa::path(get, path = "/v1/unsent-notices", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page.")),
    responses((status = 200, description = "The request succeeded.", body = UnsentNotices), Failure))]
pub(super) async fn unsent_notices(State(registrar): App, Desk(client): Desk, page: Page) -> Reply<UnsentNotices> {
    let after = page.map_err(malformed)?.0.after;
    let unsent = registrar.store(|store| store.unsent(after))?;
    let contacts = unsent.notices.iter().filter(|notice| notice.contact.is_some()).count();
    if contacts > 0 {
        tracing::info!(contacts, %client, "sent the contacts of unsent notices");
    }
    Ok(Json(unsent))
}

#[derive(Deserialize)]
pub(super) struct RequestQuery {
    #[serde(default)]
    after: i64,
    credential: Option<CredentialId>,
}

/// Lists the certificates of next keys and the revocations that the registrar asks of the CA without an application,
/// until the cluster has their result.
#[utoipa::path(get, path = "/v1/ca-requests", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page."),
        ("credential" = Option<String>, Query, description = "Only those of this credential.")),
    responses((status = 200, description = "The request succeeded.", body = CaRequestPage), Failure))]
pub(super) async fn ca_requests(
    State(registrar): App,
    _: Desk,
    query: Result<Query<RequestQuery>, QueryRejection>,
) -> Reply<CaRequestPage> {
    let Query(RequestQuery { after, credential }) = query.map_err(malformed)?;
    registrar.work.notify_one();
    registrar.store(|store| store.ca_requests(credential, after)).map(Json)
}
