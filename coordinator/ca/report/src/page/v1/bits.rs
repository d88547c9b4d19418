//! Small parts of the page.

use maud::{Markup, html};
use warifu_pages::Text;
use warifu_protocol::{Name, NodeId, OfficerRole, UnixMillis};

use super::formats::{grouped, hex, japan_time, plain};
use crate::facts::Holder;

/// A table with at most this many rows is printed on one page.
const ROWS_UNBROKEN_MAX: usize = 6;

/// Shows a text in both languages. The style sheet hides one if the reader asks.
pub(in crate::page) fn both(japanese: &str, english: &str) -> Markup {
    html! { span.ja lang="ja" { (plain(japanese)) } " " span.en lang="en" { (plain(english)) } }
}

pub(in crate::page) fn text(text: &Text) -> Markup {
    both(&text.ja, &text.en)
}

pub(in crate::page) fn time(at: UnixMillis) -> Markup {
    html! { time { (japan_time(at)) } }
}

pub(in crate::page) fn number(value: u64) -> Markup {
    html! { td.number { (grouped(value)) } }
}

/// Lists words, or shows a dash if there are none.
pub(in crate::page) fn list(items: impl IntoIterator<Item = String>) -> Markup {
    let items: Vec<String> = items.into_iter().collect();
    html! {
        @if items.is_empty() { "—" }
        @for (place, item) in items.iter().enumerate() { @if place > 0 { ", " } span.word { (item) } }
    }
}

pub(in crate::page) fn names<'a>(names: impl IntoIterator<Item = &'a Name>) -> Markup {
    list(names.into_iter().map(|name| name.as_str().to_owned()))
}

pub(in crate::page) fn nodes<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> Markup {
    list(nodes.into_iter().map(|node| node.get().to_string()))
}

pub(in crate::page) fn role(role: OfficerRole) -> Markup {
    match role {
        OfficerRole::SecurityOfficer => both("セキュリティ責任者", "security officer"),
        OfficerRole::Administrator => both("システム管理者", "administrator"),
        OfficerRole::Operator => both("オペレーター", "operator"),
        OfficerRole::Auditor => both("監査担当者", "auditor"),
        OfficerRole::Assessor => both("外部評価者", "assessor"),
    }
}

pub(in crate::page) fn holder(holder: &Holder) -> Markup {
    html! {
        @if let Some(name) = &holder.name { (plain(name)) " " }
        @if let Some(id) = &holder.id { "(" (id.as_str()) ")" }
        @if let Some(credential) = holder.credential { code.id { (hex(credential)) } }
        @if holder.name.is_none() && holder.id.is_none() && holder.credential.is_none() { "—" }
    }
}

/// Shows a table whose header repeats on each printed page, or says that it has no rows.
pub(in crate::page) fn table(columns: &[[&str; 2]], rows: impl IntoIterator<Item = Markup>) -> Markup {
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

pub(in crate::page) fn heading(japanese: &str, english: &str) -> Markup {
    html! { "\n" h3 { (both(japanese, english)) } }
}

pub(in crate::page) fn remark(japanese: &str, english: &str) -> Markup {
    html! { p.remark { (both(japanese, english)) } }
}
