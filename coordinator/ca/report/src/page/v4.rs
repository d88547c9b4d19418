//! What the format `warifu-report-v4` adds to the third page. Its release freezes it, as [`super::v1`] is frozen.

use maud::{Markup, html};
use warifu_protocol::stop_reason::StopReason;

use super::v1::bits::{both, heading, holder, number, remark, table, time};
use super::v1::criteria::{opinion, party_name};
use super::v1::custody::{key_counts, refreshes};
use super::v1::formats::{format_in_japan, grouped, hex, plain};
use super::v1::layout::{Content, page};
use super::v1::signing::binding_row;
use super::v2::words::excerpt;
use super::{v2, v3};
use crate::facts::{Addendum, Facts, Leak, LeakSource, Scope, Supplement, Withheld};
use crate::{AttestationBody, Party, SignedReport};

/// The format that is written.
pub(crate) const FORMAT: &str = "warifu-report-v4";

const PARTIES: [Party; 4] = [Party::Preparer, Party::Custodian, Party::Ca, Party::Meeting];
const HOLDER: [&str; 2] = ["加入者と鍵", "Holder and credential"];

pub(crate) fn render(signed: &SignedReport, more: &Supplement, addendum: &Addendum) -> String {
    let facts = &signed.report.facts;
    let third = v2::content(signed, more, &v3::EDITION);
    let [custody, signing, operation] = third.tables;
    let (tables, renewals) = match &addendum.withheld {
        None => (
            [
                html! { (custody) (cancellations(facts, addendum)) },
                html! { (signing) (announced_cards(addendum)) },
                operation,
            ],
            third.further,
        ),
        Some(withheld) => {
            let refreshed = facts.keys.as_ref().filter(|_| more.listings.is_some());
            let custody = html! { (key_counts(facts, v3::EDITION.revocation)) (refreshes(facts, "指示", refreshed)) };
            ([custody, v2::activity(facts), operation], row_counts(withheld))
        }
    };
    let content = Content {
        parties: &PARTIES,
        scope: scope(&addendum.scope),
        gaps: html! { (third.gaps) (reviews(signed)) (deviations(signed)) },
        tables,
        further: html! { (renewals) (stops(addendum)) },
        after_party: place_to_sign,
        ..third
    };
    page(signed, &content)
}

/// Returns the cover's rows about the scope.
fn scope(scope: &Scope) -> Markup {
    let [uncertified, under_other_keys] = [scope.uncertified, scope.under_other_keys].map(grouped);
    html! {
        "\n"
        tr {
            th scope="row" { (both("対象の認証局", "Issuing CA")) }
            td {
                @for issuer in &scope.issuers { b.long { (plain(&issuer.subject)) } code.id { (hex(issuer.key)) } }
                @if scope.issuers.is_empty() { (both("すべて", "All")) } @else {
                    (remark(
                        &format!("鍵、カード、停止、失効は、この認証局の加入者のものである。拠点、担当者、署名・ログイン・拒否・シェアの更新の件数、再検証した標本は、クラスター全体のものである。証明書がなく、どの認証局にも属さないクレデンシャル: {uncertified} 件。"),
                        &format!("Keys, cards, stops and revocations are those of this CA's holders. Sites, officers, the counts of signatures, logins, refusals and refreshes, and the sample are those of the whole cluster. Credentials without a certificate, which belong to no CA: {uncertified}."),
                    ))
                }
                @if scope.under_other_keys > 0 {
                    p.to-attest { (both(
                        &format!("同じ名称で鍵が異なる認証局が証明したため、対象外としたクレデンシャル: {under_other_keys} 件。"),
                        &format!("Credentials that are left out because a CA of this name certified them with another key: {under_other_keys}."),
                    )) }
                }
            }
        }
        "\n"
        tr {
            th scope="row" { (both("加入者の氏名", "Holders' names")) }
            td {
                @if scope.without_names {
                    (both("記載しない。加入者ごとの行は、件数だけを示す。", "Left out. Rows about holders are only counted."))
                } @else {
                    (both("記載する。個人情報として扱うこと。", "Included. Treat this report as personal data."))
                }
            }
        }
    }
}

