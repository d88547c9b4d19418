//! The page as a whole: its cover, its three parts and its attestations.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use warifu_protocol::UnixMillis;

use super::bits::{both, heading, nodes, remark, role, table, time};
use super::formats::{hex, japan_time, plain};
use super::{criteria, custody, operation, signing};
use crate::facts::Source;
use crate::{AttestationBody, Part, Party, SignedReport};

/// The name of the file format, and the domain tag of a report's digest.
pub(crate) const FORMAT: &str = "warifu-report-v1";

pub(crate) const DATA_START: &str = "<script type=\"application/json\" id=\"report\">";
pub(crate) const DATA_END: &str = "</script>";

const STYLE: &str = include_str!("style.css");

/// Those who sign the first three formats.
pub(in crate::page) const PARTIES: [Party; 3] = [Party::Preparer, Party::Custodian, Party::Ca];

/// What each format puts into the page.
pub(in crate::page) struct Content<'a> {
    pub(in crate::page) format: &'a str,
    pub(in crate::page) service: Option<&'a str>,
    /// Further rows of the cover.
    pub(in crate::page) scope: Markup,
    pub(in crate::page) parties: &'a [Party],
    /// What follows a party's attestation, or the words that it has none.
    pub(in crate::page) after_party: fn(Party, Option<&AttestationBody>) -> Markup,
    /// The instant that is shown as the end of the period.
    pub(in crate::page) until: UnixMillis,
    /// The Japanese name of that status.
    pub(in crate::page) to_attest: &'a str,
    /// The warnings below the cover.
    pub(in crate::page) gaps: Markup,
    /// The tables of each of the three parts.
    pub(in crate::page) tables: [Markup; 3],
    /// The parts after the third.
    pub(in crate::page) further: Markup,
    /// The command that verifies the page.
    pub(in crate::page) command: Markup,
    pub(in crate::page) appendix: Markup,
}

pub(crate) fn render(signed: &SignedReport) -> String {
    let facts = &signed.report.facts;
    let unread = facts.gaps.iter().map(|gap| html! { td { (nodes(&gap.node)) } td.long { (plain(&gap.reason)) } });
    let content = Content {
        format: FORMAT,
        service: None,
        scope: html! {},
        parties: &PARTIES,
        after_party: |_, _| html! {},
        until: facts.period.to,
        to_attest: "人による確認",
        gaps: gaps(unread.collect(), &consequence_of_gaps()),
        tables: [custody::tables(facts), signing::tables(facts), operation::tables(facts)],
        further: html! {},
        command: html! { p { code { "warifu audit verify report.html --genesis genesis.toml" } } },
        appendix: html! {},
    };
    page(signed, &content)
}

