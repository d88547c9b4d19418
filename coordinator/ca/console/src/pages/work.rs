//! The first page: the work list.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_desk::directory::csv;
use warifu_desk::renewal::OwedRevocation;
use warifu_desk::work::{Extent, Gap, Row, Step, Target, Topic, WorkList};
use warifu_protocol::UnixMillis;
use warifu_protocol::credential_history::{DuePlace, Duty};

use super::jobs::download;
use super::overview;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::fields::encode;
use crate::jobs::Download;
use crate::page::{Page, Tab};
use crate::widgets::{Paging, Tone, badge, banner, day, empty, input, plain, remarks, subtabs, table};

const REVOCATIONS: Topic = Topic::Holders(Duty::Revocation);

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/", get(list)).route("/revocations.csv", get(revocations))
}

async fn list(State(app): State<Arc<App>>, page: Page) -> Reply {
    let place = page.query.optional("at")?.zip(page.query.optional("after")?);
    let after = place.map(|(at, credential)| DuePlace { at: UnixMillis(at), credential });
    let extent = match page.query.text("topic") {
        "" => Extent::First,
        word => Extent::Only(Topic::all().find(|topic| topic.word() == word).ok_or_else(Failure::not_found)?, after),
    };
    let (list, alerts) = tokio::join!(app.work(extent), overview::alerts(&app, &page));
    let page = Page { waiting: app.waiting(), ..page };
    Ok(page.show(Tab::Work, page.t("作業一覧", "Work list"), &html! { (alerts) (view(&page, &list)) }))
}

async fn revocations(State(app): State<Arc<App>>) -> Reply {
    let owed = OwedRevocation::all(&app.sites).await?;
    Ok(download(Download { name: "revocations.csv".to_owned(), bytes: csv(&owed).into() }))
}

pub(super) fn view(page: &Page, list: &WorkList) -> Markup {
    let mut rows = Vec::from_iter(&list.rows);
    rows.sort_by_key(|row| !row.is_for(&page.officer.id));
    let paging = Paging::of(&page.query, rows.len());
    let (own, others): (Vec<&Row>, Vec<&Row>) =
        paging.rows(&rows).copied().partition(|row| row.is_for(&page.officer.id));
    let count = list.count_for(&page.officer.id);
    let rest = rows.len() - count;
    let more = if list.gaps.is_empty() { "" } else { "+" };
    html! {
        (gaps(page, &list.gaps))
        form.actions.spaced.narrow role="search" action="/holders" {
            (input(page.t("加入者を探す（氏名、番号）", "Find a holder by name or number"), "search", "q", &page.query))
            button.secondary { (page.t("検索", "Search")) }
        }
        (topics(page, list))
        h2 { (page.t("あなたの作業", "Your work")) " (" (count) (more) ")" }
        @if count == 0 { (nothing(page, list)) }
        @if !own.is_empty() { (own_rows(page, &own)) }
        @if !others.is_empty() {
            h2 { (page.t("ほかの人や処理を待っている作業", "Waiting for others")) " (" (rest) (more) ")" }
            (rows_table(page, &others))
        }
        (paging.links(page.language, "/", &page.query))
        @if rows.iter().any(|row| row.topic == REVOCATIONS) { (for_the_ca(page)) }
        p.quiet { a href=(page.link("lang", "")) { (page.t("再読み込み", "Reload")) } }
    }
}

fn gaps(page: &Page, gaps: &[Gap]) -> Markup {
    let (failed, cut): (Vec<&Gap>, Vec<&Gap>) = gaps.iter().partition(|gap| gap.is_failure());
    let rest = |gap: &Gap| match gap {
        Gap::More { topic: Topic::Applications, .. } => Some("/applications".to_owned()),
        Gap::More { topic, .. } if page.query.text("topic").is_empty() => Some(format!("/?topic={}", topic.word())),
        Gap::More { topic, next: Some(DuePlace { at, credential }), .. } => {
            Some(format!("/?topic={}&at={}&after={credential}", topic.word(), at.0))
        }
        _ => None,
    };
    let notes = html! {
        @for gap in &cut {
            div { (page.say(&gap.text())) @if let Some(to) = rest(gap) { " " a href=(to) { (page.t("続きを見る", "Show more")) } } }
        }
    };
    html! {
        (remarks(Tone::Bad, page.language, &Vec::from_iter(failed.into_iter().map(Gap::text))))
        @if !cut.is_empty() { (banner(Tone::Info, &notes)) }
    }
}