/// Shows what the CA says of the custodian's part, and the meeting of the CA's.
fn reviews(signed: &SignedReport) -> Markup {
    let subjects = [
        (Party::Ca, both("鍵預かり事業者の評価", "The custodian's assessment")),
        (Party::Meeting, both("認証局の報告", "The CA's report")),
    ];
    let rows = subjects.map(|(party, subject)| {
        html! {
            td.word { (name_of(party)) }
            td.word { (subject) }
            @match signed.signed_by(party).and_then(|body| body.answers.review.as_ref()) {
                Some(given) => { td { (opinion(given.answer)) } td.statement { (plain(&given.statement)) } }
                None => td.missing colspan="2" { (both("未回答", "Open")) },
            }
        }
    });
    html! {
        (heading("前の段階の評価の確認", "Reviews of the earlier assessments"))
        (table(&[["確認者", "Party"], ["対象", "Subject"], ["回答", "Answer"], ["根拠", "Statement"]], rows))
    }
}

fn deviations(signed: &SignedReport) -> Markup {
    let bodies = signed.attestations.iter().map(|attestation| &attestation.body);
    let accepted = bodies.flat_map(|body| body.answers.deviations.iter().map(move |one| (body.party, one)));
    let rows = Vec::from_iter(accepted.map(|(party, (id, deviation))| {
        html! {
            td { a href={ "#" (plain(id)) } { (plain(id)) } }
            td.word { (name_of(party)) }
            td { (plain(&deviation.accepted_by)) }
            td.statement { (plain(&deviation.reason)) }
        }
    }));
    html! {
        @if !rows.is_empty() {
            (heading("受容した逸脱", "Accepted deviations"))
            (remark("受容しても、判定は未充足のままである。", "An accepted deviation still counts as not met."))
            (table(&[["項目", "Id"], ["立場", "Party"], ["受容した人", "Accepted by"], ["理由", "Reason"]], rows))
        }
    }
}

fn name_of(party: Party) -> Markup {
    let [japanese, english] = party_name(party);
    both(japanese, english)
}

/// A meeting may have no key in the roster, so it can sign the printout instead.
fn place_to_sign(party: Party, body: Option<&AttestationBody>) -> Markup {
    let lines = [["日付", "Date"], ["氏名", "Name"], ["署名または押印", "Signature or seal"]];
    html! {
        @if party == Party::Meeting && body.is_none() {
            (remark(
                "専門家会議は、印刷したこの欄に署名してもよい。紙の署名は、コマンドでは検証できない。",
                "The meeting may sign a printout here instead. The command cannot verify a signature on paper.",
            ))
            table.facts { @for [japanese, english] in lines { tr { th { (both(japanese, english)) } td {} } } }
        }
    }
}

fn unread() -> Markup {
    html! { p.missing { (both("読み取れなかった。", "They could not be read.")) } }
}

fn cancellations(facts: &Facts, addendum: &Addendum) -> Markup {
    html! {
        (heading("取り消した次の鍵の廃棄", "Destruction of cancelled next keys"))
        @if facts.keys.is_some() {
            (v3::ended_keys(["取り消した鍵", "Cancelled key"], &addendum.cancellations, facts.prepared_at))
        } @else { (unread()) }
    }
}

fn announced_cards(addendum: &Addendum) -> Markup {
    let columns = [["日時", "Time"], HOLDER, ["承認者", "Officers"], ["申請書（SHA-256）", "Application (SHA-256)"]];
    html! {
        (heading("予告したが、有効になっていないカード", "Announced cards that have not taken effect"))
        (excerpt(&columns, &addendum.announced_cards, binding_row))
    }
}

