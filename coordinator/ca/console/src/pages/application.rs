//! Renders applications: what was checked, and what a person must check.

use maud::{Markup, html};
use warifu_application::{Date, Dossier, Doubt, LicenceVerdict, OfficerVerdict, Outlook, Refusal, Stage, Task};
use warifu_desk::applications::purpose;
use warifu_desk::facts::applications::Obstacle;
use warifu_pages::{Explain as _, Language, Text, notes};

use crate::page::Page;
use crate::widgets::{Tone, badge, banner, day, english, facts, plain, remarks, short, table, time};

fn say(page: &Page, (japanese, english): (&'static str, &'static str)) -> &'static str {
    page.t(japanese, english)
}

/// Renders a table of applications.
pub(super) fn rows<'a>(page: &Page, dossiers: impl IntoIterator<Item = &'a Dossier>) -> Markup {
    let row = |dossier: &Dossier| {
        let application = &dossier.application;
        vec![
            html! { div.name { a href={ "/applications/" (dossier.id()) } { (plain(application.name.as_str())) } } div.quiet.whole { (dossier.receipt_number()) } },
            plain(&application.latin_name),
            html! { (say(page, application.licence.texts())) " " (application.registration_number) },
            html! { (say(page, purpose(dossier))) },
            day(dossier.status.received_at),
            state(page, dossier),
        ]
    };
    let headings = page.t(
        ["氏名・受付番号", "ローマ字氏名", "資格", "種別", "受付日", "状況"],
        ["Name, receipt number", "Latin name", "Licence", "For", "Received", "State"],
    );
    table(&headings, dossiers.into_iter().map(row))
}

fn state(page: &Page, dossier: &Dossier) -> Markup {
    let text = dossier.status.text();
    let stage = text.get(page.language);
    match dossier.status.stage {
        Stage::Withdrawal => badge(Tone::Bad, stage),
        Stage::Refused => badge(Tone::Neutral, stage),
        _ if dossier.status.hindrance.is_some() => badge(Tone::Warning, stage),
        _ if dossier.findings.hold.is_some() => badge(Tone::Warning, page.t("保留中", "held")),
        Stage::Review if dossier.has_passed() => badge(Tone::Good, page.t("すべての確認を通過", "passed every check")),
        Stage::Review => badge(Tone::Warning, page.t("人の確認が必要", "needs a person")),
        Stage::Done => badge(Tone::Good, stage),
        _ if dossier.status.outlook == Some(Outlook::AfterOldCard) => {
            badge(Tone::Info, page.t("更新前のカードの失効待ち", "waiting for the old card's revocation"))
        }
        _ if dossier.problem.is_some() => badge(Tone::Warning, stage),
        _ => badge(Tone::Info, stage),
    }
}

/// Renders one application, with the forms that its stage allows.
pub(super) fn view(page: &Page, dossier: &Dossier) -> Markup {
    let Dossier { status, doubts, .. } = dossier;
    html! {
        p { (state(page, dossier)) " " span.quiet { (say(page, purpose(dossier))) " · " (page.t("受付番号 ", "receipt number ")) (dossier.receipt_number()) " · " (short(&status.id)) " · " (time(status.received_at)) " · " (dossier.portal) } }
        @if let Some(refusal) = &status.refusal { (banner(Tone::Bad, &plain(&page.t(refusal.japanese(), refusal.english())))) }
        @if let Some(problem) = dossier.problem_text() {
            (banner(Tone::Warning, &html! {
                @for line in problem.get(page.language).lines() { div { (plain(line)) } }
                @if page.language == Language::Japanese { (english(page.language, problem.en.lines())) }
            }))
        }
        (remarks(Tone::Info, page.language, &dossier.remarks()))
        @if !doubts.is_empty() && status.stage == Stage::Review {
            (banner(Tone::Warning, &html! {
                strong { (page.t("確認が必要な点", "To be checked by you")) }
                ul { @for doubt in doubts { li { (say(page, doubt.texts())) } } }
            }))
        }
        (comparison(page, dossier))
        div.card { h2 { (page.t("確認の結果", "What was checked")) } (checks(page, dossier)) }
        @if Stage::OPEN.contains(&status.stage) && !page.officer.role.only_reads() {
            div.card { h2 { (page.t("判断", "Decision")) } (forms(page, dossier)) }
        }
    }
}