fn topics(page: &Page, list: &WorkList) -> Markup {
    let chosen = page.query.text("topic");
    let present =
        Topic::all().filter(|topic| topic.word() == chosen || list.rows.iter().any(|row| row.topic == *topic));
    let tabs = present.map(|topic| {
        (format!("/?topic={}", topic.word()), topic.title().get(page.language).to_owned(), topic.word() == chosen)
    });
    subtabs([("/".to_owned(), page.t("すべて", "All").to_owned(), chosen.is_empty())].into_iter().chain(tabs))
}

fn nothing(page: &Page, list: &WorkList) -> Markup {
    let is_whole = list.gaps.is_empty() && page.query.text("topic").is_empty();
    empty(if is_whole {
        page.t("あなたの作業は見つかりませんでした。", "No work has come in for you.")
    } else {
        page.t(
            "これは作業の一部です。表示されていない分に、あなたの作業があるかもしれません。",
            "This is only a part of the work. The rest may have some for you.",
        )
    })
}

/// Renders the officer's rows on this page, in the form that begins an approval batch.
fn own_rows(page: &Page, own: &[&Row]) -> Markup {
    html! {
        form method="post" action="/sitting" {
            (page.token())
            @if own.iter().any(|row| row.is_ready) {
                div.actions.spaced { button { (page.t("選んだ行をまとめて承認", "Approve the ticked rows")) } }
            }
            (rows_table(page, own))
        }
    }
}

fn rows_table(page: &Page, rows: &[&Row]) -> Markup {
    let cells = rows.iter().map(|row| {
        let owed = html! {
            a href=(address(row.target)) { (page.say(&row.owed)) }
            @for detail in &row.details { div.quiet { (page.say(detail)) } }
        };
        vec![person(page, row), owed, page.say(&row.by.text()), deadline(page, row)]
    });
    html! { div.work { (table(&page.t(["対象者", "必要な作業", "担当", "期限"], ["Person", "What is owed", "By whom", "By when"]), cells)) } }
}

fn person(page: &Page, row: &Row) -> Markup {
    let name = plain(row.person.as_ref().map_or("—", |(_, name)| name.as_str()));
    let choice = match row.target {
        Target::Application(id) => Some(("application", id)),
        Target::Batch(id) => Some(("batch", id)),
        Target::Holder(..) | Target::Site(_) => None,
    };
    html! {
        @if let Some((field, id)) = choice.filter(|_| row.is_ready && row.is_for(&page.officer.id)) {
            label { input type="checkbox" name=(field) value=(id) checked; " " (name) }
        } @else { (name) }
        @if let Some((holder, _)) = &row.person {
            div.quiet {
                // An applicant may have no page yet.
                @if choice.is_some() { (holder) } @else { a href={ "/holders/" (encode(holder.as_str())) } { (holder) } }
            }
        }
    }
}

fn deadline(page: &Page, row: &Row) -> Markup {
    html! {
        @if let Some(due) = row.due { (day(due)) } @else { "—" }
        @if row.is_overdue(page.now) { div { (badge(Tone::Bad, page.t("期限超過", "Overdue"))) } }
        @if let Some(since) = row.since { div.quiet.whole { (page.t("", "since ")) (day(since)) (page.t(" から", "")) } }
    }
}

/// Returns the page on which a row is done, with its form open.
fn address(target: Target) -> String {
    match target {
        Target::Application(id) => format!("/applications/{id}"),
        Target::Batch(id) => format!("/inbox/{id}"),
        Target::Site(_) => "/overview".to_owned(),
        Target::Holder(credential, step) => {
            let part = match step {
                Step::Certificate => "?do=certificate",
                Step::NextKey => "?do=next-key",
                Step::Switch => "?do=switch",
                Step::Generation => "#keys",
                Step::Revocation | Step::Hold => "#certificates",
                Step::Destruction => "?do=destroy",
                Step::Card | Step::Binding => "#cards",
                Step::Suspension | Step::Resumption | Step::Retirement => "",
            };
            format!("/holders/{credential}{part}")
        }
    }
}

fn for_the_ca(page: &Page) -> Markup {
    html! {
        section.card {
            p { (page.t(
                "鍵を止めても、その証明書は認証局が失効させるまで有効です。一覧を認証局に渡してください。CRL に載ると、行は消えます。",
                "The certificate of an ended key is valid until the CA revokes it. Give the CA this list. A row ends once a CRL has it.",
            )) }
            a.button.secondary href="/revocations.csv" download { (page.t("認証局に渡す一覧を保存", "Save the list for the CA")) }
        }
    }
}
