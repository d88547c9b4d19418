//! The audit logs: the grant that opens them, the search, and the parts that other pages show.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::{get, post};
use maud::{Markup, html};
use warifu_desk::Silent;
use warifu_desk::audit::{Act, Auditor, SearchResult};
use warifu_pages::{Language, text};
use warifu_protocol::audit_query::Filter;
use warifu_protocol::limits::{DAY_MILLIS, HOUR_MILLIS};
use warifu_protocol::{Name, OfficerRole, Threshold};
use warifu_report::plot::{self, Buckets, Series, TimePlot};

use super::acts;
use super::jobs::download;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::fields::Fields;
use crate::jobs::{Done, Download};
use crate::offers::ApprovalOffer;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Paging, Tone, banner, empty, english, input, select, subtabs, time};
use crate::words;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/audit", get(search)).route("/audit/unlock", post(unlock))
}

pub(super) const fn may_read(page: &Page) -> bool {
    matches!(page.officer.role, OfficerRole::Auditor | OfficerRole::SecurityOfficer)
}

/// Returns the auditor of an officer who may read entries, or else the markup that says what is missing.
pub(super) fn reader(app: &App, page: &Page) -> Result<Arc<Auditor>, Markup> {
    if !may_read(page) {
        return Err(empty(page.t(
            "監査ログを読めるのは、監査者とセキュリティ責任者だけです。",
            "Only auditors and security officers may read the audit logs.",
        )));
    }
    app.auditor().ok_or_else(|| locked(page))
}

fn locked(page: &Page) -> Markup {
    html! {
        form.empty method="post" action="/audit/unlock" {
            (page.token())
            p { (page.t("各拠点の監査ログは、担当者の署名がある照会にだけ応答します。", "The sites' audit logs answer only queries that an officer has authorized.")) }
            button.secondary name="back" value=(page.link("lang", "")) { (page.t("1 時間の照会を許可する", "Unlock for one hour")) }
        }
    }
}

async fn unlock(State(app): State<Arc<App>>, page: Page, form: PostedForm) -> Reply {
    let (own, desk) = (Arc::clone(&app), app.known_desk());
    let back = Some(form.text("back")).filter(|back| is_local(back)).unwrap_or(&page.path).to_owned();
    let offer = ApprovalOffer::new(Tab::Audit, text!("監査ログの照会の許可", "Unlock the audit logs")).details(|page| {
        html! {
            h2 { (page.t("あなたの鍵が署名する内容", "What your key will sign")) }
            p.card {
                (page.t(
                    "このコンソールが 1 時間、あなたの名前で監査ログを読むことを許可します。何かを変更することはできません。各拠点は照会を記録します。",
                    "A grant that lets this console read the audit logs in your name for one hour. It cannot change \
                     anything. Each site records the queries.",
                ))
            }
        }
    });
    Ok(app.offer(offer.button(text!("許可する", "Unlock")).run(move |key, _| async move {
        own.set_auditor(Some(Auditor::of_officer(&desk.trust, own.client.clone(), &key).await?));
        Ok(Done::forward(back))
    })))
}

fn is_local(link: &str) -> bool {
    link.starts_with('/')
        && !link.starts_with("//")
        && link.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
}

/// Renders the signatures of the last hour, day or month, as the query chooses.
pub(super) async fn plot(app: &App, page: &Page) -> Markup {
    let Some(auditor) = app.auditor() else { return locked(page) };
    let chosen = SPANS.iter().find(|span| span.0 == page.query.text("span")).unwrap_or(&SPANS[1]);
    let buckets = Buckets::covering(page.now.minus(chosen.1), page.now);
    let counted = match auditor.counts(buckets.start, buckets.end(), buckets.step_millis).await {
        Ok(counted) => counted,
        Err(error) => return page.failure(&error.into()),
    };
    let mut values = vec![0; buckets.count];
    for (at, count) in counted.signatures() {
        if let Some(value) = buckets.index_of(at).and_then(|index| values.get_mut(index)) {
            *value = count;
        }
    }
    let step = buckets.step_text();
    let label = page.t(format!("署名（{}ごと）の合計", step.ja), format!("Signatures, in steps of {}", step.en));
    let series = [Series { label: &label, tone: plot::Tone::Good, values: &values }];
    html! {
        (subtabs(SPANS.iter().map(|span| (page.link("span", span.0), page.t(span.2, span.3).to_owned(), span == chosen))))
        div.plot { (TimePlot { title: &label, buckets, series: &series }) }
        @let warnings = counted.coverage.warnings();
        @if !warnings.is_empty() { div.quiet { (page.t("すべてのログを数えられてはいません。", "")) (english(page.language, &warnings)) } }
    }
}

/// Renders a holder's latest acts of the last week.
pub(super) async fn trail_of(app: &App, page: &Page, holder: &Name) -> Markup {
    let auditor = match reader(app, page) {
        Ok(auditor) => auditor,
        Err(missing) => return missing,
    };
    let filter =
        Filter { from: Some(page.now.minus(7 * DAY_MILLIS)), holder: Some(holder.clone()), ..Filter::default() };
    match auditor.search(&filter, EVENTS_MAX, &Silent).await {
        Err(error) => page.failure(&error.into()),
        Ok(found) => html! {
            (gaps(page, &found))
            @if found.rows.is_empty() { (empty(page.t("この 7 日間の記録はありません。", "Nothing was recorded in the last 7 days."))) }
            @else { (acts::view(page, Act::all(&found.rows, auditor.cluster().threshold).iter().rev().take(RECENT_ACTS))) }
            p {
                a href={ "/audit?holder=" (holder) } { (page.t("すべての記録を検索", "Search the whole trail")) } " · "
                a href={ "/audit?kind=signature&holder=" (holder) } { (page.t("すべての署名を検索", "Search all signatures")) }
            }
        },
    }
}

