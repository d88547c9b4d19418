//! The attestation of a report: the file, the party's answers, and then the officer's signature.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use maud::{Markup, html};
use warifu_desk::audit::report::{self, ReportError};
use warifu_pages::{Text, text};
use warifu_report::{
    Answer, Answers, Deviation, Form, NAME_CHARACTERS_MAX, Opinion, Outcome, Party, Report, STATEMENT_CHARACTERS_MAX,
    SignedReport,
};

use super::report::overview;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::fields::Fields;
use crate::jobs::Done;
use crate::offers::ApprovalOffer;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Tone, badge, lines, plain, remarks, select, table};

/// The parties who answer, each with its value in a form.
const PARTIES: [(&str, Party); 3] = [("custodian", Party::Custodian), ("ca", Party::Ca), ("meeting", Party::Meeting)];

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/audit/attest", post(open)).route("/audit/attest/{job}/{party}", post(answer))
}

fn title() -> Text {
    text!("報告書の確認と署名", "Attest a report")
}

fn party_name(party: Party) -> Text {
    match party {
        Party::Preparer => text!("作成者", "Preparer"),
        Party::Custodian => text!("鍵預かり事業者", "Custodian"),
        Party::Ca => text!("認証局", "CA"),
        Party::Meeting => text!("専門家会議", "Expert meeting"),
    }
}

fn party_of(value: &str) -> Result<(&'static str, Party), Failure> {
    let chosen = PARTIES.into_iter().find(|(known, _)| *known == value);
    chosen
        .ok_or_else(|| Failure::input(text!("署名する立場を選択してください。", "Choose the party that you sign for.")))
}

/// Renders the first step. It needs no grant, because the file has everything.
pub(super) fn upload_form(page: &Page) -> Markup {
    let names = PARTIES.map(|(value, party)| (value, party_name(party)));
    let parties = names.iter().map(|(value, name)| ((*value).to_owned(), name.get(page.language)));
    html! {
        form.card method="post" action="/audit/attest" enctype="multipart/form-data" {
            h2 { (page.say(&title())) }
            p { (page.t("鍵預かり事業者、認証局、専門家会議の順に、別々の担当者が署名します。", "The custodian, the CA and the expert meeting sign in turn, each with another officer's key.")) }
            (page.token())
            label.field { (page.t("署名する報告書", "Report to attest")) input type="file" name="report" required; }
            (select(page.t("署名する立場", "You sign for"), "party", &Fields::default(), [(String::new(), "")].into_iter().chain(parties)))
            button { (page.t("確認する項目を表示", "Show the questions")) }
        }
    }
}

/// Checks the file, and keeps it as the result of a job, where the next step finds it.
async fn open(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let ((value, party), file) = (party_of(form.text("party"))?, form.file("report")?.bytes.clone());
    let own = Arc::clone(&app);
    app.start(Tab::Audit, title(), move |job| async move {
        let (signed, kind) = checked(&own, &file, party)?;
        let action = format!("/audit/attest/{}/{value}", job.id);
        let done = Done::new(text!(
            "報告書は改変されていません。内容を読んでから回答してください。",
            "The report is intact. Read it, and then give your answers."
        ));
        Ok(done.tone(Tone::Info).download(file_name(kind), file).details(move |page| {
            html! { (history(page, &own, &signed)) (questions(page, &action, &signed.report, party, &Fields::default())) }
        }))
    })
}

/// Reads a report that this officer may sign next.
fn checked(app: &App, file: &[u8], party: Party) -> Result<(SignedReport, Form), Failure> {
    let (signed, kind) = SignedReport::read(file).map_err(|error| {
        Failure::input(text!(
            "報告書として読み取れません。作成時のファイルを、変更せずに指定してください。",
            "The file is no intact report. Choose the file as it was written."
        ))
        .because(&error)
    })?;
    let trust = app.known_desk().trust;
    signed.check(&trust.genesis).map_err(ReportError::from)?;
    let report = &signed.report;
    trust.newest_of_stored(report.roster_orders.clone(), report.roster_consents()).map_err(|error| {
        Failure::input(text!(
            "報告書の構成情報は、このコンソールの構成情報またはピンと合いません。セキュリティ責任者に連絡してください。",
            "The report's roster does not agree with this console's roster or pin. Tell the security officers."
        ))
        .because(&error)
    })?;
    signed.check_signer(party, &app.officer).map_err(ReportError::from)?;
    Ok((signed, kind))
}

