//! The cluster at a glance.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use futures::future::join_all;
use maud::{Markup, html};
use warifu_api::{ApiClient, StatusAnswer, SuiteReport};
use warifu_desk::facts::Assessment;
use warifu_desk::generation::QueueNote;
use warifu_desk::renewal::{CountNote, counts_to_show};
use warifu_pages::{Explain as _, Language, text};
use warifu_protocol::health::{KeyAlgorithm, RefreshProgress};
use warifu_protocol::recovery_status::{Recoverable, RecoveryStatus};
use warifu_protocol::{ClusterRecord, UnixMillis};

use super::problems::{CrlAge, Problem, node_state, problems, remedy};
use super::{audit, runbooks};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::page::{Page, Tab};
use crate::widgets::{Tone, badge, banner, empty, english, plain, short, table, time};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/overview", get(overview))
}

/// What the overview shows.
pub(super) struct Overview {
    pub(super) cluster: ClusterRecord,
    pub(super) status: StatusAnswer,
    /// These reads need f + 1 nodes, so they can fail when the status is most wanted.
    pub(super) crls: Result<Vec<CrlAge>, Failure>,
    pub(super) generation: Vec<QueueNote>,
    pub(super) keys: Vec<CountNote>,
    pub(super) signatures: Markup,
}

/// The time that other pages wait for the cluster's health.
const ALERTS_DEADLINE: Duration = Duration::from_secs(10);
/// A coordinator that takes longer for its status is shown as silent.
const COORDINATOR_DEADLINE: Duration = Duration::from_secs(4);

/// The cluster's status, and what this machine has verified of it.
pub(super) struct Health {
    pub(super) status: StatusAnswer,
    pub(super) roster: Assessment,
}

async fn health(app: &App) -> Result<Health, Failure> {
    let mut status = app.client.status().await.map_err(|error| no_status().because(&error))?;
    let roster = app.sites.assess(status.cluster).await;
    if roster.is_retired {
        status.reasons.push("a recovery has retired these nodes".to_owned());
    }
    Ok(Health { status, roster })
}

pub(super) async fn health_in_time(app: &App) -> Result<Health, Failure> {
    tokio::time::timeout(ALERTS_DEADLINE, Box::pin(health(app))).await.unwrap_or_else(|_| Err(no_status()))
}

/// Returns the addresses of the listed coordinators that give no status. Every other call passes over them unnoticed.
async fn silent_coordinators(app: &App) -> Vec<String> {
    let ask = |client: ApiClient| async move {
        let status = tokio::time::timeout(COORDINATOR_DEADLINE, client.status()).await;
        (!matches!(status, Ok(Ok(_)))).then(|| client.url().to_owned())
    };
    join_all(Vec::from_iter(app.client.each().into_iter().map(ask))).await.into_iter().flatten().collect()
}

fn silent_view(page: &Page, addresses: &[String]) -> Markup {
    let content = html! {
        strong { (page.t("応答しないコーディネーターがあります", "A coordinator does not answer")) } " · " (runbooks::link(page, "coordinator-down"))
        @for address in addresses { div { code { (plain(address)) } } }
    };
    html! { @if !addresses.is_empty() { (banner(Tone::Warning, &content)) } }
}

fn no_status() -> Failure {
    Failure::input(text!(
        "コーディネーターから状態を取得できません。運用担当者に連絡してください。",
        "No coordinator reports the cluster's status.",
    ))
}

fn no_status_view(page: &Page, failure: &Failure) -> Markup {
    html! { (page.failure(failure)) p { (runbooks::link(page, "coordinator-down")) } }
}

async fn overview(State(app): State<Arc<App>>, page: Page) -> Reply {
    let (health, silent, crls, desk, generation, keys, signatures) = tokio::join!(
        health(&app),
        silent_coordinators(&app),
        app.client.crl_details(),
        app.desk(),
        app.client.generation_queue(),
        counts_to_show(&app.client),
        audit::plot(&app, &page)
    );
    let cluster = desk.unwrap_or_else(|_| app.known_desk()).cluster;
    let content = match health {
        Ok(Health { status, roster }) => {
            let crls = crls.map(|crls| CrlAge::of(&cluster, &crls, page.now)).map_err(Failure::from);
            let generation = QueueNote::of_cluster(&status, &generation.unwrap_or_default(), &roster);
            let keys = keys.as_ref().map(CountNote::all_of).unwrap_or_default();
            let overview = Overview { cluster, status, crls, generation, keys, signatures };
            html! { (silent_view(&page, &silent)) (roster_view(&page, &roster)) (recovery_view(&page, &roster.recovery)) (view(&page, &overview)) }
        }
        Err(failure) => no_status_view(&page, &failure),
    };
    Ok(page.show(Tab::Overview, page.t("概況", "Overview"), &content))
}

