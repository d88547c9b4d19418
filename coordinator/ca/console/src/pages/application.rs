//! Renders applications: what was checked, and what a person must check.

use maud::{Markup, html};
use warifu_application::{Date, Dossier, LicenceVerdict, Stage, Verdict};
use warifu_protocol::OfficerRole;

use crate::page::Page;
use crate::widgets::{Tone, badge, banner, day, facts, lines, plain, short, table, time};

fn say(page: &Page, (japanese, english): (&'static str, &'static str)) -> &'static str {
    page.t(japanese, english)
}

/// Renders a table of applications.
pub(super) fn rows<'a>(page: &Page, dossiers: impl IntoIterator<Item = &'a Dossier>) -> Markup {
    let row = |dossier: &Dossier| {
        let application = &dossier.application;
        vec![
            html! { div.name { a href={ "/applications/" (dossier.id()) } { (plain(application.name.as_str())) } } },
            plain(&application.latin_name),
            html! { (say(page, application.licence.texts())) " " (application.registration_number) },
            html! { (say(page, dossier.task.texts())) },
            day(dossier.standing.received_at),
            state(page, dossier),
        ]
    };
    let headings = page.t(
        ["氏名", "ローマ字氏名", "資格", "種別", "受付日", "状況"],
        ["Name", "Latin name", "Licence", "For", "Received", "State"],
    );
    table(&headings, dossiers.into_iter().map(row))
}

fn state(page: &Page, dossier: &Dossier) -> Markup {
    let stage = say(page, dossier.standing.stage.texts());
    match dossier.standing.stage {
        Stage::Review if dossier.doubts.is_empty() => {
            badge(Tone::Good, page.t("すべての確認を通過", "passed every check"))
        }
        Stage::Review => badge(Tone::Warning, page.t("人の確認が必要", "needs a person")),
        Stage::Done => badge(Tone::Good, stage),
        Stage::Refused => badge(Tone::Neutral, stage),
        _ if dossier.problem.is_some() => badge(Tone::Warning, stage),
        _ => badge(Tone::Info, stage),
    }
}

/// Renders one application, with the forms that its stage allows.
pub(super) fn view(page: &Page, dossier: &Dossier) -> Markup {
    let Dossier { standing, doubts, .. } = dossier;
    html! {
        p { (state(page, dossier)) " " span.quiet { (say(page, dossier.task.texts())) " · " (short(&standing.id)) " · " (time(standing.received_at)) " · " (dossier.portal) } }
        @if let Some(refusal) = &standing.refusal { (banner(Tone::Bad, &plain(&page.t(refusal.japanese(), refusal.english())))) }
        @if let Some(problem) = &dossier.problem { (banner(Tone::Warning, &lines(problem.lines()))) }
        @if !doubts.is_empty() && standing.stage == Stage::Review {
            (banner(Tone::Warning, &html! {
                strong { (page.t("確認が必要な点", "To be checked by you")) }
                ul { @for doubt in doubts { li { (say(page, doubt.texts())) } } }
            }))
        }
        (comparison(page, dossier))
        div.card { h2 { (page.t("確認の結果", "What was checked")) } (checks(page, dossier)) }
        @if Stage::OPEN.contains(&standing.stage) && page.officer.role != OfficerRole::Auditor {
            div.card { h2 { (page.t("判断", "Decision")) } (forms(page, dossier)) }
        }
    }
}

/// Renders what the application, the certificate and the register say, side by side.
pub(super) fn comparison(page: &Page, Dossier { application, signer, licence, .. }: &Dossier) -> Markup {
    let row = |title: &str, cells: [Option<String>; 3]| {
        std::iter::once(html! { strong.whole { (title) } })
            .chain(cells.map(|cell| plain(cell.as_deref().unwrap_or("—"))))
            .collect()
    };
    let (identity, date) = (&signer.identity, |date: Option<Date>| date.map(String::from));
    let rows: [Vec<Markup>; 4] = [
        row(page.t("氏名", "Name"), [Some(application.name.to_string()), identity.name.clone(), licence.name.clone()]),
        row(
            page.t("ローマ字氏名", "Latin name"),
            [Some(application.latin_name.clone()), identity.latin_name.clone(), None],
        ),
        row(page.t("生年月日", "Birth date"), [date(application.birth_date), date(identity.birth_date), None]),
        row(
            page.t("登録年月日", "Registered"),
            [date(Some(application.registration_date)), None, date(licence.registration_date)],
        ),
    ];
    table(&page.t(["項目", "申請書", "証明書", "名簿"], ["Field", "Application", "Certificate", "Register"]), rows)
}

fn checks(page: &Page, dossier: &Dossier) -> Markup {
    let Dossier { standing, application, signer, licence, .. } = dossier;
    let valid = || badge(Tone::Good, page.t("有効", "valid"));
    let tone = match licence.verdict {
        LicenceVerdict::Match => Tone::Good,
        LicenceVerdict::Unclear => Tone::Warning,
        LicenceVerdict::Unknown | LicenceVerdict::Withdrawn | LicenceVerdict::AnotherPerson => Tone::Bad,
    };
    let mut rows = vec![
        (
            page.t("電子署名", "Signature"),
            html! { (valid()) " " (signer.kind.word().to_uppercase()) " · " (plain(&signer.issuer)) },
        ),
        (
            page.t("失効情報", "Revocation"),
            html! { (badge(Tone::Good, page.t("失効なし", "not revoked"))) " CRL " (signer.crl_number) " · " (short(&signer.crl)) },
        ),
        (page.t("カード", "Card"), html! { (valid()) " " (short(&application.binding.card)) }),
        (
            page.t("資格", "Licence"),
            html! {
                (badge(tone, say(page, licence.verdict.texts()))) " " (say(page, application.licence.texts())) " " (application.registration_number)
                div.quiet { (lines(licence.evidence.lines())) }
            },
        ),
        (
            page.t("加入者", "Holder"),
            html! { @if standing.stage == Stage::Done { a href={ "/holders/" (standing.credential) } { (dossier.holder) } } @else { (dossier.holder) } },
        ),
    ];
    for decision in dossier.decisions.iter().map(|signed| &signed.decision) {
        let (title, words) = match &decision.verdict {
            Verdict::Accept { checked } => (page.t("受理", "Accepted"), checked.as_ref()),
            Verdict::Refuse { reason } => (page.t("却下", "Refused"), Some(reason)),
        };
        rows.push((
            title,
            html! { (decision.officer) " · " (time(decision.at)) @if let Some(words) = words { div { (words) } } },
        ));
    }
    facts(rows)
}

fn forms(page: &Page, dossier: &Dossier) -> Markup {
    let to = |action: &str| format!("/applications/{}/{action}", dossier.id());
    html! {
        @if dossier.standing.stage == Stage::Review {
            form.actions.spaced method="post" action=(to("accept")) {
                (page.token())
                @if !dossier.doubts.is_empty() {
                    label.field.wide { (page.t("確認した内容（記録されます）", "What you checked (recorded)")) input name="checked" required autocomplete="off"; }
                }
                button { (page.t("受理する", "Accept")) }
            }
        } @else {
            form.actions.spaced method="post" action="/applications/continue" {
                (page.token()) button name="id" value=(dossier.id()) { (page.t("自分の担当分を進める", "Continue with my part")) }
            }
        }
        form.actions method="post" action=(to("refuse")) {
            (page.token())
            label.field.wide { (page.t("却下の理由（申請者に表示されます）", "Reason for refusing (the applicant sees it)")) input name="reason" required autocomplete="off"; }
            button.secondary.danger { (page.t("却下する", "Refuse")) }
        }
    }
}