pub(in crate::page) fn page(signed: &SignedReport, content: &Content<'_>) -> String {
    let (facts, digest) = (&signed.report.facts, hex(signed.report.digest()));
    // In JSON, `<` occurs only inside strings, where its escape keeps a name from ending the element.
    let data = serde_json::to_string(signed).expect("a report serializes to JSON").replace('<', "\\u003c");
    let footer = format!("@page {{ @bottom-left {{ content: \"Warifu report {digest}\"; }} }}\n");
    let page = html! {
        (DOCTYPE)
        html lang="ja" {
            head {
                meta charset="utf-8";
                meta name="generator" content=(content.format);
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { "評価報告書 Assessment report " (japan_time(facts.period.from)) " – " (japan_time(content.until)) }
                // A checkout may have changed the file's line endings.
                style { "\n" (PreEscaped(STYLE.replace("\r\n", "\n"))) (PreEscaped(footer)) }
            }
            body {
                nav {
                    label { input #both type="radio" name="language" checked; "日本語 + English" }
                    label { input #ja type="radio" name="language"; "日本語" }
                    label { input #en type="radio" name="language"; "English" }
                }
                (cover(signed, content, &digest))
                (part(both("判定の一覧", "Summary"), criteria::summary(signed, content.to_attest)))
                (part(both("第 1 部　鍵預かり", "Part 1: Key custody"), html! {
                    (criteria::details(signed, Part::Custody, content.to_attest))
                    (content.tables[0])
                }))
                (part(both("第 2 部　リモート署名", "Part 2: Remote signing"), html! {
                    (criteria::details(signed, Part::RemoteSigning, content.to_attest))
                    (content.tables[1])
                }))
                (part(both("第 3 部　共通", "Part 3: Common to both"), html! {
                    (criteria::details(signed, Part::Both, content.to_attest))
                    (content.tables[2])
                }))
                (content.further)
                (part(both("確認と署名", "Attestations and signatures"), html! { (attestations(signed, content)) (content.command) }))
                (content.appendix)
                "\n" (PreEscaped(DATA_START)) (PreEscaped(data)) (PreEscaped(DATA_END))
            }
        }
        "\n"
    };
    page.into_string()
}

fn part(title: Markup, content: Markup) -> Markup {
    html! { "\n" section.part { h2 { (title) } (content) } }
}

fn cover(signed: &SignedReport, content: &Content<'_>, digest: &str) -> Markup {
    let (report, facts) = (&signed.report, &signed.report.facts);
    let (cluster, tally) = (&facts.cluster, report.tally());
    let (sites, threshold) = (cluster.nodes.len(), cluster.threshold.0);
    let row = |japanese, english, value: Markup| html! { "\n" tr { th scope="row" { (both(japanese, english)) } td { (value) } } };
    html! {
        "\n"
        h1 { (both("鍵預かり・リモート署名 評価報告書", "Assessment report: key custody and remote signing")) }
        p.notice { (both(
            "本報告書は、いかなる法令、基準、証明書ポリシーへの適合も主張しない。評価項目とその番号は、厚生労働省が示した検討事項を Warifu プロジェクトが独自に解釈したものである。",
            "This report claims conformity with no law, standard or certificate policy. The criteria and their ids are the Warifu project's own reading of the ministry's list of subjects.",
        )) }
        table.facts {
            @if let Some(service) = content.service { (row("サービス", "Service", html! { b { (plain(service)) } })) }
            (content.scope)
            (row("対象期間（日本時間）", "Period (JST)", html! { (time(facts.period.from)) " – " (time(content.until)) }))
            (row("作成日時", "Prepared", html! { (time(facts.prepared_at)) ", Warifu " (plain(&report.program)) }))
            (row("クラスター", "Cluster", html! {
                (both(&format!("{sites} 拠点のうち {threshold} 拠点で署名"), &format!("{threshold} of {sites} sites sign")))
                code.id { (hex(cluster.cluster)) }
            }))
            (row("情報源", "Source", match facts.source {
                Source::Cluster => both(
                    "各拠点が署名した応答。ログは対象期間を、鍵と拠点の状態は作成時点を表す。",
                    "Answers that each site signed. Logs cover the period; keys and sites are as of preparation.",
                ),
                Source::Archives => both(
                    "アーカイブの複製。鍵と拠点の状態は含まれない。",
                    "Copies of archives, which do not have the state of keys and sites.",
                ),
            }))
            (row("報告書のダイジェスト", "Report digest", html! { code.id { (digest) } }))
            @for &party in content.parties {
                @let [japanese, english] = criteria::party_name(party);
                (row(japanese, english, match signed.signed_by(party) {
                    Some(body) => html! { p { (plain(&body.answers.organization)) } (body.officer.as_str()) ", " (time(body.at)) },
                    None => html! { span.missing { (both("未署名", "Not signed")) } },
                }))
            }
        }
        div.tally {
            div.met { b { (tally.met) } (both("充足", "Met")) }
            div.not-met { b { (tally.not_met) } (both("未充足", "Not met")) }
            div.to-attest { b { (tally.to_attest) } (both(content.to_attest, "For a person to attest")) }
        }
        (remark(
            &format!("判定は状態とログから計算した。「充足」はすべての検査に合格したこと、「未充足」は不合格の検査があるかデータを読み取れなかったこと、「{}」は不合格はないがソフトウェアでは確かめられない事項が残ることを表す。", content.to_attest),
            "Statuses are computed from state and logs. Met: every check passed. Not met: a check failed, or its data could not be read. To attest: no check failed, and the rest is beyond what software can see.",
        ))
        (content.gaps)
    }
}

pub(in crate::page) fn gaps(rows: Vec<Markup>, consequence: &Markup) -> Markup {
    html! {
        @if !rows.is_empty() {
            div.warning {
                (heading("読み取れなかったデータ", "Data that could not be read"))
                (consequence)
                (table(&[["拠点", "Site"], ["理由", "Reason"]], rows))
            }
        }
    }
}

pub(in crate::page) fn consequence_of_gaps() -> Markup {
    remark(
        "このデータを必要とする項目は未充足とし、件数と表は実際より少ないことがある。",
        "Criteria that need these data count as not met, and counts and tables may be too short.",
    )
}

fn attestations(signed: &SignedReport, content: &Content<'_>) -> Markup {
    html! {
        (remark(
            "鍵預かり事業者はリモート署名を、認証局は鍵預かりと事業者の確認結果を評価し、この順に署名する。各署名は、報告書とそれまでの確認のすべてを対象とする。確認によって計算済みの判定が変わることはない。",
            "The custodian assesses remote signing. The CA then assesses custody and the custodian's attestation. Each signature covers the report and all earlier attestations. An attestation never changes a computed status.",
        ))
        @for &party in content.parties {
            @let [japanese, english] = criteria::party_name(party);
            (heading(japanese, english))
            @if let Some(body) = signed.signed_by(party) {
                @let officer = signed.report.facts.cluster.officer(&body.officer);
                table.facts {
                    @if party != Party::Preparer {
                        @let heading = match signed.report.organization_of(&body.officer) {
                            Some(_) => both("組織（構成情報による）", "Organization, by the roster"),
                            None => both("組織（署名者の申告）", "Organization, as stated"),
                        };
                        tr { th { (heading) } td { (plain(&body.answers.organization)) } }
                    }
                    tr { th { (both("署名者", "Signer")) } td.inline { (plain(&signed.report.facts.cluster.names.officer_label(&body.officer))) " " @if let Some(officer) = officer { (role(officer.role)) } } }
                    tr { th { (both("署名日時", "Signed")) } td { (time(body.at)) } }
                    tr { th { (both("署名の対象", "Covers digest")) } td { code.id { (hex(body.previous)) } } }
                    tr { th { (both("この確認のダイジェスト", "Own digest")) } td { code.id { (hex(body.digest())) } } }
                }
                @if !body.answers.criteria.is_empty() {
                    (table(
                        &[["項目", "Id"], ["回答", "Answer"], ["根拠", "Statement"]],
                        body.answers.criteria.iter().map(|(id, given)| html! {
                            td { (plain(id)) } td { (criteria::opinion(given.answer)) } td.statement { (plain(&given.statement)) }
                        }),
                    ))
                }
            } @else {
                p.missing { (both("未署名", "Not signed")) }
            }
            ((content.after_party)(party, signed.signed_by(party)))
        }
        (heading("検証の方法", "How to verify"))
        (remark(
            "画面や印刷物だけでは署名を確かめられない。元の HTML ファイルを次のコマンドで検証し、表示されるダイジェストを各ページの下端のものと照合すること。",
            "A screen or a printout proves no signature. Verify the original HTML file with this command, and compare the digest that it prints with the one at the foot of each printed page.",
        ))
    }
}