/// Renders the cluster's warnings in short, for the first page.
pub(super) async fn alerts(app: &App, page: &Page) -> Markup {
    match health_in_time(app).await {
        Ok(health) => alerts_view(page, &app.known_desk().cluster, &health),
        Err(failure) => no_status_view(page, &failure),
    }
}

pub(super) fn alerts_view(page: &Page, cluster: &ClusterRecord, Health { status, roster }: &Health) -> Markup {
    let mut urgent = problems(cluster, status, &[], page.now);
    urgent.retain(|problem| problem.tone <= Tone::Warning);
    if !status.reasons.is_empty() {
        urgent.truncate(1);
    }
    let is_sound = roster.is_strict == Some(true)
        && roster.refusal.is_none()
        && roster.unchecked.is_none()
        && roster.conversion_steps().is_empty();
    let is_recoverable = roster.recovery.is_green(page.now) || roster.recovery.state == Recoverable::Trial;
    html! {
        @if let Some(worst) = urgent.first() {
            (banner(worst.tone, &html! {
                @for one in &urgent { (page.say(&one.text)) " · " }
                a href="/overview" { (page.t("概況を見る", "See the overview")) }
            }))
        }
        @if !is_sound { (roster_view(page, roster)) }
        @if !is_recoverable { (recovery_view(page, &roster.recovery)) }
    }
}

/// Shows the kind of cluster, and what is wrong with its roster.
pub(super) fn roster_view(page: &Page, roster: &Assessment) -> Markup {
    let refused = text!(
        "コーディネーターが示す構成情報を信頼できません。セキュリティ責任者に報告してください。",
        "The coordinator's roster is refused. Report that to the security officers.",
    );
    let (line, steps) = (roster.line(), roster.conversion_steps());
    let warning = |text| banner(Tone::Warning, &html! { (page.say(text)) " " (runbooks::link(page, "upgrade")) });
    html! {
        @if roster.refusal.is_some() {
            (banner(Tone::Bad, &html! {
                strong { (page.say(&refused)) } " " (runbooks::link(page, "change-roster"))
                (english(page.language, roster.refusal.iter()))
            }))
        } @else if roster.is_strict == Some(true) {
            p { (badge(Tone::Good, line.get(page.language))) }
        } @else {
            (warning(&line))
        }
        @if !steps.is_empty() {
            p { (page.t("移行の残りの手順：", "Steps that the conversion still needs:")) }
            ol { @for step in &steps { li { (page.say(step)) } } }
        }
        @if roster.unchecked.is_some() {
            (banner(Tone::Warning, &html! {
                (page.t("現在の構成情報は未確認です。", "The current roster was not checked."))
                (english(page.language, roster.unchecked.iter()))
            }))
        }
    }
}

/// Shows whether the cluster could be recovered.
pub(super) fn recovery_view(page: &Page, light: &RecoveryStatus) -> Markup {
    let tone = match light.state {
        Recoverable::No => Tone::Bad,
        _ if light.is_green(page.now) => Tone::Good,
        _ => Tone::Warning,
    };
    let mut lines = light.lines(page.now);
    lines.extend(light.recoverable_from.map(|_| {
        text!(
            "これより後に作成した鍵は、このバックアップに含まれません。",
            "No key that was made since then is in those backups."
        )
    }));
    banner(tone, &html! { @for line in &lines { div { (page.say(line)) } } (runbooks::link(page, "restore")) })
}

