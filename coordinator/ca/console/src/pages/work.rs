//! The first page: the work list.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_desk::directory::csv;
use warifu_desk::renewal::OwedRevocation;
use warifu_desk::work::{Count, Extent, Gap, Place, Row, Topic, Urgency, WorkList};
use warifu_protocol::UnixMillis;
use warifu_protocol::credential_history::{DuePlace, Duty};

use super::approval_batch::OTHER_ROWS_MAX;
use super::jobs::download;
use super::{overview, search, work_rows};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::Download;
use crate::page::{Page, Tab};
use crate::widgets::{Paging, Tone, banner, empty, remarks, select, subtabs};

const REVOCATIONS: Topic = Topic::Holders(Duty::Revocation);

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/", get(list)).route("/revocations.csv", get(revocations))
}

async fn list(State(app): State<Arc<App>>, page: Page) -> Reply {
    let duty = page.query.optional("at")?.zip(page.query.optional("after")?);
    let duty = duty.map(|(at, credential)| Place::Duty(DuePlace { at: UnixMillis(at), credential }));
    let after = duty.or(page.query.optional("skip")?.map(Place::Queue));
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

/// The parts of the page, in their order. Her own backlog must not bury a stop that waits for a colleague.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    StopsOfOthers,
    Own,
    Others,
}

impl Part {
    fn of(row: &Row, page: &Page) -> Self {
        match (row.is_for(&page.officer.id), row.urgency) {
            (true, _) => Self::Own,
            (false, Urgency::Stop) => Self::StopsOfOthers,
            (false, _) => Self::Others,
        }
    }
}

/// Filters and sorts the rows that were read, as the query asks.
fn arranged<'a>(page: &Page, list: &'a WorkList) -> Vec<&'a Row> {
    let mut rows = Vec::from_iter(list.rows.iter().filter(|row| match page.query.text("only") {
        "own" => row.is_for(&page.officer.id),
        "unticked" => row.is_for(&page.officer.id) && !row.is_routine_for(&page.officer.id),
        "overdue" => row.is_overdue(page.now),
        _ => true,
    }));
    let last = UnixMillis(u64::MAX);
    match page.query.text("sort") {
        "due" => rows.sort_by_key(|row| row.due.unwrap_or(last)),
        "since" => rows.sort_by_key(|row| row.since.unwrap_or(last)),
        "holder" => rows.sort_by_key(|row| row.person.as_ref().map(|(holder, _)| holder)),
        _ => {}
    }
    rows.sort_by_key(|row| (Part::of(row, page), row.urgency != Urgency::Stop));
    rows
}

pub(super) fn view(page: &Page, list: &WorkList) -> Markup {
    let rows = arranged(page, list);
    let paging = Paging::of(&page.query, rows.len());
    let part = |wanted| Vec::from_iter(paging.rows(&rows).copied().filter(|row| Part::of(row, page) == wanted));
    let (stops, own, others) = (part(Part::StopsOfOthers), part(Part::Own), part(Part::Others));
    let count = list.count_for(&page.officer.id);
    html! {
        (search::form(page))
        (trays(page, page.query.text("topic").is_empty().then(|| list.total())))
        (gaps(page, &list.gaps))
        (topics(page, list))
        @if list.rows.len() > 1 { (arrangement(page)) }
        @if !stops.is_empty() {
            h2 { (page.t("ほかの人を待っている停止", "Stops that wait for others")) }
            (work_rows::view(page, &stops))
        }
        h2 { (page.t("あなたの作業", "Your work")) " (" (page.say(&count.text())) ")" }
        @if count.number() == 0 { (nothing(page, count)) }
        @if !own.is_empty() { (own_rows(page, list, &own)) }
        @if !others.is_empty() {
            h2 { (page.t("ほかの人や処理を待っている作業", "Waiting for others")) }
            (work_rows::view(page, &others))
        }
        (paging.links(page.language, "/", &page.query))
        @if rows.iter().any(|row| row.topic == REVOCATIONS) { (for_the_ca(page)) }
        p.quiet { a href=(page.link("lang", "")) { (page.t("再読み込み", "Reload")) } }
    }
}

/// Renders the choice between the open work, with its number if that is known, and what is done.
pub(super) fn trays(page: &Page, open: Option<Count>) -> Markup {
    let number = open.map(|count| format!(" ({})", count.text().get(page.language))).unwrap_or_default();
    let is_done = page.path == "/done";
    subtabs([
        ("/".to_owned(), page.t("未処理", "Open").to_owned() + &number, !is_done),
        ("/done".to_owned(), page.t("処理済み", "Done").to_owned(), is_done),
    ])
}