/// Renders what the application, the certificate and the register say, side by side.
pub(super) fn comparison(page: &Page, dossier: &Dossier) -> Markup {
    let Dossier { application, signer, licence, .. } = dossier;
    let row = |title: &str, cells: [Option<String>; 3]| {
        std::iter::once(html! { strong.whole { (title) } })
            .chain(cells.map(|cell| plain(cell.as_deref().unwrap_or("—"))))
            .collect()
    };
    let (identity, date) = (&signer.identity, |date: Option<Date>| date.map(String::from));
    let matched = (dossier.licence_verdict() == LicenceVerdict::Match).then(|| page.t("一致", "matches").to_owned());
    let rows: [Vec<Markup>; 5] = [
        row(page.t("氏名", "Name"), [Some(application.name.to_string()), identity.name.clone(), licence.name.clone()]),
        row(
            page.t("ローマ字氏名", "Latin name"),
            [Some(application.latin_name.clone()), identity.latin_name.clone(), None],
        ),
        row(
            page.t("登録番号", "Number"),
            [Some(application.registration_number.to_string()), identity.number.clone(), matched.clone()],
        ),
        row(page.t("生年月日", "Birth date"), [date(application.birth_date), date(identity.birth_date), matched]),
        row(
            page.t("登録年月日", "Registered"),
            [date(Some(application.registration_date)), None, date(licence.registration_date)],
        ),
    ];
    let people = |(field, values): (Text, [Option<String>; 2])| {
        let differs = values[0] != values[1];
        let cell = |value: Option<String>| html! { @match value { Some(value) if differs => mark { (plain(&value)) }, Some(value) => (plain(&value)), None => "—" } };
        std::iter::once(html! { strong.whole { (page.say(&field)) } }).chain(values.map(cell)).collect()
    };
    html! {
        (table(&page.t(["項目", "申請書", "証明書", "資格名簿"], ["Field", "Application", "Certificate", "Register"]), rows))
        @if let Some((fields, other)) = dossier.both_people().zip(dossier.findings.existing.as_ref()) {
            h2 #people { (page.t("同じ番号の加入者", "The holder with this number")) }
            (table(&page.t(["項目", "申請者", "既存の加入者"], ["Field", "Applicant", "Holder"]), fields.map(people)))
            @if dossier.status.stage == Stage::Review {
                p { strong {
                    @if dossier.task == Task::New { (page.t("別人の場合にだけ受理してください。申請者には、この加入者とは別の鍵が作られます。", "Accept only if they are two people: the applicant gets a key of her own.")) }
                    @else { (page.t("同一人物の場合にだけ受理してください。申請者は、この加入者の鍵で署名できるようになります。", "Accept only if they are one person: the applicant will sign with this holder's key.")) }
                } }
            }
            p { a href={ "/holders/" (other.credential) } { (page.t("この加入者のページと履歴", "This holder's page and history")) } }
        }
    }
}