pub(super) fn view(page: &Page, Overview { cluster, status, crls, generation, keys, signatures }: &Overview) -> Markup {
    let problems = problems(cluster, status, crls.as_deref().unwrap_or_default(), page.now);
    let (urgent, advice): (Vec<_>, Vec<_>) = problems.iter().partition(|problem| problem.tone <= Tone::Warning);
    let (ready, nodes, needed) = (status.signers_ready, status.nodes.len(), status.threshold);
    let (tone, signing) = match status.reasons.is_empty() {
        true => (Tone::Good, page.t("署名できます", "Working")),
        false => (Tone::Bad, page.t("停止中", "Stopped")),
    };
    let sites = page.t(
        format!("{nodes} 拠点中 {ready} が稼働、必要数 {needed}"),
        format!("{ready} of {nodes} ready, {needed} needed"),
    );
    html! {
        div.tiles {
            (tile(page.t("署名", "Signing"), tone, signing, &html! { (sites) }))
            @for suite in &status.suites { (suite_tile(page, suite)) }
        }
        @for one in urgent { (problem(page, one)) }
        @for note in generation.iter().filter(|note| note.is_warning()) {
            (banner(Tone::Warning, &html! { (page.say(&note.text())) " " (runbooks::link(page, "key-generation")) }))
        }
        section.card { h2 { (page.t("署名数の推移", "Signatures over time")) } (signatures) }
        h2 { (page.t("拠点", "Sites")) }
        (nodes_table(page, cluster, status))
        h2 { (page.t("失効リスト（CRL）", "Revocation lists (CRLs)")) }
        @match crls {
            Ok(crls) => { (crls_table(page, crls)) }
            Err(failure) => { (page.failure(failure)) }
        }
        (super::keys::counts(page, keys))
        @if !generation.is_empty() {
            h2 { (page.t("鍵の生成", "Key generation")) }
            div.card { @for note in generation.iter().filter(|note| !note.is_warning()) { p { (page.say(&note.text())) } } }
        }
        h2 { (page.t("シェアの更新", "Share refreshes")) }
        div.card { (refresh(page, status)) }
        @for one in advice { (problem(page, one)) }
        p.quiet {
            (page.t("クラスター ", "Cluster ")) (short(&cluster.cluster)) " · " (status.coordinator) " · " (time(page.now))
            " · " a href=(page.link("lang", "")) { (page.t("再読み込み", "Reload")) }
        }
    }
}

fn tile(heading: &str, tone: Tone, figure: &str, remark: &Markup) -> Markup {
    html! { section.card { h2 { (plain(heading)) } p class={ "figure " (tone.class()) } { (figure) } p.quiet { (remark) } } }
}

fn suite_tile(page: &Page, report: &SuiteReport) -> Markup {
    let known = [KeyAlgorithm::Rsa, KeyAlgorithm::Ed25519].into_iter().find(|known| known.label() == report.suite);
    let name = known.map_or_else(|| report.suite.clone(), |known| known.to_string());
    let keys = report.keys.map_or_else(|| "?".to_owned(), |keys| keys.to_string());
    let heading = page.t(format!("{name} 鍵（{keys} 本）"), format!("{name} keys ({keys})"));
    let (unable, reserve) = (report.keys_unable, report.reserve);
    if unable == 0 && !report.reasons.is_empty() {
        return tile(&heading, Tone::Bad, page.t("署名できません", "Cannot sign"), &html! {});
    }
    if unable > 0 {
        return tile(
            &heading,
            Tone::Bad,
            &unable.to_string(),
            &html! { (page.t("本の鍵が署名できません", "keys cannot sign")) },
        );
    }
    if reserve == 0 {
        let remark = page.t("あと 1 拠点が停止すると署名できません", "signing stops if another site is lost");
        return tile(&heading, Tone::Warning, page.t("余裕なし", "No reserve"), &html! { (remark) });
    }
    let figure = page.t(format!("あと {reserve} 拠点"), format!("{reserve} more"));
    let remark =
        page.t("まで停止しても署名できます", if reserve == 1 { "site may be lost" } else { "sites may be lost" });
    tile(&heading, Tone::Neutral, &figure, &html! { (remark) })
}

fn problem(page: &Page, Problem { tone, text, details, runbook }: &Problem) -> Markup {
    let more = (details.len() > DETAILS_MAX).then(|| format!("and {} more", details.len() - DETAILS_MAX));
    let content = html! {
        strong { (page.say(text)) } " · " (runbooks::link(page, runbook))
        @if page.language == Language::Japanese { div { (remedy(runbook)) } }
        (english(page.language, details.iter().take(DETAILS_MAX).chain(&more)))
    };
    banner(*tone, &content)
}