fn gaps(page: &Page, gaps: &[Gap]) -> Markup {
    let (failed, cut): (Vec<&Gap>, Vec<&Gap>) = gaps.iter().partition(|gap| gap.is_failure());
    let rest = |gap: &Gap| {
        let Gap::More { topic, next, .. } = gap else { return None };
        let place = match next {
            Some(Place::Queue(skip)) => format!("&skip={skip}"),
            _ if page.query.text("topic").is_empty() => String::new(),
            Some(Place::Duty(DuePlace { at, credential })) => format!("&at={}&after={credential}", at.0),
            None => return None,
        };
        Some(format!("/?topic={}{place}", topic.word()))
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
    let counts = Topic::all().map(|topic| (topic, list.count_of(topic)));
    let tabs = counts.filter(|(topic, count)| topic.word() == chosen || count.number() > 0).map(|(topic, count)| {
        let name = format!("{} ({})", topic.title().get(page.language), count.text().get(page.language));
        (format!("/?topic={}", topic.word()), name, topic.word() == chosen)
    });
    let all = ("/".to_owned(), page.t("すべて", "All").to_owned(), chosen.is_empty());
    html! { div.topics { (subtabs([all].into_iter().chain(tabs))) } }
}

fn arrangement(page: &Page) -> Markup {
    let choice = |label, name, options: [(&str, &'static str, &'static str); 4]| {
        select(label, name, &page.query, options.map(|(value, ja, en)| (value.to_owned(), page.t(ja, en))))
    };
    let filters = [
        ("", "すべての行", "All rows"),
        ("own", "自分の行", "My rows"),
        ("unticked", "確認が必要な自分の行", "My rows that need a look"),
        ("overdue", "期限超過", "Overdue rows"),
    ];
    let orders = [
        ("", "緊急度", "Urgency"),
        ("due", "期限", "Deadline"),
        ("since", "待ち時間", "Age"),
        ("holder", "ID", "Identifier"),
    ];
    html! {
        form.actions.narrow action="/" {
            @for kept in ["topic", "skip", "at", "after"] { input type="hidden" name=(kept) value=(page.query.text(kept)); }
            (choice(page.t("表示する行", "Show"), "only", filters))
            (choice(page.t("並び順", "Sort by"), "sort", orders))
            button.secondary { (page.t("表示を変更", "Apply")) }
        }
    }
}

fn nothing(page: &Page, count: Count) -> Markup {
    empty(if count == Count::Exactly(0) && page.query.text("topic").is_empty() {
        page.t("あなたの作業は見つかりませんでした。", "No work has come in for you.")
    } else {
        page.t(
            "これは作業の一部です。表示されていない分に、あなたの作業があるかもしれません。",
            "This is only a part of the work. The rest may have some for you.",
        )
    })
}

/// Renders the officer's rows on this page, in the form that begins an approval batch.
fn own_rows(page: &Page, list: &WorkList, own: &[&Row]) -> Markup {
    let is_routine = |row: &Row| row.is_routine_for(&page.officer.id);
    let (here, all) =
        (own.iter().filter(|row| is_routine(row)).count(), list.rows.iter().filter(|row| is_routine(row)).count());
    let has_others =
        all > here || list.unread.iter().any(|unread| matches!(unread.topic, Topic::Applications | Topic::Approvals));
    let others = page.t(
        format!("このページにない、署名だけで進む自分の行も含める（{OTHER_ROWS_MAX} 件まで）"),
        format!("Include my rows that are not on this page and need only a signature (up to {OTHER_ROWS_MAX})"),
    );
    html! {
        form method="post" action="/sitting" {
            (page.token())
            input type="hidden" name="topic" value=(page.query.text("topic"));
            @if has_others || own.iter().any(|row| row.is_ready) {
                div.actions.spaced.middle {
                    button { (page.t("選んだ行をまとめて承認", "Approve the ticked rows")) }
                    @if here > 1 && page.query.text("tick").is_empty() {
                        a href=(page.link("tick", "none")) { (page.t("すべてのチェックを外す", "Untick all")) }
                    } @else if here > 1 {
                        a href=(page.link("tick", "")) { (page.t("チェックを元に戻す", "Tick them again")) }
                    }
                    @if has_others { label { input type="checkbox" name="others"; " " (others) } }
                }
            }
            (work_rows::view(page, own))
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
