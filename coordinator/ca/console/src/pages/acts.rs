//! The table of an audit trail, with one row for each act.

use std::collections::BTreeSet;

use maud::{Markup, html};
use warifu_desk::audit::{Act, EventRow};
use warifu_pages::{Language, explain_code};

use crate::page::Page;
use crate::widgets::{Tone, badge, english, joined, plain, table, time, whole};
use crate::words;

pub(super) fn view<'a>(page: &Page, acts: impl Iterator<Item = &'a Act<'a>>) -> Markup {
    let rows = acts.map(|Act { event, steps }| {
        let labels = &event.labels;
        let alike = steps.iter().chain([event]).filter(|step| step.kind == event.kind);
        let sites = joined(BTreeSet::from_iter(alike.flat_map(|step| step.nodes())));
        vec![
            html! { (time(event.at)) @if !sites.is_empty() { div.quiet { (page.t("拠点 ", "sites ")) (sites) } } },
            title(page, event),
            html! {
                @if let (Some(credential), Some(holder)) = (labels.credential, &labels.holder) { a.whole href={ "/holders/" (credential) } { (holder) } }
                @if let Some(name) = &labels.name { div.quiet { (plain(name)) } }
            },
            html! { @for officer in &labels.officers { div { (whole(officer)) } } },
            html! {
                @if let Some(change) = &event.change { div.name { (page.say(change)) } }
                div.name { (detail(page, event)) }
                @if let Some(facility) = &labels.facility { div { (page.t("施設 ", "facility ")) (whole(facility)) } }
                @if let Some(id) = &event.document_id { div.quiet { (plain(&id.to_string())) } }
                @if !steps.is_empty() { (folded(page, steps)) }
            },
        ]
    });
    let headings =
        page.t(["日時", "種類", "加入者", "承認者", "内容"], ["Time", "Kind", "Holder", "Approved by", "Details"]);
    table(&headings, rows)
}

fn refusal(event: &EventRow) -> Option<&str> {
    event.refusal.as_deref().or_else(|| event.refused_login())
}

fn title(page: &Page, event: &EventRow) -> Markup {
    html! {
        span.words {
            @if event.refused_login().is_some() { (page.t("ログインの拒否", "Refused login")) }
            @else { (page.say(&words::kind(&event.kind))) }
        }
        @if let Some(code) = refusal(event) { " " (badge(Tone::Bad, code)) }
    }
}

fn detail(page: &Page, event: &EventRow) -> Markup {
    match (page.language, refusal(event), event.detail.as_str()) {
        (Language::Japanese, Some(code), text) => {
            html! { (plain(&explain_code(code))) (english(page.language, [text])) }
        }
        (Language::Japanese, None, "prescription") => plain("処方箋"),
        (Language::Japanese, None, "dispensing") => plain("調剤情報"),
        // The officers have their own column.
        (_, _, text) if text.is_empty() || text == format!("approved by {}", joined(&event.labels.officers)) => {
            html! {}
        }
        (_, _, text) => english(page.language, [text]),
    }
}

fn folded(page: &Page, steps: &[&EventRow]) -> Markup {
    let count = steps.len();
    html! {
        details.aside {
            summary { (page.t(format!("関連する記録 {count} 件"), format!("{count} related event(s)"))) }
            @for step in steps { div.quiet { (time(step.at)) " " (title(page, step)) " · " (page.t("拠点 ", "site ")) (step.sites()) } }
        }
    }
}
