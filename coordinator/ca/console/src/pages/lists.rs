//! The lists of open sessions, facilities, terminals and pending bindings.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use maud::{Markup, html};
use warifu_core::directory::fold;
use warifu_desk::batch::BatchRequest;
use warifu_desk::directory::{
    self, CARD_NOTICE_MILLIS, CardRow, FacilityRow, Listing, PendingRow, Person, SessionRow, Tabular, TerminalRow,
};
use warifu_protocol::description::OrderKind;
use warifu_protocol::{Blob, CommandClass, OrderCommand};

use super::batches::prepare;
use super::holder_actions::{card_button, close_button, row_button};
use super::jobs::download;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::Download;
use crate::orders::offer_order;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Paging, ROWS_PER_PAGE, Tone, badge, day, empty, input, plain, short, subtabs, table, time};
use crate::words;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/lists/{list}", get(list).post(end))
}

/// A row of one of the lists.
pub(super) trait Listed: Tabular + Clone {
    fn headings(page: &Page) -> Vec<&'static str>;

    fn row(&self, page: &Page) -> Vec<Markup>;
}

async fn list(State(app): State<Arc<App>>, page: Page, Path(list): Path<String>) -> Reply {
    match list.as_str() {
        "sessions" => respond(&app, &page, &list, Listing::sessions(None)).await,
        "facilities" => respond(&app, &page, &list, Listing::facilities()).await,
        "terminals" => respond(&app, &page, &list, Listing::terminals(None)).await,
        "cards" => respond(&app, &page, &list, Listing::ending_cards(page.now.plus(CARD_NOTICE_MILLIS))).await,
        "pending" => respond(&app, &page, &list, Listing::pending_bindings()).await,
        _ => Err(Failure::not_found()),
    }
}

async fn end(State(app): State<Arc<App>>, Path(list): Path<String>, form: PostedForm) -> Reply {
    match list.as_str() {
        "facilities" => {
            prepare(&app, Tab::Lists, OrderKind::FacilityEnded.title(), BatchRequest::EndFacility(form.required("id")?))
        }
        "terminals" => {
            offer_order(&app, Tab::Lists, OrderCommand::RetireTerminal { terminal: form.required("id")? }, None).await
        }
        _ => Err(Failure::not_found()),
    }
}

async fn respond<T: Listed>(app: &App, page: &Page, list: &str, listing: Listing<T>) -> Reply {
    let wanted = fold(page.query.text("q"));
    let is_wanted = |row: &T| wanted.is_empty() || row.cells().iter().any(|cell| fold(cell).contains(&wanted));
    if page.query.text("format") == "csv" {
        let mut rows = listing.all(&app.client).await?;
        rows.retain(is_wanted);
        return Ok(download(Download { name: format!("{list}.csv"), bytes: directory::csv(&rows).into() }));
    }
    let after = hex::decode(page.query.text("after")).map_err(Failure::other)?;
    let after = (!after.is_empty()).then_some(Blob(after));
    // An officer who looks for a session to close must find it, wherever it is.
    let pages_max = if wanted.is_empty() { PAGES_READ_MAX } else { usize::MAX };
    let (rows, next) = listing.part(&app.client, after, is_wanted, ROWS_PER_PAGE, pages_max).await?;
    Ok(page.show(Tab::Lists, page.t("一覧", "Lists"), &view(page, list, &rows, next.as_ref())))
}

/// Renders the choice of lists, and the filter.
pub(super) fn heading(page: &Page, list: &str) -> Markup {
    let tabs = LISTS
        .map(|(key, japanese, english)| (format!("/lists/{key}"), page.t(japanese, english).to_owned(), key == list));
    html! {
        (subtabs(tabs))
        form.actions.spaced.narrow role="search" {
            (input(page.t("名前や ID で絞り込む", "Filter by name or identifier"), "search", "q", &page.query))
            button.secondary { (page.t("絞り込む", "Filter")) }
        }
    }
}

/// Renders a part of a list. `next` is the position of the rest.
pub(super) fn view<T: Listed>(page: &Page, list: &str, rows: &[T], next: Option<&Blob>) -> Markup {
    let (paging, total) = (Paging::of(&page.query, rows.len()), rows.len());
    let is_first = page.query.text("after").is_empty();
    let is_whole = is_first && next.is_none();
    let count = if is_whole {
        page.t(format!("{total} 件"), format!("{total} found"))
    } else {
        page.t(
            format!("一覧のこの部分に {total} 件（CSV は全件）"),
            format!("{total} in this part of the list; the CSV file has all"),
        )
    };
    let mut query = page.query.clone();
    query.set("page", "");
    html! {
        (heading(page, list))
        @if rows.is_empty() && is_whole { (empty(page.t("該当するものはありません。", "There are none."))) } @else {
            div.actions.apart {
                p role="status" { (count) }
                a href=(page.link("format", "csv")) download { (page.t("CSV で保存", "Save as CSV")) }
            }
            @if !rows.is_empty() { (table(&T::headings(page), paging.rows(rows).map(|row| row.row(page)))) }
            (paging.links(page.language, &page.path, &page.query))
        }
        @if !is_whole {
            nav.paging aria-label=(page.t("一覧の部分", "Parts of the list")) {
                @if !is_first { a.button.secondary href=(query.link(&page.path, "after", "")) { (page.t("最初の部分へ", "First part")) } }
                @if let Some(next) = next {
                    a.button.secondary href=(query.link(&page.path, "after", &hex::encode(next.as_slice()))) { (page.t("次の部分へ", "Next part")) }
                }
            }
        }
        @if list == "terminals" { (super::clients::terminal_form(page)) }
    }
}

