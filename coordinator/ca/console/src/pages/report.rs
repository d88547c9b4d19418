//! The assessment report on a period.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_client::files::parse_certificates;
use warifu_desk::audit::report::{self, Selection};
use warifu_pages::{Text, text};
use warifu_pki::Certificate;
use warifu_protocol::OfficerRole;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_report::{Period, Report, Status, Tally, japan_time};

use super::attestation;
use super::audit::{reader, show};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::Done;
use crate::page::{Page, Tab};
use crate::posted_form::{PostedForm, Upload};
use crate::widgets::{Tone, badge, facts, lines, plain, shortened, table, time};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/audit/report", get(ask_for_period).post(prepare)).merge(attestation::routes())
}

async fn ask_for_period(State(app): State<Arc<App>>, page: Page) -> Reply {
    let day = |label: &str, name: &str, days_ago: u64| {
        let time = japan_time(page.now.minus(days_ago * DAY_MILLIS));
        html! { label.field { (label) input type="date" name=(name) value=[time.split(' ').next()] required; } }
    };
    let content = html! {
        div.columns {
            section.card {
                h2 { (page.t("報告書を作成する", "Prepare a report")) }
                p { (page.t("期間中の各拠点の記録から、評価項目ごとの判定をまとめます。", "The report judges each assessment criterion from the sites' records of a period.")) }
                @if let Err(missing) = reader(&app, &page) { (missing) } @else {
                    form method="post" action="/audit/report" enctype="multipart/form-data" {
                        (page.token())
                        (day(page.t("開始日", "First day"), "from", 30))
                        (day(page.t("終了日", "Last day"), "to", 0))
                        label.field {
                            (page.t("一つの認証局に限る場合：その認証局の各世代の証明書", "For one issuing CA only: the certificate of each of its generations"))
                            input type="file" name="issuer" multiple;
                        }
                        p { label { input type="checkbox" name="without-names"; " " (page.t("加入者の氏名と、本人を特定できる情報を載せない", "Leave out holders' names and all that identifies them")) } }
                        button { (page.t("報告書を作成", "Prepare the report")) }
                    }
                }
            }
            @if matches!(page.officer.role, OfficerRole::Auditor | OfficerRole::Assessor | OfficerRole::SecurityOfficer) { (attestation::upload_form(&page)) }
        }
    };
    Ok(show(&page, &content))
}

async fn prepare(State(app): State<Arc<App>>, page: Page, form: PostedForm) -> Reply {
    let auditor = app.auditor().ok_or_else(Failure::gone)?;
    let (Some(from), Some(to)) = (form.start("from")?, form.end("to")?) else {
        return Err(Failure::input(Text::new("期間を入力してください。", "Enter the period.")));
    };
    let period = Period::new(from, to.min(page.now))?;
    let issuers = form.files.iter().map(issuer).collect::<Result<_, _>>()?;
    let selection = Selection { issuers, without_names: !form.text("without-names").is_empty() };
    app.start(Tab::Audit, Text::new("報告書", "Report"), move |job| async move {
        let signed = report::prepare_for(&auditor, period, &selection, &job).await?;
        let Tally { met, not_met, to_attest } = signed.report.tally();
        let text = Text::new(
            format!("充足 {met} 件、未充足 {not_met} 件、要確認 {to_attest} 件。報告書はまだ署名されていません。"),
            format!("{met} met, {not_met} not met, {to_attest} for a person to attest. The report is not signed yet."),
        );
        let done = Done::new(text).tone(if not_met == 0 { Tone::Good } else { Tone::Warning });
        let done = done.download("report.html", signed.to_html()).download("report.json", signed.to_json());
        let done = done.download("annex.csv", report::annex_csv(&signed));
        Ok(done.details(move |page| overview(page, &signed.report)))
    })
}

/// Reads a file that has the certificate of exactly one CA.
fn issuer(Upload { name, bytes, .. }: &Upload) -> Result<Certificate, Failure> {
    let wrong = Failure::input(text!(
        "{name} は、認証局の証明書を一つだけ含むファイルではありません。ルートを含まない、発行認証局の証明書を指定してください。",
        "{name} does not have the certificate of exactly one CA. Choose the issuing CA's certificate, without its root."
    ));
    let mut all = parse_certificates(bytes).map_err(|cause| Failure { cause: Some(cause), ..wrong.clone() })?;
    all.retain(Certificate::is_ca);
    all.pop().filter(|_| all.is_empty()).ok_or(wrong)
}

/// Renders what a report covers, and the status of each criterion in the report's own words.
pub(super) fn overview(page: &Page, report: &Report) -> Markup {
    let rows = report.criteria.iter().map(|criterion| {
        let status = match criterion.status {
            Status::Met => badge(Tone::Good, page.t("充足", "Met")),
            Status::NotMet => badge(Tone::Bad, page.t("未充足", "Not met")),
            Status::ToAttest => badge(Tone::Info, page.t("要確認", "To attest")),
        };
        vec![plain(&criterion.id), html! { span.whole { (status) } }, page.say(&criterion.requirement)]
    });
    let (period, scope) =
        (report.facts.period, report.facts.addendum().map(|more| more.scope.clone()).unwrap_or_default());
    let issuers = match &scope.issuers[..] {
        [] => plain(page.t("すべて", "All")),
        some => lines(some.iter().map(|issuer| format!("{} ({})", issuer.subject, shortened(&issuer.key)))),
    };
    let names =
        if scope.without_names { page.t("記載しない", "Left out") } else { page.t("記載する", "Included") };
    html! {
        (facts([
            (page.t("対象期間", "Period"), html! { (time(period.from)) " – " (time(period.to.minus(1))) }),
            (page.t("対象の認証局", "Issuing CA"), issuers),
            (page.t("加入者の氏名", "Holders' names"), plain(names)),
            (page.t("報告書のダイジェスト", "Report digest"), html! { code { (report.digest()) } }),
        ]))
        (table(&page.t(["項目", "判定", "要求事項"], ["Criterion", "Status", "Requirement"]), rows))
    }
}
