//! The summary of the criteria, and each criterion with its findings.

use maud::{Markup, html};

use super::bits::{both, remark, table, text};
use super::formats::plain;
use crate::{Answer, Criterion, Opinion, Outcome, Part, Party, SignedReport, Status};

/// `to_attest` is the Japanese name of that status.
pub(super) fn summary(signed: &SignedReport, to_attest: &str) -> Markup {
    let rows = signed.report.criteria.iter().map(|criterion| {
        html! {
            td { a href={ "#" (plain(&criterion.id)) } { (plain(&criterion.id)) } }
            td { (text(&criterion.requirement)) }
            td { (status(criterion, to_attest)) }
            @for party in [Party::Custodian, Party::Ca] {
                td {
                    @if let Some(given) = answer(signed, party, criterion) {
                        (opinion(given.answer))
                    } @else if party.attests(criterion.part) && criterion.has(Outcome::ToAttest) {
                        span.missing { (both("未回答", "Open")) }
                    }
                }
            }
        }
    });
    let columns = [
        ["項目", "Id"],
        ["要求事項", "Requirement"],
        ["判定", "Status"],
        party_name(Party::Custodian),
        party_name(Party::Ca),
    ];
    html! {
        div.summary { (table(&columns, rows)) }
        (remark(
            "「確認した」は、その項目の「要確認」の事項だけを対象とする。未充足の判定を覆すものではない。",
            "\"Confirmed\" covers only a criterion's statements that are marked \"To attest\". It does not overturn \"Not met\".",
        ))
    }
}

pub(super) fn details(signed: &SignedReport, part: Part, to_attest: &str) -> Markup {
    html! {
        @for criterion in signed.report.criteria.iter().filter(|criterion| criterion.part == part) {
            "\n"
            article id=(plain(&criterion.id)) {
                header { b { (plain(&criterion.id)) } h3 { (text(&criterion.requirement)) } (status(criterion, to_attest)) }
                @for finding in &criterion.findings {
                    "\n" div.finding { (outcome(finding.outcome)) p { (text(&finding.text)) } }
                }
                @for party in [Party::Custodian, Party::Ca] {
                    @if let Some(given) = answer(signed, party, criterion) {
                        @let [japanese, english] = party_name(party);
                        "\n"
                        div.finding.answer {
                            span.mark { (both(japanese, english)) }
                            div { div.inline { (opinion(given.answer)) } p.statement { (plain(&given.statement)) } }
                        }
                    }
                }
                footer.inline {
                    (both("確認先", "Check with")) ": "
                    @for place in &criterion.check_with { code { (plain(place)) } " " }
                    span.word { (both("参照した文書", "Modelled on")) ": " (plain(&criterion.modelled_on)) }
                }
            }
        }
    }
}

pub(in crate::page) const fn party_name(party: Party) -> [&'static str; 2] {
    match party {
        Party::Preparer => ["作成者", "Preparer"],
        Party::Custodian => ["鍵預かり事業者", "Custodian"],
        Party::Ca => ["認証局", "CA"],
        Party::Meeting => ["専門家会議", "Expert meeting"],
    }
}

pub(in crate::page) fn opinion(opinion: Opinion) -> Markup {
    let (class, japanese, english) = match opinion {
        Opinion::Confirmed => ("met", "確認した", "Confirmed"),
        Opinion::Denied => ("not-met", "否認した", "Denied"),
        Opinion::Noted => ("note", "所見あり", "Noted"),
        Opinion::Blank => ("missing", "未回答", "Open"),
    };
    html! { span.opinion.(class) { (both(japanese, english)) } }
}

fn answer<'a>(signed: &'a SignedReport, party: Party, criterion: &Criterion) -> Option<&'a Answer> {
    signed.signed_by(party)?.answers.criteria.get(&criterion.id)
}

/// Each status has a symbol, so that it can be read without colour.
fn status(criterion: &Criterion, to_attest: &str) -> Markup {
    let to_attest = format!("△ {to_attest}");
    let (class, japanese, english) = match criterion.status {
        Status::Met => ("met", "✓ 充足", "✓ Met"),
        Status::NotMet if criterion.has(Outcome::Failed) => ("not-met", "✗ 未充足", "✗ Not met"),
        Status::NotMet => ("not-met", "✗ 未充足（データ不足）", "✗ Not met (no data)"),
        Status::ToAttest => ("to-attest", to_attest.as_str(), "△ To attest"),
    };
    html! { span.status.(class) { (both(japanese, english)) } }
}

fn outcome(outcome: Outcome) -> Markup {
    let (class, japanese, english) = match outcome {
        Outcome::Passed => ("met", "合格", "Passed"),
        Outcome::Failed => ("not-met", "不合格", "Failed"),
        Outcome::Unknown => ("not-met", "不明", "Unknown"),
        Outcome::ToAttest => ("to-attest", "要確認", "To attest"),
        Outcome::Note => ("note", "参考", "Note"),
    };
    html! { span.mark.(class) { (both(japanese, english)) } }
}