fn checks(page: &Page, dossier: &Dossier) -> Markup {
    let Dossier { status, application, signer, licence, .. } = dossier;
    let result = |is_invalid: bool, good: &str| match (is_invalid, dossier.is_unchecked()) {
        (true, _) => badge(Tone::Bad, page.t("失効または期限切れ", "revoked or expired")),
        (false, true) => badge(Tone::Warning, page.t("再確認できません", "cannot be checked now")),
        (false, false) => badge(Tone::Good, good),
    };
    let valid = |is_invalid| result(is_invalid, page.t("有効", "valid"));
    let card = if status.refusal == Some(Refusal::card_suspended())
        || dossier.problem_text() == Some(Obstacle::CardSuspended.text())
    {
        badge(Tone::Bad, page.t("一時停止中（紛失など）", "suspended, as after a loss"))
    } else if dossier.doubts.contains(&Doubt::FormerCard) && dossier.acceptance().is_none() {
        badge(Tone::Bad, page.t("ひも付け解除済み（紛失など）", "unbound, as after a loss"))
    } else {
        valid(dossier.is_card_invalid())
    };
    let tone = match dossier.licence_verdict() {
        LicenceVerdict::Match => Tone::Good,
        LicenceVerdict::Unclear => Tone::Warning,
        LicenceVerdict::Unknown | LicenceVerdict::Withdrawn | LicenceVerdict::AnotherPerson => Tone::Bad,
    };
    let mut rows = vec![
        (
            page.t("電子署名", "Signature"),
            html! { (valid(dossier.is_signer_invalid())) " " (signer.kind.word().to_uppercase()) " · " (plain(&signer.issuer)) },
        ),
        (
            page.t("失効情報", "Revocation"),
            html! { (result(dossier.is_signer_invalid(), page.t("失効なし", "not revoked"))) " " (signer.status_source()) " · " (short(&signer.crl)) },
        ),
        (
            page.t("カード", "Card"),
            html! { (card) " " (short(&application.binding.card)) @if let Some(number) = dossier.card_number() { (page.t(" · カードの番号 ", " · its number: ")) (plain(&number)) } },
        ),
        (
            page.t("資格", "Licence"),
            html! {
                (badge(tone, say(page, dossier.licence_verdict().texts()))) " " (say(page, application.licence.texts())) " " (application.registration_number)
                div.quiet { (english(page.language, licence.evidence.lines())) }
            },
        ),
        (
            page.t("加入者", "Holder"),
            html! { @if status.stage == Stage::Done { a href={ "/holders/" (status.credential) } { (dossier.holder) } } @else { (dossier.holder) } },
        ),
    ];
    for decision in dossier.decisions.iter().map(|signed| &signed.decision) {
        let (title, words) = match &decision.verdict {
            OfficerVerdict::Accept { checked } => (page.t("受理", "Accepted"), checked.as_ref()),
            OfficerVerdict::Refuse { reason } => (page.t("却下", "Refused"), Some(reason)),
        };
        rows.push((
            title,
            html! { (decision.officer) " · " (time(decision.at)) @if let Some(words) = words { div { (notes::shown(page.language, words.as_str())) } } },
        ));
    }
    facts(rows)
}

fn forms(page: &Page, dossier: &Dossier) -> Markup {
    let to = |action: &str| format!("/applications/{}/{action}", dossier.id());
    html! {
        @let has_new_doubts = dossier.status.stage != Stage::Withdrawal && !dossier.new_doubts().is_empty();
        @if dossier.status.stage == Stage::Review || has_new_doubts {
            form.actions.spaced method="post" action=(to("accept")) {
                (page.token())
                @if !dossier.doubts.is_empty() || has_new_doubts {
                    label.field.wide { (page.t("確認した内容（記録されます）", "What you checked (recorded)")) input name="checked" required autocomplete="off"; }
                }
                button { (page.t("受理する", "Accept")) }
            }
        } @else {
            form.actions.spaced method="post" action="/applications/continue" {
                (page.token()) button name="id" value=(dossier.id()) { (page.t("自分の担当分を進める", "Continue with my part")) }
            }
        }
        @if dossier.status.stage == Stage::Review && dossier.task != Task::New && dossier.may_be_another_person() {
            form.actions.spaced method="post" action=(to("refuse")) {
                (page.token())
                button.secondary name="reason" value=(OfficerVerdict::another_person()) { (page.t("既存の加入者とは別人です", "The holder is another person")) }
                span.quiet { (page.t("この申請を却下します。申請し直すと、本人用の鍵が作られます。", "This refuses the application. Her next one is for a key of her own.")) }
            }
        }
        form.actions method="post" action=(to("refuse")) {
            (page.token())
            label.field.wide { (page.t("却下の理由（申請者に表示されます）", "Reason for refusing (the applicant sees it)")) input name="reason" required autocomplete="off"; }
            button.secondary.danger { (page.t("却下する", "Refuse")) }
        }
    }
}
