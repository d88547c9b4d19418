//! The lists from which the work list is made.

use axum::Json;
use axum::extract::State;
use warifu_application::{DossierPage, Queue};

use super::{App, Desk, Page, Reply, malformed};
use crate::error::Failure;

/// Lists the open applications, the most urgent first, and accounts for those on the other pages.
#[utoipa::path(get, path = "/v1/queue", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page.")),
    responses((status = 200, description = "The request succeeded.", body = Queue), Failure))]
pub(super) async fn queue(State(registrar): App, _: Desk, page: Page) -> Reply<Queue> {
    let after = usize::try_from(page.map_err(malformed)?.0.after).map_err(malformed)?;
    registrar.work.notify_one();
    while registrar.store(|store| store.rank_some())? {}
    let mut queue = registrar.store(|store| store.open_applications(after))?;
    registrar.bring_up_to_date(&mut queue.page.applications).await;
    Ok(Json(queue))
}

/// Lists the applications that are done or refused, the latest first.
#[utoipa::path(get, path = "/v1/ended", tag = "desk",
    params(("after" = Option<i64>, Query, description = "`next` of the previous page.")),
    responses((status = 200, description = "The request succeeded.", body = DossierPage), Failure))]
pub(super) async fn ended(State(registrar): App, _: Desk, page: Page) -> Reply<DossierPage> {
    let before = page.map_err(malformed)?.0.after;
    let mut page = registrar.store(|store| store.ended(before))?;
    registrar.bring_up_to_date(&mut page.applications).await;
    Ok(Json(page))
}
