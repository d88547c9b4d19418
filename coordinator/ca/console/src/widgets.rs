//! The parts that pages are made of.

use std::fmt::Display;

use maud::{Markup, html};
use warifu_pages::{Language, Text};
use warifu_protocol::{UnixMillis, printable};
use warifu_report::japan_time;

use crate::fields::Fields;

/// The meaning of a colour. A text always says the same.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Tone {
    Bad,
    Warning,
    Info,
    Good,
    Neutral,
}

impl Tone {
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Bad => "bad",
            Self::Warning => "warning",
            Self::Info => "info",
            Self::Good => "good",
            Self::Neutral => "neutral",
        }
    }
}

/// Renders a text from outside. Markup is escaped, and so are characters that are invisible or reverse the direction
/// of writing.
pub(crate) fn plain(text: &str) -> Markup {
    html! { (printable::line(text)) }
}

/// Renders lines with their indentation.
pub(crate) fn lines<T: AsRef<str>>(lines: impl IntoIterator<Item = T>) -> Markup {
    html! { @for line in lines { div.line { (plain(line.as_ref())) } } }
}

/// Renders lines that exist only in English. A Japanese page folds them away, so it must say what to do without them.
pub(crate) fn english<T: AsRef<str>>(language: Language, texts: impl IntoIterator<Item = T>) -> Markup {
    match lines(texts) {
        all if language == Language::English || all.0.is_empty() => all,
        all => html! { details.aside { summary { "詳細（英語）" } div lang="en" { (all) } } },
    }
}

/// Renders an identifier or a number, which a table must not break.
pub(crate) fn whole(value: &impl Display) -> Markup {
    html! { span.whole { (plain(&value.to_string())) } }
}

pub(crate) fn badge(tone: Tone, text: &str) -> Markup {
    html! { span class={ "badge " (tone.class()) } { (plain(text)) } }
}

pub(crate) fn banner(tone: Tone, content: &Markup) -> Markup {
    html! { div class={ "banner " (tone.class()) } role=(if tone == Tone::Bad { "alert" } else { "status" }) { (content) } }
}

/// Renders what stands in place of a table without rows.
pub(crate) fn empty(text: &str) -> Markup {
    html! { p.empty { (text) } }
}

/// Renders a table. On a narrow screen each row becomes a block, and each cell gets its heading.
pub(crate) fn table(headings: &[&str], rows: impl IntoIterator<Item = Vec<Markup>>) -> Markup {
    html! {
        table {
            thead { tr { @for heading in headings { th scope="col" { (heading) } } } }
            tbody {
                @for row in rows {
                    tr { @for (heading, cell) in headings.iter().zip(row) { td data-label=(heading) { div { (cell) } } } }
                }
            }
        }
    }
}

/// Renders names and values.
pub(crate) fn facts<'a>(rows: impl IntoIterator<Item = (&'a str, Markup)>) -> Markup {
    html! { dl { @for (name, value) in rows { dt { (name) } dd { (value) } } } }
}

/// Renders links to the parts of a tab: address, name, and whether it is the current one.
pub(crate) fn subtabs(links: impl IntoIterator<Item = (String, String, bool)>) -> Markup {
    html! {
        nav.subtabs { @for (href, name, is_current) in links { a href=(href) aria-current=[is_current.then_some("page")] { (name) } } }
    }
}

/// Renders a labelled input with its value from a query.
pub(crate) fn input(label: &str, kind: &str, name: &str, query: &Fields) -> Markup {
    html! { label.field { (label) input type=(kind) name=(name) value=(query.text(name)); } }
}

/// Renders one banner with a line for each text, or nothing.
pub(crate) fn remarks(tone: Tone, language: Language, texts: &[Text]) -> Markup {
    let content = html! {
        @for text in texts { div { (plain(text.get(language))) } }
        @if language == Language::Japanese && tone <= Tone::Warning { (english(language, texts.iter().map(|text| &text.en))) }
    };
    html! { @if !texts.is_empty() { (banner(tone, &content)) } }
}

/// Renders a labelled choice of values and their names.
pub(crate) fn select<'a>(
    label: &str,
    name: &str,
    query: &Fields,
    options: impl IntoIterator<Item = (String, &'a str)>,
) -> Markup {
    html! {
        label.field {
            (label)
            select name=(name) { @for (value, text) in options { option value=(value) selected[value == query.text(name)] { (text) } } }
        }
    }
}

/// Renders a time in Japan, to the second.
pub(crate) fn time(at: UnixMillis) -> Markup {
    html! { time datetime=(at) { (japan_time(at)) } }
}

pub(crate) fn day(at: UnixMillis) -> Markup {
    html! { time datetime=(at) { (japan_time(at).split(' ').next().unwrap_or_default()) } }
}

/// Renders the beginning of a long identifier; the tooltip has all of it.
pub(crate) fn short(id: &impl Display) -> Markup {
    html! { code.short title=(id.to_string()) { (shortened(id)) } }
}

pub(crate) fn shortened(id: &impl Display) -> String {
    id.to_string().chars().take(SHORT_DIGITS).collect()
}

pub(crate) fn joined<T: Display>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// The part of a long list that a page shows.
pub(crate) struct Paging {
    /// Counted from 1.
    number: usize,
    total: usize,
}

impl Paging {
    /// Reads the field `page`. A page beyond the end is the last one.
    pub(crate) fn of(query: &Fields, total: usize) -> Self {
        let last = total.div_ceil(ROWS_PER_PAGE).max(1);
        Self { number: query.text("page").parse().unwrap_or(1).clamp(1, last), total }
    }

    pub(crate) fn rows<'a, T>(&self, all: &'a [T]) -> impl Iterator<Item = &'a T> + use<'a, T> {
        all.iter().skip((self.number - 1) * ROWS_PER_PAGE).take(ROWS_PER_PAGE)
    }

    /// Renders the position and the links to the neighbouring pages.
    pub(crate) fn links(&self, language: Language, path: &str, query: &Fields) -> Markup {
        let Self { number, total } = *self;
        let (first, last) = ((number - 1) * ROWS_PER_PAGE + 1, total.min(number * ROWS_PER_PAGE));
        let link = |number: usize| query.link(path, "page", &number.to_string());
        html! {
            @if total > ROWS_PER_PAGE {
                nav.paging aria-label=(language.pick("ページ", "Pages")) {
                    span { (language.pick(format!("{total} 件中 {first}–{last} 件"), format!("{first}–{last} of {total}"))) }
                    @if number > 1 { a.button.secondary rel="prev" href=(link(number - 1)) { (language.pick("前へ", "Previous")) } }
                    @if last < total { a.button.secondary rel="next" href=(link(number + 1)) { (language.pick("次へ", "Next")) } }
                }
            }
        }
    }
}

/// Rows that a keyboard passes in reasonable time.
pub(crate) const ROWS_PER_PAGE: usize = 50;
/// Enough to tell the cards and orders of one holder apart.
const SHORT_DIGITS: usize = 12;