fn nodes_table(page: &Page, cluster: &ClusterRecord, status: &StatusAnswer) -> Markup {
    let rows = status.nodes.iter().map(|report| {
        let (state, runbook) = node_state(report);
        let is_leader = report.status.as_ref().is_some_and(|status| status.leader == Some(report.node));
        vec![
            html! { strong { (page.t("ノード ", "Node ")) (report.node) } @if let Some(site) = cluster.names.site(report.node) { " " (plain(&site.to_string())) } @if is_leader { " " span.quiet { (page.t("リーダー", "leader")) } } },
            badge(if runbook.is_some() { Tone::Bad } else { Tone::Good }, state.get(page.language)),
            html! { @if let Some(node) = cluster.node(report.node) { (plain(&node.address)) } },
            html! { @if let Some(micros) = report.latency_micros { (format!("{:.1} ms", micros as f64 / 1000.0)) } },
            html! { @if let Some(status) = &report.status { (plain(&status.version)) } },
        ]
    });
    table(
        &page.t(
            ["ノード", "状態", "アドレス", "応答時間", "バージョン"],
            ["Node", "State", "Address", "Latency", "Version"],
        ),
        rows,
    )
}

fn crls_table(page: &Page, crls: &[CrlAge]) -> Markup {
    if crls.is_empty() {
        return empty(page.t(
            "CRL がまだありません。登録するまで署名できません。",
            "There are no CRLs yet. Nobody can sign without them.",
        ));
    }
    let rows = crls.iter().take(CRLS_SHOWN_MAX).map(|age| {
        let state = match (age.fresh_until.map(|end| span(page, end, page.now)), age.tone(page.now)) {
            (None, _) => page.t("CRL なし".to_owned(), "No CRL".to_owned()),
            (_, Tone::Bad) => page.t("期限切れ".to_owned(), "Stale".to_owned()),
            (Some(left), _) => page.t(format!("残り {left}"), format!("{left} left")),
        };
        vec![
            plain(&age.issuer),
            html! { (age.lists) },
            html! { @if let Some(issued) = age.issued { (span(page, page.now, issued)) } },
            badge(age.tone(page.now), &state),
        ]
    });
    let more = crls.len().saturating_sub(CRLS_SHOWN_MAX);
    html! {
        (table(&page.t(["発行者", "リスト数", "経過時間", "有効期間"], ["Issuer", "Lists", "Age", "Freshness"]), rows))
        @if more > 0 {
            p.quiet { (page.t(format!("ほかに、期限がこれより先の認証局が {more} あります。"), format!("The CRLs of {more} more CAs last longer."))) }
        }
    }
}

fn span(page: &Page, later: UnixMillis, earlier: UnixMillis) -> String {
    match later.0.saturating_sub(earlier.0) / 60_000 {
        minutes @ ..120 => format!("{minutes} {}", page.t("分", "min")),
        minutes => format!("{} {}", minutes / 60, page.t("時間", "h")),
    }
}

fn refresh(page: &Page, status: &StatusAnswer) -> Markup {
    let keys = status.suites.iter().filter_map(|suite| suite.keys).fold(0, u64::saturating_add);
    match status.refresh {
        None => {
            html! { (page.t("更新の状況を報告しているノードが足りません。", "Too few nodes report on refreshes.")) }
        }
        Some(RefreshProgress { due: 0, .. }) => {
            html! { (page.t("更新が必要な鍵はありません。", "No key is due for a refresh.")) }
        }
        Some(RefreshProgress { due, rsa_due, .. }) => {
            let keys = keys.max(due);
            let text = page.t(
                format!("{keys} 本中、残り {due} 本（うち RSA {rsa_due} 本）。更新中も署名できます。"),
                format!("{due} of {keys} keys are still due ({rsa_due} RSA). Signing continues meanwhile."),
            );
            html! { progress value=(keys - due) max=(keys) aria-label=(text) {} p { (text) " " (runbooks::link(page, "refresh-due")) } }
        }
    }
}

/// Messages shown for one problem; the rest are counted.
const DETAILS_MAX: usize = 4;
/// CAs shown, by urgency; the rest are counted.
const CRLS_SHOWN_MAX: usize = 8;