const fn file_name(kind: Form) -> &'static str {
    match kind {
        Form::Html => "report.html",
        Form::Json => "report.json",
    }
}

/// Renders the report's statuses and the earlier parties' answers.
fn history(page: &Page, app: &App, signed: &SignedReport) -> Markup {
    let (cluster, bodies) = (app.known_desk().cluster, || signed.attestations.iter().map(|one| &one.body));
    let mut warnings = Vec::from_iter(signed.signed_by(Party::Preparer).is_none().then(|| {
        text!(
            "作成者の署名がないため、所見が拠点の記録によるものかは確認できません。",
            "No preparer has signed the report, so nothing shows that its findings came from the sites."
        )
    }));
    for id in bodies().map(|body| &body.officer) {
        warnings.extend((cluster.officer(id) != signed.report.facts.cluster.officer(id)).then(|| {
            text!(
                "署名した担当者 {id} は、現在の構成情報にありません。",
                "Officer {id}, who has signed, is not in the current roster with that key and role."
            )
        }));
    }
    html! {
        (remarks(Tone::Warning, page.language, &warnings))
        (overview(page, &signed.report))
        @for body in bodies().filter(|body| body.party != Party::Preparer) {
            h2 { (page.say(&party_name(body.party))) ": " (plain(&body.answers.organization)) " (" (body.officer) ")" }
            (given_answers(page, &body.answers))
        }
    }
}

/// Renders the form for a party's answers, with what the officer has typed already.
fn questions(page: &Page, action: &str, report: &Report, party: Party, typed: &Fields) -> Markup {
    let line = |label: &str, name: &str, is_required: bool| {
        html! {
            label.field { (label) input type="text" name=(name) value=(typed.text(name)) maxlength=(NAME_CHARACTERS_MAX) required[is_required]; }
        }
    };
    let area = |label: &str, name: &str, is_required: bool| {
        html! {
            label.field { (label) textarea name=(name) rows="3" maxlength=(STATEMENT_CHARACTERS_MAX) required[is_required] { (typed.text(name)) } }
        }
    };
    let opinions = [("", ""), ("confirmed", page.t("確認した", "Confirmed")), ("denied", page.t("否認する", "Denied"))];
    let question = |id: &str| {
        html! {
            (select(page.t("回答", "Answer"), &format!("answer-{id}"), typed, opinions.map(|(value, name)| (value.to_owned(), name))))
            (area(page.t("根拠", "Grounds"), &format!("statement-{id}"), true))
        }
    };
    html! {
        // Long statements in Japanese exceed the limit of an encoded form.
        form method="post" action=(action) enctype="multipart/form-data" {
            (page.token())
            section.card {
                h2 { (page.t("あなたの回答：", "Your answers: ")) (page.say(&party_name(party))) }
                @match report.organization_of(&page.officer.id) {
                    Some(organization) => p { (page.t("組織名：", "Organization: ")) (plain(organization)) },
                    None => (line(page.t("組織名", "Organization"), "organization", true)),
                }
                @if let Some(statement) = report.review_for(party) { p { (page.say(&statement)) } (question("review")) }
            }
            @for criterion in report.questions_for(party) {
                section.card {
                    h2 { (plain(&criterion.id)) " " (page.say(&criterion.requirement)) }
                    @for statement in criterion.texts_of(Outcome::ToAttest) { p { (page.say(statement)) } }
                    (question(&criterion.id))
                }
            }
            @for criterion in report.deviations_for(party) {
                section.card {
                    h2 { (plain(&criterion.id)) " " (page.say(&criterion.requirement)) " " (badge(Tone::Bad, page.t("未充足", "Not met"))) }
                    @for failure in criterion.texts_of(Outcome::Failed) { p { (page.say(failure)) } }
                    p.quiet { (page.t("この逸脱を受容する場合だけ、記入してください。判定は未充足のままです。", "Fill this in only to accept the deviation. The criterion still counts as not met.")) }
                    (line(page.t("受容する人の氏名", "Accepted by (name)"), &format!("accepted-by-{}", criterion.id), false))
                    (area(page.t("理由", "Reason"), &format!("reason-{}", criterion.id), false))
                }
            }
            button { (page.t("内容を確認", "Review")) }
        }
    }
}

