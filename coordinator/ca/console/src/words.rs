//! The console's phrases, built from the glossary.

use maud::{Markup, html};
use warifu_application::Licence;
use warifu_core::officer_reserve::Shortage;
use warifu_desk::directory::{CardState, CardStatus};
use warifu_desk::renewal::KeyNote;
pub(crate) use warifu_pages::glossary::{card, kind, kinds, needs, role, state};
use warifu_pages::{Language, Localize as _, Text};
use warifu_pki::Certificate;
use warifu_protocol::UnixMillis;
use warifu_protocol::wire::CredentialState;

use crate::widgets::{Tone, badge, banner, day, joined, plain};

/// Names the roles of a holder's certificate.
pub(crate) fn licences(language: Language, certificate: &Certificate) -> String {
    joined(certificate.hc_roles().unwrap_or_default().iter().map(|role| licence(language, role)))
}

/// Names one hcRole. An unknown role is shown as it is.
pub(crate) fn licence(language: Language, role: &str) -> &str {
    let licence = Licence::ALL.into_iter().find(|licence| licence.role() == role);
    language.pick(licence.map_or(role, |licence| licence.texts().0), role)
}

pub(crate) fn shortage(shortage: Shortage) -> Text {
    let (Shortage { present, needed, .. }, role) = (shortage, role(Language::Japanese, shortage.role));
    let consequence = if shortage.is_final {
        "構成情報とポリシーを二度と変更できません"
    } else {
        "交代まで指示が止まります"
    };
    let japanese = format!(
        "{role}に予備がいません（{present} 名、必要な承認は {needed} 名）。鍵を 1 本失うと、{consequence}。\
         {role}を追加してください。"
    );
    Text { ja: japanese, en: shortage.to_string() }
}

pub(crate) fn state_badge(language: Language, of: CredentialState) -> Markup {
    let tone = match of {
        CredentialState::Generating | CredentialState::Generated | CredentialState::Certified => Tone::Info,
        CredentialState::Active => Tone::Good,
        CredentialState::Suspended => Tone::Warning,
        CredentialState::Revoked => Tone::Bad,
        CredentialState::Destroyed => Tone::Neutral,
    };
    badge(tone, state(language, of))
}

/// Renders the validity of a card, with its last day.
pub(crate) fn card_validity(language: Language, status: Option<&CardStatus>, now: UnixMillis) -> Markup {
    let state = CardState::of(status, now);
    let tone = match state {
        CardState::Revoked | CardState::Expired => Tone::Bad,
        CardState::EndsSoon | CardState::Unknown => Tone::Warning,
        CardState::Valid => Tone::Good,
    };
    html! {
        (badge(tone, &state.localize(language)))
        @if let Some(ends) = status.and_then(|status| status.ends) { div.quiet { (language.pick("期限 ", "until ")) (day(ends)) } }
    }
}

pub(crate) fn key_notes(language: Language, notes: &[KeyNote]) -> Markup {
    html! {
        @for note in notes {
            @let text = plain(&note.localize(language));
            @if note.is_warning() { (banner(tone_of(note), &text)) } @else { p { (text) } }
        }
    }
}

/// A reason not to sign must not look like a remark on what comes next.
const fn tone_of(note: &KeyNote) -> Tone {
    match note {
        KeyNote::OtherHolder { .. }
        | KeyNote::NotTheNextKey { .. }
        | KeyNote::WrongCertificate { .. }
        | KeyNote::SameKeyWhileSuspended
        | KeyNote::Leaked { .. }
        | KeyNote::UnknownKeyLeaked { .. } => Tone::Bad,
        KeyNote::StaysSuspended | KeyNote::WillOweRevocation | KeyNote::Past2030 | KeyNote::Still2048 => Tone::Info,
        _ => Tone::Warning,
    }
}
