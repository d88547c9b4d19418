//! The parts of pages that are about next and former keys.

use maud::{Markup, html};
use warifu_desk::batch::Holders;
use warifu_desk::renewal::CountNote;
use warifu_pages::{Explain as _, text};
use warifu_protocol::key_directory::{KeyFilter, NextKeyStage, OriginKind};
use warifu_threshold::rsa::KeySize;

use crate::failure::Failure;
use crate::fields::Fields;
use crate::page::Page;
use crate::widgets::{Tone, banner, input, select};

const SUITES: [(&str, &str); 5] = [
    ("rsa", "RSA"),
    ("rsa-2048", "RSA-2048"),
    ("rsa-3072", "RSA-3072"),
    ("rsa-4096", "RSA-4096"),
    ("ed25519", "Ed25519"),
];
const SIZES: [(&str, KeySize); 2] = [("rsa-2048", KeySize::Rsa2048), ("rsa-3072", KeySize::Rsa3072)];
const ORIGINS: [(&str, OriginKind); 3] =
    [("generated", OriginKind::Generated), ("imported", OriginKind::Imported), ("dealt", OriginKind::Dealt)];
const STAGES: [(&str, NextKeyStage); 3] =
    [("absent", NextKeyStage::Absent), ("queued", NextKeyStage::Queued), ("generated", NextKeyStage::Generated)];

/// Renders the numbers of keys, with links to the work that they call for.
pub(super) fn counts(page: &Page, notes: &[CountNote]) -> Markup {
    let line = |note: &CountNote| {
        let text = page.say(&note.text());
        let linked = |to: &str| html! { (text) " · " a href=(to) { (page.t("一覧を見る", "Show them")) } };
        match note {
            CountNote::Past2030 { .. } => banner(Tone::Warning, &linked("/holders?past-2030=on")),
            CountNote::Revocations { .. } => banner(Tone::Warning, &linked("/?topic=revocation")),
            CountNote::Suites { .. } | CountNote::Next { .. } => html! { p { (text) } },
        }
    };
    html! {
        @if !notes.is_empty() {
            h2 { (page.t("加入者の鍵", "Holders' keys")) }
            div.card { @for note in notes { (line(note)) } }
        }
    }
}

/// Renders the choice that [`size`] reads.
pub(super) fn size_field(page: &Page) -> Markup {
    let same = (
        String::new(),
        page.t("既定の長さ（現在の鍵より短くはしません）", "Default size, but no smaller than the present key"),
    );
    let sizes = SIZES.map(|(value, _)| value.to_owned()).into_iter().zip(["RSA-2048", "RSA-3072"]);
    select(page.t("次の鍵の長さ", "Size of the next key"), "size", &page.query, [same].into_iter().chain(sizes))
}

pub(super) fn size(form: &Fields) -> Result<Option<KeySize>, Failure> {
    chosen(form, "size", &SIZES)
}

/// Renders the conditions on the present key and its certificate.
pub(super) fn condition_fields(page: &Page) -> Markup {
    let origins = page.t(["拠点で生成", "インポート", "配布"], ["Generated", "Imported", "Dealt"]);
    html! {
        (condition(page, page.t("鍵の種類", "Suite"), "suite", &SUITES, &SUITES.map(|(_, name)| name)))
        (condition(page, page.t("鍵の由来", "Origin"), "origin", &ORIGINS, &origins))
        (input(page.t("期限がこの日より前", "Ends before"), "date", "ends", &page.query))
    }
}

/// Reads [`condition_fields`] as the holders of a batch. It is `None` without a condition.
pub(super) fn selection(form: &Fields) -> Result<Option<Holders>, Failure> {
    Ok(match (form.optional("suite")?, chosen(form, "origin", &ORIGINS)?, form.start("ends")?) {
        (None, None, None) => None,
        (suite, origin, ends_before) => Some(Holders::to_renew(suite, origin, ends_before)),
    })
}

/// Renders all conditions of a search that concern keys.
pub(super) fn search_fields(page: &Page) -> Markup {
    let stages = page.t(["なし", "生成待ち", "生成済み"], ["None", "Queued", "Generated"]);
    html! {
        (condition_fields(page))
        (condition(page, page.t("次の鍵", "Next key"), "next-key", &STAGES, &stages))
        label.check {
            input type="checkbox" name="past-2030" checked[!page.query.text("past-2030").is_empty()];
            " " (page.t("2031 年以降も有効な RSA-2048", "RSA-2048 past 2030"))
        }
    }
}

pub(super) fn filter(query: &Fields) -> Result<KeyFilter, Failure> {
    Ok(KeyFilter {
        origin: chosen(query, "origin", &ORIGINS)?,
        next: chosen(query, "next-key", &STAGES)?,
        past_2030: !query.text("past-2030").is_empty(),
        ..KeyFilter::default()
    })
}

fn condition<T>(page: &Page, label: &str, field: &str, values: &[(&str, T)], names: &[&str]) -> Markup {
    let options = values.iter().map(|(value, _)| (*value).to_owned()).zip(names.iter().copied());
    select(label, field, &page.query, [(String::new(), page.t("すべて", "Any"))].into_iter().chain(options))
}

/// An unknown value is refused, because ignoring a condition would select more holders.
fn chosen<T: Copy>(form: &Fields, field: &str, values: &[(&str, T)]) -> Result<Option<T>, Failure> {
    let found = values.iter().find(|(name, _)| *name == form.text(field)).map(|(_, value)| *value);
    if found.is_none() && !form.text(field).is_empty() {
        let text = text!(
            "選択肢にない値です。ページを開き直してください。",
            "That is none of the choices. Open the page again."
        );
        return Err(Failure::input(text));
    }
    Ok(found)
}
