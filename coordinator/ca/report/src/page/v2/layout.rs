//! What this format puts into the frame of the first.

use maud::{Markup, html};

use super::bits::{both, heading, remark, text};
use super::edition::Edition;
use super::{custody, operation, signing, words};
use crate::SignedReport;
use crate::facts::{Supplement, Unread};
use crate::page::v1::layout::{Content, PARTIES, consequence_of_gaps, gaps, page};

/// The name of the file format, and the domain tag of a report's digest.
pub(crate) const FORMAT: &str = "warifu-report-v2";

pub(crate) fn render(signed: &SignedReport, more: &Supplement, edition: &Edition) -> String {
    page(signed, &content(signed, more, edition))
}

pub(in crate::page) fn content<'a>(signed: &SignedReport, more: &'a Supplement, edition: &Edition) -> Content<'a> {
    let facts = &signed.report.facts;
    Content {
        format: signed.report.format(),
        service: Some(&more.service),
        scope: html! {},
        parties: &PARTIES,
        after_party: |_, _| html! {},
        until: facts.period.to.minus(1),
        to_attest: "要確認",
        gaps: html! {
            (gaps(more.gaps.iter().map(gap).collect(), &consequence_of_gaps()))
            (gaps(more.retired_logs.iter().map(gap).collect(), &remark(
                "署名と指示は、ほかの拠点のログにすべて残っている。この拠点だけの事象（アラームやバックアップ）は、実際より少ないことがある。",
                "The other logs have every signature and order. This site's own events, such as alarms and backups, may be missing.",
            )))
        },
        tables: [custody::tables(facts, more, edition), signing::tables(facts), operation::tables(facts)],
        further: (edition.further)(facts),
        command: html! {
            p { code { "warifu audit verify report.html --genesis genesis.toml --annex annex.csv" } }
            (remark("このコマンドは、署名されたデータから別紙（annex.csv）も書き出す。", "The command also writes the annex from the signed data."))
        },
        appendix: html! { (heading("用語", "Terms")) (words::glossary(edition.revocation)) },
    }
}

fn gap(gap: &Unread) -> Markup {
    let site = |number: u8| both(&format!("拠点 {number}"), &format!("site {number}"));
    html! { td.word { @if let Some(node) = gap.node { (site(node.get())) } } td.long { (text(&gap.reason)) } }
}