impl Listed for SessionRow {
    fn headings(page: &Page) -> Vec<&'static str> {
        page.t(
            ["加入者", "施設", "端末", "開始", "期限", "操作"],
            ["Holder", "Facility", "Terminal", "From", "Until", "Action"],
        )
        .into()
    }

    fn row(&self, page: &Page) -> Vec<Markup> {
        vec![
            person(&self.person),
            named(self.facility_name.as_deref(), html! { (self.facility) }),
            named(self.terminal_name.as_deref(), short(&self.terminal)),
            time(self.not_before),
            time(self.not_after),
            close_button(page, self.session),
        ]
    }
}

impl Listed for FacilityRow {
    fn headings(page: &Page) -> Vec<&'static str> {
        page.t(["施設", "状態", "操作"], ["Facility", "State", "Action"]).into()
    }

    fn row(&self, page: &Page) -> Vec<Markup> {
        let (state, action) = match self.ended_at {
            Some(at) => (html! { (badge(Tone::Neutral, page.t("廃止", "Ended"))) " " (day(at)) }, html! {}),
            None => (
                in_use(page),
                row_button(
                    page,
                    CommandClass::Facility,
                    "/lists/facilities",
                    ("id", self.facility.as_str()),
                    page.t("廃止する", "End"),
                ),
            ),
        };
        vec![named(self.name.as_deref(), html! { (self.facility) }), state, action]
    }
}

impl Listed for TerminalRow {
    fn headings(page: &Page) -> Vec<&'static str> {
        page.t(["端末", "施設", "状態", "操作"], ["Terminal", "Facility", "State", "Action"]).into()
    }

    fn row(&self, page: &Page) -> Vec<Markup> {
        let retire = || {
            row_button(
                page,
                CommandClass::Facility,
                "/lists/terminals",
                ("id", &self.terminal.to_string()),
                page.t("廃止する", "Retire"),
            )
        };
        let (state, action) = match (self.retired, self.facility_ended) {
            (true, _) => (badge(Tone::Neutral, page.t("廃止", "Retired")), html! {}),
            (false, true) => (badge(Tone::Neutral, page.t("施設が廃止済み", "Facility ended")), retire()),
            (false, false) => (in_use(page), retire()),
        };
        let facility = named(self.facility_name.as_deref(), html! { (self.facility) });
        vec![named(self.name.as_deref(), short(&self.terminal)), facility, state, action]
    }
}

impl Listed for PendingRow {
    fn headings(page: &Page) -> Vec<&'static str> {
        page.t(["加入者", "カード", "発効日時", "操作"], ["Holder", "Card", "Takes effect", "Action"]).into()
    }

    fn row(&self, page: &Page) -> Vec<Markup> {
        vec![
            person(&self.person),
            named(Some(words::card(page.language, self.kind)), short(&self.card)),
            time(self.effective_at),
            card_button(
                page,
                (self.person.credential, &self.person.holder),
                "suspend-card",
                self.card,
                page.t("取り消す", "Cancel"),
            ),
        ]
    }
}

impl Listed for CardRow {
    fn headings(page: &Page) -> Vec<&'static str> {
        page.t(["加入者", "カード", "状態", "予備のカード"], ["Holder", "Card", "State", "Spare card"]).into()
    }

    fn row(&self, page: &Page) -> Vec<Markup> {
        vec![
            person(&self.person),
            named(Some(words::card(page.language, self.status.kind)), short(&self.status.card)),
            words::card_validity(page.language, Some(&self.status), page.now),
            plain(if self.has_spare { page.t("あり", "yes") } else { page.t("なし", "no") }),
        ]
    }
}

fn person(Person { credential, holder, common_name, kanji }: &Person) -> Markup {
    html! { a href={ "/holders/" (credential) } { (plain(kanji.as_ref().unwrap_or(common_name))) } div.quiet { (holder) } }
}

fn named(name: Option<&str>, id: Markup) -> Markup {
    match name {
        Some(name) => html! { (plain(name)) div.quiet { (id) } },
        None => id,
    }
}

fn in_use(page: &Page) -> Markup {
    badge(Tone::Good, page.t("有効", "In use"))
}

/// Calls for one part of a list, each over 1,000 records. Where few records give a row, the part then stays short.
const PAGES_READ_MAX: usize = 8;

const LISTS: [(&str, &str, &str); 6] = [
    ("sessions", "セッション", "Open sessions"),
    ("facilities", "施設", "Facilities"),
    ("terminals", "端末", "Terminals"),
    ("clients", "クライアント", "Clients"),
    ("pending", "発効待ちのカード", "Pending cards"),
    ("cards", "更新が必要なカード", "Cards to renew"),
];
