//! The evidence for one signature, and the verification of evidence and reports.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::{get, post};
use maud::html;
use warifu_desk::audit::{add_pin_check, evidence};
use warifu_pages::Text;
use warifu_report::{ReportVerdict, Verification, is_report};

use super::audit::{reader, show};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::Done;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Tone, badge, english, plain, table};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/audit/evidence", get(ask_for_document).post(prove)).route("/audit/verify", post(verify))
}

async fn ask_for_document(State(app): State<Arc<App>>, page: Page) -> Reply {
    let document = page.t("署名済みの文書（XML）", "Signed document (XML)");
    let content = html! {
        div.columns {
            section.card {
                h2 { (page.t("証拠を集める", "Collect evidence")) }
                p { (page.t("どのカードが許可し、どの拠点が署名したかを示します。文書はこの端末の外へ送りません。", "It shows which card authorized a signature, and which sites made it. The document stays on this machine.")) }
                @if let Err(missing) = reader(&app, &page) { (missing) } @else {
                    form method="post" action="/audit/evidence" enctype="multipart/form-data" {
                        (page.token())
                        label.field { (document) input type="file" name="document" required; }
                        button { (page.t("証拠を集める", "Collect")) }
                    }
                }
            }
            form.card method="post" action="/audit/verify" enctype="multipart/form-data" {
                h2 { (page.t("証拠や報告書を検証する", "Verify evidence or a report")) }
                p { (page.t("クラスターには問い合わせず、ジェネシスと、このコンソールが最後に取得した構成情報で検証します。", "The check uses the genesis and the roster that this console last fetched, and does not ask the cluster.")) }
                (page.token())
                label.field { (page.t("証拠または報告書のファイル", "Evidence or report file")) input type="file" name="file" required; }
                label.field { (document) (page.t("（証拠の場合）", ", for evidence")) input type="file" name="document"; }
                button { (page.t("検証する", "Verify")) }
            }
        }
    };
    Ok(show(&page, &content))
}

async fn prove(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let (auditor, document) = (app.auditor().ok_or_else(Failure::gone)?, form.file("document")?.bytes.clone());
    app.start(Tab::Audit, Text::new("署名の証拠", "Evidence for a signature"), move |job| async move {
        let bytes = evidence::prove_either(&auditor, &document, None, &job).await?;
        Ok(verdict(auditor.verify_evidence(&bytes, &document)).download("signature.evidence", bytes))
    })
}

async fn verify(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let (desk, file) = (app.known_desk(), form.file("file")?.bytes.clone());
    let document = if is_report(&file) { None } else { Some(form.file("document")?.bytes.clone()) };
    app.start(Tab::Audit, Text::new("検証", "Verification"), move |_| async move {
        let mut verification = match document {
            Some(document) => evidence::verify_either(&file, &document, &desk.trust.genesis, Some(&desk.cluster)),
            None => warifu_report::verify_with_roster(&file, &desk.trust.genesis, Some(&desk.cluster)),
        };
        let mut trust = desk.trust.clone();
        if trust.has_own_pin()
            && let Ok(roster) = desk.sites()?.served_roster().await
        {
            trust.roster = roster;
        }
        add_pin_check(&mut verification, &file, &trust);
        Ok(verdict(verification))
    })
}

fn verdict(verification: Verification) -> Done {
    let words = |verdict| match verdict {
        ReportVerdict::Proved => (Tone::Good, Text::new("確認済み", "Proved")),
        ReportVerdict::Absent => {
            (Tone::Bad, Text::new("このクラスターの署名ではありません", "Not made by this cluster"))
        }
        ReportVerdict::Incomplete => (Tone::Warning, Text::new("不完全", "Incomplete")),
        ReportVerdict::Unsupported => (Tone::Warning, Text::new("未対応の形式", "Unsupported format")),
        ReportVerdict::Refuted => (Tone::Bad, Text::new("不一致", "Refuted")),
    };
    let (tone, text) = words(verification.verdict);
    Done::new(text).tone(tone).details(move |page| {
        let rows = verification.checks.iter().map(|check| {
            let (tone, text) =
                if check.is_warning() { (Tone::Warning, Text::new("注意", "Warning")) } else { words(check.verdict) };
            vec![
                html! { span.whole { (plain(check.title(page.language))) } },
                badge(tone, text.get(page.language)),
                if check.japanese.is_some() {
                    plain(check.text(page.language))
                } else {
                    english(page.language, [&check.reason])
                },
            ]
        });
        table(&page.t(["項目", "結果", "根拠"], ["Check", "Result", "Reason"]), rows)
    })
}