fn answers_in(typed: &Fields, report: &Report, party: Party) -> Answers {
    let field = |name: &str, id: &str| typed.text(&format!("{name}-{id}")).to_owned();
    let answer = |id: &str| Answer {
        answer: match field("answer", id).as_str() {
            "confirmed" => Opinion::Confirmed,
            "denied" => Opinion::Denied,
            _ => Opinion::Blank,
        },
        statement: field("statement", id),
    };
    let deviations = report.deviations_for(party).map(|criterion| {
        let (accepted_by, reason) = (field("accepted-by", &criterion.id), field("reason", &criterion.id));
        (criterion.id.clone(), Deviation { accepted_by, reason })
    });
    Answers {
        organization: typed.text("organization").to_owned(),
        criteria: report.questions_for(party).map(|criterion| (criterion.id.clone(), answer(&criterion.id))).collect(),
        review: report.review_for(party).map(|_| answer("review")),
        deviations: deviations.filter(|(_, one)| !one.accepted_by.is_empty() || !one.reason.is_empty()).collect(),
    }
}

async fn answer(
    State(app): State<Arc<App>>,
    page: Page,
    Path((job, value)): Path<(String, String)>,
    form: PostedForm,
) -> Reply {
    let (value, party) = party_of(&value)?;
    let (job, own) = (app.jobs.find(&job)?, Arc::clone(&app));
    let file = job.state().outcome.iter().flatten().find_map(|done| Some(done.downloads.first()?.bytes.clone()));
    let file = file.ok_or_else(Failure::gone)?;
    let (mut signed, kind) =
        tokio::task::spawn_blocking(move || checked(&own, &file, party)).await.map_err(Failure::other)??;
    let answers = answers_in(&form, &signed.report, party);
    let answers = match signed.draft(party, &app.officer, answers, page.now) {
        Ok(draft) => draft.answers,
        Err(error) => {
            // The form comes back with its texts, which took long to write.
            let again = questions(&page, &format!("/audit/attest/{}/{value}", job.id), &signed.report, party, &form);
            let content = html! { (page.failure(&ReportError::from(error).into())) (again) };
            return Ok(page.show(Tab::Audit, title().get(page.language), &content));
        }
    };
    let (shown, shown_answers, own) = (signed.clone(), answers.clone(), Arc::clone(&app));
    let offer = ApprovalOffer::new(Tab::Audit, title()).details(move |page| {
        html! {
            (history(page, &own, &shown))
            h2 { (page.t("あなたの鍵が署名する内容", "What your key will sign")) }
            p { (page.say(&party_name(party))) ": " (plain(&shown_answers.organization)) }
            (given_answers(page, &shown_answers))
        }
    });
    Ok(app.offer(offer.button(text!("署名する", "Sign")).run(move |key, _| async move {
        report::attest(&mut signed, party, answers, &key)?;
        let done = Done::new(text!(
            "署名しました。このファイルを保存し、変更せずに次の人へ渡してください。",
            "The report is signed. Save this file, and pass it on unchanged."
        ));
        Ok(done.download(file_name(kind), if kind == Form::Html { signed.to_html() } else { signed.to_json() }))
    })))
}

fn given_answers(page: &Page, answers: &Answers) -> Markup {
    let review = answers.review.iter().map(|given| (page.t("前の段階の評価", "The earlier assessment"), given));
    let opinions = review.chain(answers.criteria.iter().map(|(id, given)| (id.as_str(), given))).map(|(id, given)| {
        let opinion = match given.answer {
            Opinion::Confirmed => badge(Tone::Good, page.t("確認した", "Confirmed")),
            Opinion::Denied => badge(Tone::Bad, page.t("否認した", "Denied")),
            Opinion::Noted | Opinion::Blank => badge(Tone::Neutral, page.t("所見あり", "Noted")),
        };
        vec![plain(id), opinion, lines(given.statement.lines())]
    });
    let deviations = answers.deviations.iter().map(|(id, Deviation { accepted_by, reason })| {
        let accepted =
            html! { (badge(Tone::Warning, page.t("逸脱を受容", "Deviation accepted"))) " " (plain(accepted_by)) };
        vec![plain(id), accepted, lines(reason.lines())]
    });
    table(&page.t(["項目", "回答", "根拠"], ["Criterion", "Answer", "Grounds"]), opinions.chain(deviations))
}