async fn search(State(app): State<Arc<App>>, page: Page) -> Reply {
    let auditor = match reader(&app, &page) {
        Ok(auditor) => auditor,
        Err(missing) => return Ok(show(&page, &missing)),
    };
    let is_export = page.query.text("format") == "csv";
    let found = async {
        let mut filter = filter(&page.query)?;
        if !page.query.text("holder").is_empty() {
            filter.holder = Some(auditor.holder_meant(page.query.text("holder")).await?);
        }
        // Every site records a query, so opening the page makes none.
        if filter == Filter::default() && page.query.text("go").is_empty() {
            return Ok(None);
        }
        Ok(Some(auditor.search(&filter, if is_export { EXPORTED_MAX } else { EVENTS_MAX }, &Silent).await?))
    };
    Ok(match found.await {
        Ok(Some(found)) if is_export && found.cut_at.is_none() => {
            download(Download { name: "audit.csv".to_owned(), bytes: found.to_csv().into() })
        }
        found => show(&page, &view(&page, &found, auditor.cluster().threshold)),
    })
}

fn filter(query: &Fields) -> Result<Filter, Failure> {
    Ok(Filter {
        from: query.start("from")?,
        to: query.end("to")?,
        kinds: query.optional::<String>("kind")?.into_iter().collect(),
        credential: query.optional("credential")?,
        facility: query.optional("facility")?,
        document_id: query.optional("document")?,
        ..Filter::default()
    })
}

/// Shows a page of the audit tab.
pub(super) fn show(page: &Page, content: &Markup) -> axum::response::Response {
    let parts =
        [("/audit", "検索", "Search"), ("/audit/evidence", "証拠", "Evidence"), ("/audit/report", "報告書", "Report")];
    let tabs = parts
        .map(|(path, japanese, english)| (path.to_owned(), page.t(japanese, english).to_owned(), path == page.path));
    page.show(Tab::Audit, page.t("監査", "Audit"), &html! { (subtabs(tabs)) (content) })
}

pub(super) fn view(page: &Page, found: &Result<Option<SearchResult>, Failure>, threshold: Threshold) -> Markup {
    let query = &page.query;
    let kinds = Vec::from_iter(words::kinds());
    let kinds = kinds.iter().map(|(kind, title)| ((*kind).to_owned(), title.get(page.language)));
    html! {
        form.card.actions.grid role="search" action="/audit" {
            (input(page.t("加入者（ID、氏名、番号）", "Holder (ID, name or number)"), "text", "holder", query))
            (input(page.t("施設", "Facility"), "text", "facility", query))
            (input(page.t("文書 ID", "Document id"), "text", "document", query))
            @if !query.text("credential").is_empty() { (input(page.t("クレデンシャル", "Credential"), "text", "credential", query)) }
            (select(page.t("種類", "Kind"), "kind", query, [(String::new(), page.t("すべて", "Any"))].into_iter().chain(kinds)))
            (input(page.t("開始日", "First day"), "date", "from", query))
            (input(page.t("終了日", "Last day"), "date", "to", query))
            button name="go" value="1" { (page.t("検索", "Search")) }
        }
        @match found {
            Err(failure) => { (page.failure(failure)) }
            Ok(None) => { (empty(page.t("条件を入力して検索してください。", "Choose what to search for."))) }
            Ok(Some(found)) => {
                @let all = Act::all(&found.rows, threshold);
                @let (total, logs, paging) = (all.len(), found.coverage.heard.len(), Paging::of(query, all.len()));
                (gaps(page, found))
                div.actions.apart {
                    p #total role="status" { (page.t(format!("{total} 件（{logs} 拠点のログで検証済み）"), format!("{total} found, with proofs from {logs} logs"))) }
                    @if total > 0 { a href=(page.link("format", "csv")) { (page.t("CSV で保存", "Save as CSV")) } }
                }
                @if total == 0 { (empty(page.t("該当する記録はありません。", "No event matches."))) }
                @else { (acts::view(page, paging.rows(&all))) (paging.links(page.language, &page.path, query)) }
            }
        }
    }
}

fn gaps(page: &Page, found: &SearchResult) -> Markup {
    let warnings = found.warnings();
    html! {
        @if !warnings.is_empty() {
            (banner(Tone::Warning, &html! {
                strong { (page.t("結果は完全でない可能性があります", "The result may be incomplete")) }
                @if page.language == Language::Japanese {
                    @if !found.unknown.is_empty() { div { "指定した ID は、どのログにもありません。" } }
                    @if !found.coverage.warnings().is_empty() { div { "応答のない拠点か、記録が欠けたログがあります。" } }
                    @if !found.coverage.sees_every_signature { div { "表示されていない署名があるかもしれません。" } }
                    @if let Some(at) = found.cut_at { div { "件数の上限に達しました。" (time(at)) " 以降は、条件を絞って検索してください。" } }
                }
                (english(page.language, &warnings))
            }))
        }
    }
}

/// The periods of the plot: name in the query, length, and name in each language.
const SPANS: [(&str, u64, &str, &str); 3] = [
    ("hour", HOUR_MILLIS, "1 時間", "Hour"),
    ("day", DAY_MILLIS, "24 時間", "Day"),
    ("month", 30 * DAY_MILLIS, "30 日", "30 days"),
];
/// Events of one search. A warning names the time from which further ones are missing.
const EVENTS_MAX: usize = 1_000;
/// Events of one file. With more, the page is shown with its warning instead.
const EXPORTED_MAX: usize = 100_000;
const RECENT_ACTS: usize = 20;