fn row_counts(withheld: &Withheld) -> Markup {
    let counts = [
        ("登録したカード", "Cards bound", Some(withheld.bindings)),
        ("うち、申請書があるもの", "Those with an application", Some(withheld.applications)),
        ("予告したが、有効になっていないカード", "Announced cards not in effect", Some(withheld.announced_cards)),
        ("カードの引き継ぎの事象", "Steps of handovers", Some(withheld.handovers)),
        ("鍵の永久停止", "Revocations by order", Some(withheld.revocations)),
        ("証明書の失効", "Revocations by CRL", withheld.listings),
        ("廃棄", "Destructions", Some(withheld.destructions)),
        ("鍵の切り替え", "Switches to a next key", withheld.switches),
        ("取り消した次の鍵", "Cancelled next keys", withheld.cancellations),
        ("認証局が失効すべき証明書", "Revocations that the CA owes", withheld.owed_revocations),
    ];
    let rows = counts.map(|(japanese, english, count)| {
        html! { td.inline { (both(japanese, english)) } @match count { Some(count) => (number(count)), None => td { (unread()) } } }
    });
    html! {
        "\n"
        section.part {
            h2 { (both("第 4 部　加入者に関する件数", "Part 4: Counts about holders")) }
            (table(&[["事象", "Event"], ["件数", "Count"]], rows))
        }
    }
}

fn stops(addendum: &Addendum) -> Markup {
    let rows = addendum.stops.counts.iter().map(|count| {
        html! {
            td.inline { (reason(count.reason)) }
            (number(count.suspensions)) (number(count.revocations)) (number(count.destructions))
        }
    });
    let columns =
        [["理由", "Reason"], ["一時停止", "Suspensions"], ["永久停止", "Revocations"], ["廃棄", "Destructions"]];
    html! {
        "\n"
        section.part {
            h2 { (both("第 5 部　停止と漏えい", "Part 5: Stops and leaks")) }
            (heading("理由別の停止", "Stops by reason"))
            (remark(
                "担当者の指示を数える。同じ鍵への繰り返しも数える。CRL による停止、ポリシーによる自動廃棄、カードだけの停止は含まない。",
                "These are officers' orders, including repeated ones. Stops by a CRL, destructions by policy and stops of one card are not included.",
            ))
            (table(&columns, rows))
            (heading("インシデント：鍵の漏えい", "Incidents: leaked keys"))
            @match &addendum.stops.leaks {
                Some(all) => (leaks(all, addendum.scope.without_names)),
                None => (unread()),
            }
        }
    }
}

fn reason(reason: Option<StopReason>) -> Markup {
    match reason {
        Some(StopReason::Leak) => both("鍵の漏えい", "leak"),
        Some(StopReason::LostCard) => both("カードの紛失", "lost card"),
        Some(StopReason::Licence) => both("資格", "licence"),
        Some(StopReason::Misuse) => both("不正使用", "misuse"),
        Some(StopReason::Retired) => both("退職", "retired"),
        Some(StopReason::Leave) => both("休職", "leave"),
        Some(StopReason::Other) => both("その他、または理由なし", "other, or none given"),
        None => both("不明（指示の原本がない）", "unknown (the order was not kept)"),
    }
}

/// Shows every leak, however many there are.
fn leaks(all: &[Leak], is_without_names: bool) -> Markup {
    let rows = all.iter().map(|leak| {
        html! {
            td {
                @match leak.at {
                    Some(at) if is_without_names => time { (format_in_japan(at, "%Y-%m-%d")) },
                    Some(at) => (time(at)),
                    None => (both("不明（鍵を調査中）", "Unknown; the key is being sought")),
                }
            }
            td { (holder(&leak.holder)) }
            td { @match leak.key { Some(key) => code.id.half { (hex(key)) }, None => "—" } }
            td {
                @match leak.source {
                    LeakSource::Order => (both("担当者の指示", "An officer's order")),
                    LeakSource::Crl => (both("認証局の CRL", "The CA's CRL")),
                }
                @if leak.is_withdrawn { p { b { (both("誤りとして撤回", "Withdrawn as mistaken")) } } }
            }
        }
    });
    table(&[["日時", "Time"], HOLDER, ["公開鍵", "Public key"], ["最初の報告", "First reported by"]], rows)
}
