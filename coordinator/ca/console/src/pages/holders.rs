//! The search for holders.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_desk::directory::{self, HolderPage, HolderRow, Search};
use warifu_desk::person::left_out_by;
use warifu_pages::text;
use warifu_protocol::Blob;
use warifu_protocol::wire::CredentialState;

use super::jobs::download;
use super::keys;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::fields::{Fields, encode};
use crate::jobs::Download;
use crate::page::{Page, Tab};
use crate::widgets::{Tone, badge, day, empty, plain, remarks, select, table, whole};
use crate::words;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/holders", get(find)).route("/holders.csv", get(export))
}

async fn find(State(app): State<Arc<App>>, page: Page) -> Reply {
    let found = async {
        let after = hex::decode(page.query.text("after")).map_err(Failure::other)?;
        let after = (!after.is_empty()).then_some(Blob(after));
        Ok(directory::find_filtered(
            &app.client,
            &search(&page.query)?,
            &keys::filter(&page.query)?,
            after,
            ROWS_PER_PAGE,
        )
        .await?)
    };
    let mut found: Result<HolderPage, Failure> = found.await;
    if let Ok(found) = &mut found {
        directory::drop_ended_cards(&app.client, &mut found.holders).await;
    }
    let content = view(&page, &found);
    Ok(page.show(Tab::Holders, page.t("加入者", "Holders"), &content))
}

async fn export(State(app): State<Arc<App>>, query: Fields) -> Reply {
    let mut found =
        directory::find_all_filtered(&app.client, &search(&query)?, &keys::filter(&query)?, EXPORTED_MAX).await?;
    if found.next.is_some() {
        return Err(Failure::input(text!(
            "一度に保存できるのは {EXPORTED_MAX} 件までです。条件を絞ってください。",
            "One file takes at most {EXPORTED_MAX} holders. Narrow the search.",
        )));
    }
    directory::drop_ended_cards(&app.client, &mut found.holders).await;
    Ok(download(Download { name: "holders.csv".to_owned(), bytes: directory::csv(&found.holders).into() }))
}

fn search(query: &Fields) -> Result<Search, Failure> {
    Ok(Search {
        text: query.text("q").to_owned(),
        states: STATES.into_iter().filter(|state| state.to_string() == query.text("state")).collect(),
        suite: query.optional("suite")?,
        ends_before: query.start("ends")?,
        without_card: !query.text("without-card").is_empty(),
    })
}

pub(super) fn view(page: &Page, found: &Result<HolderPage, Failure>) -> Markup {
    let (query, any) = (&page.query, (String::new(), page.t("すべて", "Any")));
    let states = STATES.map(|state| (state.to_string(), words::state(page.language, state)));
    html! {
        form.card.actions role="search" action="/holders" {
            label.field.wide {
                (page.t("氏名（旧姓も）、ID、登録番号、シリアル番号", "Name, identifier or number, present or former"))
                input type="search" name="q" placeholder="髙橋 / たかはし / Takahashi" value=(query.text("q")) autofocus[query.text("after").is_empty()];
            }
            (select(page.t("状態", "State"), "state", query, [any].into_iter().chain(states)))
            (keys::search_fields(page))
            label.check {
                input type="checkbox" name="without-card" checked[!query.text("without-card").is_empty()];
                " " (page.t("カードなし", "Without a card"))
            }
            button { (page.t("検索", "Search")) }
        }
        @if page.can_enrol() { p { a href="/enrol" { (page.t("加入者を 1 名登録", "Enrol one holder")) } } }
        @if let (Ok(search), Ok(filter)) = (search(query), keys::filter(query)) {
            (remarks(Tone::Info, page.language, left_out_by(&search, &filter).as_slice()))
        }
        @match found {
            Err(failure) => { (page.failure(failure)) }
            Ok(found) if found.holders.is_empty() => {
                (empty(page.t("該当する加入者はいません。", "No holder matches.")))
                p { a href={ "/search?q=" (encode(query.text("q"))) } { (page.t("申請や指示から探す", "Search the applications and orders")) } }
            }
            Ok(found) => { (results(page, found)) }
        }
    }
}

pub(super) fn rows(page: &Page, holders: &[HolderRow]) -> Markup {
    let headings = page.t(
        ["氏名", "ID", "登録番号", "状態", "鍵の種類", "証明書の期限", "カード"],
        ["Name", "Identifier", "Number", "State", "Suite", "Certificate ends", "Cards"],
    );
    let row = |row: &HolderRow| {
        let ends_soon = row.certificate_ends.is_some_and(|end| end < page.now.plus(RENEWAL_NOTICE_MILLIS))
            && !matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed);
        vec![
            html! {
                a href={ "/holders/" (row.credential) } { (plain(row.name())) }
                @if row.kanji.is_some() { div.quiet { (row.subject.common_name()) } }
            },
            whole(&row.holder),
            whole(&row.subject.serial_number()),
            if row.state == CredentialState::Active && row.cards.is_empty() {
                badge(Tone::Warning, page.t("使えるカードなし", "No usable card"))
            } else {
                words::state_badge(page.language, row.state)
            },
            whole(&row.suite.as_deref().unwrap_or_default()),
            html! {
                @if let Some(end) = row.certificate_ends { (day(end)) }
                @if ends_soon { " " (badge(Tone::Warning, page.t("要更新", "Renew"))) }
            },
            html! { (row.cards.len()) },
        ]
    };
    table(&headings, holders.iter().map(row))
}

fn results(page: &Page, HolderPage { holders, total, next }: &HolderPage) -> Markup {
    html! {
        div.actions.apart {
            p #total role="status" { (page.t(format!("{total} 件"), format!("{total} found"))) }
            a href=(page.query.link("/holders.csv", "after", "")) download { (page.t("CSV で保存", "Save as CSV")) }
        }
        (rows(page, holders))
        nav.paging aria-label=(page.t("ページ", "Pages")) {
            @if !page.query.text("after").is_empty() { a.button.secondary href=(page.link("after", "")) { (page.t("最初へ", "First")) } }
            @if let Some(next) = next {
                a.button.secondary rel="next" href=(page.link("after", &hex::encode(next.as_slice()))) { (page.t("次へ", "Next")) }
            }
        }
    }
}

const STATES: [CredentialState; 7] = [
    CredentialState::Active,
    CredentialState::Generated,
    CredentialState::Certified,
    CredentialState::Suspended,
    CredentialState::Revoked,
    CredentialState::Destroyed,
    CredentialState::Generating,
];
const ROWS_PER_PAGE: u16 = 50;
/// The rows of one sheet in Excel.
const EXPORTED_MAX: usize = 1_048_575;
/// A certificate that ends within 30 days is marked.
const RENEWAL_NOTICE_MILLIS: u64 = 30 * 24 * 60 * 60 * 1000;
