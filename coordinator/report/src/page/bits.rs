//! Small parts of the page.

use maud::{Markup, Render, html};
use warifu_core::printable;
use warifu_protocol::UnixMillis;

use crate::facts::Holder;
use crate::language::{Text, grouped};
use crate::plot::{Buckets, Series, TimePlot, Tone};
use crate::time::japan_time;

/// A table with at most this many rows is printed on one page.
const ROWS_UNBROKEN_MAX: usize = 6;

/// Shows a text in both languages. The style sheet hides one if the reader asks.
pub(super) fn both(japanese: &str, english: &str) -> Markup {
    html! { span.ja lang="ja" { (plain(japanese)) } " " span.en lang="en" { (plain(english)) } }
}

impl Render for Text {
    fn render(&self) -> Markup {
        both(&self.ja, &self.en)
    }
}

/// Escapes the characters that would hide or reorder the text around them. HTML is escaped on output.
pub(super) fn plain(text: &str) -> String {
    printable::lines(&text.replace("\r\n", "\n").replace('\t', " "))
}

pub(super) fn time(at: UnixMillis) -> Markup {
    html! { time { (japan_time(at)) } }
}

pub(super) fn number(value: u64) -> Markup {
    html! { td.number { (grouped(value)) } }
}

/// Lists names or ids, or shows a dash if there are none.
pub(super) fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> Markup {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    html! {
        @if items.is_empty() { "—" }
        @for (place, item) in items.iter().enumerate() { @if place > 0 { ", " } span.word { (item) } }
    }
}

pub(super) fn holder(holder: &Holder) -> Markup {
    html! {
        @if let Some(name) = &holder.name { (plain(name)) " " }
        @if let Some(id) = &holder.id { "(" (id) ")" }
        @if let Some(credential) = holder.credential { code.id { (credential) } }
        @if *holder == Holder::default() { "—" }
    }
}

/// Shows a table whose header repeats on each printed page, or says that it has no rows.
pub(super) fn table(columns: &[[&str; 2]], rows: impl IntoIterator<Item = Markup>) -> Markup {
    let rows: Vec<Markup> = rows.into_iter().collect();
    html! {
        @if rows.is_empty() {
            p.none { (both("読み取った記録には該当がない。", "The records that were read have none.")) }
        } @else {
            table.together[rows.len() <= ROWS_UNBROKEN_MAX] {
                thead { tr { @for [japanese, english] in columns { th scope="col" { (both(japanese, english)) } } } }
                tbody { @for row in rows { "\n" tr { (row) } } }
            }
        }
    }
}

pub(super) fn heading(japanese: &str, english: &str) -> Markup {
    html! { "\n" h3 { (both(japanese, english)) } }
}

pub(super) fn remark(japanese: &str, english: &str) -> Markup {
    html! { p.remark { (both(japanese, english)) } }
}

pub(super) fn plot([japanese, english]: [&str; 2], tone: Tone, buckets: Buckets, values: &[u64]) -> Markup {
    let (label, step) = (format!("{japanese} / {english}"), buckets.step_text());
    html! {
        "\n"
        figure {
            (TimePlot { title: &label, buckets, series: &[Series { label: &label, tone, values }] })
            figcaption.inline { (both(&format!("棒 1 本は {}、日本時間", step.ja), &format!("One bar is {}; JST", step.en))) }
        }
    }
}
