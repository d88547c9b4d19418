//! The assessment report on a period.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_desk::audit::report;
use warifu_pages::Text;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_report::{Criterion, Period, Status, Tally, japan_time};

use super::audit::{reader, show};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::Done;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Tone, badge, plain, table};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/audit/report", get(ask_for_period).post(prepare))
}

async fn ask_for_period(State(app): State<Arc<App>>, page: Page) -> Reply {
    let day = |label: &str, name: &str, days_ago: u64| {
        let time = japan_time(page.now.minus(days_ago * DAY_MILLIS));
        html! { label.field { (label) input type="date" name=(name) value=[time.split(' ').next()] required; } }
    };
    let content = html! {
        p { (page.t("期間中の各拠点の記録から、審査基準ごとの判定をまとめます。", "The report judges each assessment criterion from the sites' records of a period.")) }
        @if let Err(missing) = reader(&app, &page) { (missing) } @else {
            form.card.actions.narrow method="post" action="/audit/report" {
                (page.token())
                (day(page.t("開始日", "First day"), "from", 30))
                (day(page.t("終了日", "Last day"), "to", 0))
                button { (page.t("報告書を作成", "Prepare the report")) }
            }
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
    app.start(Tab::Audit, Text::new("報告書", "Report"), move |job| async move {
        let signed = report::prepare(&auditor, period, &job).await?;
        let Tally { met, not_met, to_attest } = signed.report.tally();
        let text = Text::new(
            format!("適合 {met} 件、不適合 {not_met} 件、人による確認が必要 {to_attest} 件。報告書はまだ署名されていません。"),
            format!("{met} met, {not_met} not met, {to_attest} for a person to attest. The report is not signed yet."),
        );
        let done = Done::new(text).tone(if not_met == 0 { Tone::Good } else { Tone::Warning });
        let done = done.download("report.html", signed.to_html()).download("report.json", signed.to_json());
        let done = done.download("annex.csv", report::annex_csv(&signed));
        Ok(done.details(move |page| criteria(page, &signed.report.criteria)))
    })
}

fn criteria(page: &Page, criteria: &[Criterion]) -> Markup {
    let rows = criteria.iter().map(|criterion| {
        let status = match criterion.status {
            Status::Met => badge(Tone::Good, page.t("適合", "Met")),
            Status::NotMet => badge(Tone::Bad, page.t("不適合", "Not met")),
            Status::ToAttest => badge(Tone::Info, page.t("要確認", "To attest")),
        };
        vec![plain(&criterion.id), html! { span.whole { (status) } }, page.say(&criterion.requirement)]
    });
    table(&page.t(["基準", "判定", "要件"], ["Criterion", "Status", "Requirement"]), rows)
}
