//! The one search for holders, applications, orders and the officers who approved them. A part that fails hides no other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_core::directory::has_words;
use warifu_desk::directory::{self, HolderPage, Search};
use warifu_desk::inbox::Item;
use warifu_desk::work::Gap;
use warifu_pages::{Text, text};
use warifu_protocol::key_directory::KeyFilter;
use warifu_protocol::{CredentialId, Reference};

use super::done::{RecentOrders, applications_view};
use super::holders;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::fields::encode;
use crate::page::{Page, Tab};
use crate::widgets::{empty, input, table, whole};
use crate::words;

/// The holders that are shown, and whose orders are found by their names. A link leads to all.
const HOLDERS_MAX: u16 = 20;
/// The time for each part. The registrar's own search ends sooner, and offers to go on.
const PART_DEADLINE: Duration = Duration::from_secs(15);

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/search", get(find))
}

pub(super) fn form(page: &Page) -> Markup {
    let label = page.t("加入者、申請、指示、担当者を探す", "Find a holder, an application, an order or an officer");
    html! {
        form.actions.spaced.narrow role="search" action="/search" {
            (input(label, "search", "q", &page.query))
            button.secondary { (page.t("検索", "Search")) }
        }
    }
}

async fn find(State(app): State<Arc<App>>, page: Page) -> Reply {
    let (words, title) = (page.query.text("q"), page.t("検索", "Search"));
    if words.is_empty() {
        return Ok(page.show(Tab::Work, title, &form(&page)));
    }
    let (search, filter) = (Search { text: words.to_owned(), ..Search::default() }, KeyFilter::default());
    let holders = async { Ok(directory::find_filtered(&app.client, &search, &filter, None, HOLDERS_MAX).await?) };
    let applications = async {
        let Some(registrar) = &app.registrar else { return Ok(empty(Gap::NoRegistrar.text().get(page.language))) };
        let found = registrar.search(&[], words, page.query.optional("after")?.unwrap_or(0)).await?;
        Ok(applications_view(&page, &found))
    };
    let (mut holders, applications, orders) =
        tokio::join!(in_time(holders), in_time(applications), in_time(RecentOrders::read(&app, &page)));
    if let Ok(found) = &mut holders {
        directory::drop_ended_cards(&app.client, &mut found.holders).await;
    }
    let named = BTreeSet::from_iter(holders.iter().flat_map(|found| &found.holders).map(|row| row.credential));
    let orders = match orders {
        Ok(mut orders) => {
            orders.batches.retain(|batch| batch.iter().any(|item| is_found(item, words, &named)));
            Ok(orders.view(&page, &orders.holders(&app, &page).await))
        }
        Err(failure) => Err(failure),
    };
    let part = |heading: &str, found: Result<Markup, Failure>| {
        html! { h2 { (heading) } (found.unwrap_or_else(|failure| page.failure(&failure))) }
    };
    let content = html! {
        (form(&page))
        (part(page.t("加入者", "Holders"), holders.map(|found| holders_view(&page, &found))))
        (part(page.t("申請", "Applications"), applications))
        (officers(&page, words))
        (part(page.t("指示", "Orders"), orders))
    };
    Ok(page.show(Tab::Work, title, &content))
}

async fn in_time<T>(part: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let late = || {
        Failure::input(text!(
            "時間内に応答がないため、検索できていません。",
            "No answer came in time, so this was not searched."
        ))
    };
    tokio::time::timeout(PART_DEADLINE, Box::pin(part)).await.unwrap_or_else(|_| Err(late()))
}

/// Returns true if the order is about one of the `holders`, or has the words in its text, its references or its officers.
fn is_found(item: &Item, words: &str, holders: &BTreeSet<CredentialId>) -> bool {
    let Text { ja, en } = words::kind(&item.kind);
    let mut fields = vec![ja, en, Reference::of(item.digest).to_string(), Reference::of(item.batch).to_string()];
    fields.extend(item.posted_by.iter().chain(&item.approved_by).map(ToString::to_string));
    fields.extend(item.order.iter().flat_map(|order| order.0.body.describe()));
    item.credentials().iter().any(|credential| holders.contains(credential)) || has_words(&fields, words)
}

fn holders_view(page: &Page, found: &HolderPage) -> Markup {
    let total = found.total;
    html! {
        @if found.holders.is_empty() { (empty(page.t("該当する加入者はいません。", "No holder matches."))) }
        @else { (holders::rows(page, &found.holders)) }
        @if found.next.is_some() {
            p { a href={ "/holders?q=" (encode(page.query.text("q"))) } { (page.t(format!("{total} 名すべてを見る"), format!("Show all {total}"))) } }
        }
    }
}

fn officers(page: &Page, words: &str) -> Markup {
    let found = Vec::from_iter(page.cluster.officers.iter().filter(|officer| has_words(&[officer.id.as_str()], words)));
    let rows = found.iter().map(|officer| vec![whole(&officer.id), whole(&words::role(page.language, officer.role))]);
    html! {
        @if !found.is_empty() {
            h2 { (page.t("担当者", "Officers")) }
            (table(&page.t(["ID", "役割"], ["Identifier", "Role"]), rows))
        }
    }
}
