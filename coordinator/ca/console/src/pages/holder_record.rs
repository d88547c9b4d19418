//! The parts of a holder's page that span all her credentials.

use maud::{Markup, html};
use warifu_desk::person::{CertificateState, PersonRecord, Retirement};
use warifu_desk::renewal::{KeySummary, suite_name};
use warifu_pages::{Explain as _, Localize as _};
use warifu_protocol::credential_history::{CredentialHistory, NameKind};
use warifu_protocol::renewal::NextKey;
use warifu_protocol::{Sha256, UnixMillis};

use crate::page::Page;
use crate::widgets::{Tone, badge, banner, day, empty, joined, plain, short, table};
use crate::words;

/// Renders how far a retirement is, and the certificates that the CA has still to revoke.
pub(super) fn owed(page: &Page, record: Option<&PersonRecord>) -> Markup {
    let Some(record) = record else {
        let text = page.t(
            "以前の氏名、証明書、鍵、カードと、認証局での失効の状況は未確認です。拠点が応答しないか、拠点の更新が必要です。",
            "NOT CHECKED: former names, certificates, keys and cards, and what the CA has still to revoke. The sites do \
             not answer, or need an upgrade.",
        );
        return banner(Tone::Warning, &html! { (text) });
    };
    let owed = Vec::from_iter(record.credentials.iter().flat_map(|history| history.owed_revocations(page.now)));
    let tone = match record.retirement {
        None if owed.is_empty() => return html! {},
        Some(Retirement::Done) => Tone::Good,
        Some(Retirement::AwaitsCa { due }) if due < page.now => Tone::Bad,
        Some(_) | None => Tone::Warning,
    };
    let content = html! {
        @if tone == Tone::Bad { (badge(tone, page.t("期限超過", "Overdue"))) " " }
        @match record.retirement {
            Some(retirement) => { strong { (page.say(&retirement.text())) } }
            None => { strong { (page.t("認証局で、漏えいした鍵や以前の鍵の証明書を失効させてください。", "The CA must revoke the certificates of former or leaked keys.")) } }
        }
        @for certificate in &owed {
            div { (page.t("シリアル番号 ", "Serial number ")) code { (plain(&certificate.serial)) } " · " code { (plain(&certificate.issuer)) } }
        }
        @if record.retirement.is_some() && !owed.is_empty() {
            div { (page.t("失効の理由は、鍵が漏えいした場合を除き cessationOfOperation です。", "The reason is cessationOfOperation, unless the key has leaked.")) }
        }
    };
    banner(tone, &content)
}

pub(super) fn former_names(page: &Page, record: &PersonRecord) -> Markup {
    let names = record.former_names();
    let rows = names.iter().rev().map(|former| {
        let kind = match former.kind {
            NameKind::Kanji => page.t("氏名", "Name in Japanese"),
            NameKind::Kana => page.t("ふりがな", "Reading"),
            NameKind::Latin => page.t("ローマ字氏名", "Latin name"),
            NameKind::Number => page.t("登録番号", "Number"),
        };
        vec![plain(kind), plain(&former.name), day(former.until)]
    });
    html! {
        @if let Some(doubt) = record.doubt() { (banner(Tone::Warning, &page.say(&doubt))) }
        @if !names.is_empty() {
            h2 #names { (page.t("以前の氏名と番号", "Former names and numbers")) }
            (table(&page.t(["項目", "変更前", "変更日"], ["Field", "Former value", "Until"]), rows))
        }
    }
}

