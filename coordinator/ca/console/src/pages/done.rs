//! The work list's tab for what is done: orders and applications that have ended.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_application::DossierPage;
use warifu_desk::directory::HolderRow;
use warifu_desk::inbox::Item;
use warifu_protocol::CredentialId;

use super::{application, applications, inbox, search, work};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::orders::holders_of;
use crate::page::{Page, Tab};
use crate::widgets::{Paging, Tone, empty, remarks, subtabs};

/// The inbox's latest changes whose ended orders are listed at first. An order takes about three, so they fill one call.
const RECENT_CHANGES: u64 = 768;
/// Each request for earlier orders looks this many times as far back.
const EARLIER_FACTOR: u64 = 4;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/done", get(list))
}

/// The open orders and the latest that have ended, in batches, the latest first.
pub(super) struct RecentOrders {
    pub(super) batches: Vec<Vec<Item>>,
    /// If ended orders are left out, the number of changes that shows more of them.
    pub(super) earlier: Option<u64>,
}

impl RecentOrders {
    pub(super) async fn read(app: &App, page: &Page) -> Result<Self, Failure> {
        let changes = page.query.optional("changes")?.unwrap_or(RECENT_CHANGES).max(RECENT_CHANGES);
        let (items, is_whole) = app.inbox().await?.list_recent(changes).await?;
        Ok(Self {
            batches: inbox::batches(items),
            earlier: (!is_whole).then(|| changes.saturating_mul(EARLIER_FACTOR)),
        })
    }

    /// Looks up the holders whom the chosen page names.
    pub(super) async fn holders(&self, app: &App, page: &Page) -> BTreeMap<CredentialId, HolderRow> {
        let shown = Paging::of(&page.query, self.batches.len()).rows(&self.batches);
        holders_of(&app.known_desk(), &Vec::from_iter(shown.filter_map(|batch| batch[0].credential))).await
    }

    pub(super) fn view(&self, page: &Page, holders: &BTreeMap<CredentialId, HolderRow>) -> Markup {
        let paging = Paging::of(&page.query, self.batches.len());
        html! {
            @if self.batches.is_empty() { (empty(page.t("最近の指示には、該当するものがありません。", "There is none among the latest orders."))) }
            @else { (inbox::rows(page, paging.rows(&self.batches), holders)) }
            (paging.links(page.language, &page.path, &page.query))
            @if let Some(changes) = self.earlier {
                p { a href=(page.link("changes", &changes.to_string())) { (page.t("これより前の指示も表示", "Show earlier orders too")) } }
            }
        }
    }
}

async fn list(State(app): State<Arc<App>>, page: Page) -> Reply {
    let of_applications = page.query.text("topic") == "application";
    let content = if of_applications {
        let after = page.query.optional("after")?.unwrap_or(0);
        applications_view(&page, &applications::registrar(&app)?.ended(after).await?)
    } else {
        let mut orders = RecentOrders::read(&app, &page).await?;
        orders.batches.retain(|batch| batch.iter().all(|item| !item.state.is_open()));
        orders.view(&page, &orders.holders(&app, &page).await)
    };
    let orders = ("/done".to_owned(), page.t("指示", "Orders").to_owned(), !of_applications);
    let applications =
        ("/done?topic=application".to_owned(), page.t("申請", "Applications").to_owned(), of_applications);
    let tabs = subtabs([orders].into_iter().chain(app.registrar.is_some().then_some(applications)));
    let content = html! { (search::form(&page)) (work::trays(&page, None)) div.topics { (tabs) } (content) };
    Ok(page.show(Tab::Work, page.t("作業一覧", "Work list"), &content))
}

/// Renders one page of the registrar's, with a link to its next.
pub(super) fn applications_view(page: &Page, found: &DossierPage) -> Markup {
    let paging = Paging::of(&page.query, found.applications.len());
    let mut first_page = page.query.clone();
    first_page.set("page", "");
    html! {
        (remarks(Tone::Bad, page.language, &Vec::from_iter(found.warnings())))
        @if found.applications.is_empty() { (empty(page.t("該当する申請はありません。", "There are no such applications."))) }
        @else { (application::rows(page, paging.rows(&found.applications))) }
        (paging.links(page.language, &page.path, &page.query))
        @if let Some(after) = found.next {
            p { a href=(first_page.link(&page.path, "after", &after.to_string())) { (page.t("申請の続きを見る", "Further applications")) } }
        }
    }
}