pub(super) fn certificates(page: &Page, record: &PersonRecord) -> Markup {
    let recorded = record.certificates(page.now).into_iter().map(|(certificate, state)| {
        let tone = match state {
            CertificateState::Owed | CertificateState::Held => Tone::Warning,
            CertificateState::Installed => Tone::Info,
            CertificateState::Revoked | CertificateState::Expired | CertificateState::Replaced => Tone::Neutral,
        };
        vec![
            html! { code { (plain(&certificate.serial)) } (distinguished_name(&certificate.issuer)) div.quiet { "SHA-256 " (short(&certificate.hash)) } },
            html! { (plain(certificate.kanji.as_deref().unwrap_or_default())) (distinguished_name(&certificate.subject)) },
            html! { span.whole { (plain(&joined(certificate.roles.iter().map(|role| words::licence(page.language, role))))) } },
            period(Some(certificate.not_before), Some(certificate.not_after)),
            badge(tone, &state.localize(page.language)),
        ]
    });
    let unrecorded = record.credentials.iter().flat_map(|history| &history.unrecorded_certificates).map(|hash| {
        let state = badge(Tone::Warning, page.t("記録なし：認証局で確認", "not recorded: ask the CA"));
        vec![html! { "SHA-256 " (short(hash)) }, html! {}, html! {}, html! {}, state]
    });
    let rows = Vec::from_iter(recorded.chain(unrecorded));
    let headings = page.t(
        ["シリアル番号と発行者", "氏名と登録番号", "資格", "有効期間", "状態"],
        ["Serial number and issuer", "Subject", "Licence", "Validity", "State"],
    );
    html! {
        h2 #certificates { (page.t("証明書と資格", "Certificates and licences")) }
        @if let Some(block) = record.crl_block(page.now) { (banner(Tone::Warning, &page.say(&block.text()))) }
        @if rows.is_empty() { (empty(page.t("証明書は登録されていません。", "No certificate was installed."))) }
        @else { (table(&headings, rows)) }
    }
}

/// Renders all her keys. `summary` has the receipts for the former keys of her latest credential.
pub(super) fn keys(page: &Page, record: &PersonRecord, summary: &KeySummary) -> Markup {
    let rows = record.credentials.iter().rev().flat_map(|history| key_rows(page, history, summary));
    table(&page.t(["鍵", "種類", "期間", "状態"], ["Key", "Suite", "Period", "State"]), rows)
}

fn key_rows(page: &Page, history: &CredentialHistory, summary: &KeySummary) -> Vec<Vec<Markup>> {
    let (holder, keys) = (&history.keys.holder, &history.keys.keys);
    let row = |key: Option<Sha256>, suite: &str, period: Markup, state: Markup| {
        vec![key.as_ref().map(short).unwrap_or_default(), html! { span.whole { (plain(suite)) } }, period, state]
    };
    let unused = |next: &NextKey, state: &str| {
        let key = next.generated.map(|generated| generated.key);
        row(key, &suite_name(Some(next.bits)), day(next.since), badge(Tone::Neutral, state))
    };
    let mut rows = Vec::from_iter(keys.next.iter().map(|next| unused(next, page.t("次の鍵", "Next key"))));
    let since = keys.former.last().map(|former| former.switched_at).or(history.enrolled_at);
    let state = words::state_badge(page.language, holder.state);
    rows.push(row(holder.key, holder.suite.as_deref().unwrap_or_default(), period(since, history.ended_at), state));
    rows.extend(keys.former.iter().rev().map(|former| {
        let lines = summary.former.iter().filter(|one| one.key.handle == former.handle).flat_map(|one| one.lines());
        let state = html! {
            (badge(Tone::Neutral, page.t("以前の鍵", "Former key"))) @for line in lines { div.quiet { (page.say(&line)) } }
        };
        row(Some(former.key), &suite_name(former.bits), period(Some(former.since), Some(former.switched_at)), state)
    }));
    rows.extend(keys.cancelled.iter().rev().map(|next| unused(next, page.t("取り消し済み", "Cancelled"))));
    rows
}

/// Renders the rows of the cards that are no longer bound.
pub(super) fn ended_cards(page: &Page, record: &PersonRecord) -> Vec<Vec<Markup>> {
    let ended = record.credentials.iter().flat_map(|history| &history.ended_cards).rev();
    Vec::from_iter(ended.map(|card| {
        vec![
            html! { @if let Some(kind) = card.kind { (words::card(page.language, kind)) } },
            short(&card.card),
            html! { (badge(Tone::Neutral, page.t("ひも付け解除済み", "Unbound"))) " " (day(card.until)) },
            html! {},
        ]
    }))
}

fn distinguished_name(name: &str) -> Markup {
    html! { div.quiet { code { @for part in name.split_inclusive(',') { (plain(part)) wbr; } } } }
}

fn period(from: Option<UnixMillis>, until: Option<UnixMillis>) -> Markup {
    html! { (from.map(day).unwrap_or_default()) " – " (until.map(day).unwrap_or_default()) }
}
