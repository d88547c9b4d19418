//! The console's phrases, built from the glossary.

use maud::{Markup, html};
use warifu_application::Licence;
use warifu_core::officer_reserve::Shortage;
use warifu_desk::directory::{CardState, CardStatus};
pub(crate) use warifu_pages::glossary::{KINDS, card, kind, needs, role, state};
use warifu_pages::{Language, Localize as _, Text};
use warifu_pki::Certificate;
use warifu_protocol::UnixMillis;
use warifu_protocol::wire::CredentialState;

use crate::widgets::{Tone, badge, day, joined};

/// Names the roles of a holder's certificate.
pub(crate) fn licences(language: Language, certificate: &Certificate) -> String {
    joined(certificate.hc_roles().unwrap_or_default().iter().map(|role| {
        let licence = Licence::ALL.into_iter().find(|licence| licence.role() == role);
        language.pick(licence.map_or(role.as_str(), |licence| licence.texts().0), role.as_str())
    }))
}

pub(crate) fn shortage(shortage: Shortage) -> Text {
    let (Shortage { present, needed, .. }, role) = (shortage, role(Language::Japanese, shortage.role));
    let consequence = if shortage.is_final {
        "名簿とポリシーを二度と変更できません"
    } else {
        "交代まで指示が止まります"
    };
    let japanese = format!(
        "{role}に予備がいません（{present} 名、必要な承認は {needed} 名）。鍵を 1 本失うと、{consequence}。\
         {role}を追加してください。"
    );
    Text::new(japanese, shortage.to_string())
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

/// Returns the consequence of an order that an officer must not overlook.
pub(crate) fn caution(kind: &str) -> Option<Text> {
    let (japanese, english) = match kind {
        "credential-revoked" => ("失効は取り消せません。", "A revocation cannot be undone."),
        "credential-destroyed" => (
            "廃棄した鍵は、バックアップからも復元できません。",
            "A destroyed key cannot be recovered, even from a backup.",
        ),
        "authenticator-bound" | "authenticator-pending" | "authenticator-resumed" => (
            "このカードと PIN を持つ人は誰でも、加入者として署名できます。本人のカードであることを確認してください。",
            "Anyone with this card and its PIN can sign as the holder. Make sure that it is the holder's own.",
        ),
        "roster-updated" => (
            "新しい公開鍵は、電話や対面で本人に確認してください。",
            "Confirm each new public key with its owner, by telephone or in person.",
        ),
        "policy-updated" | "anchors-updated" | "minority-threshold-set" | "store-replaced" => (
            "クラスター全体の安全性に関わる変更です。変更点をすべて確認してください。",
            "This order affects the security of the whole cluster. Check every change.",
        ),
        "cards-erased" | "log-erased" => ("消去は取り消せません。", "An erasure cannot be undone."),
        "credential-annotated" | "credentials-annotated" => {
            ("メモは後から削除できません。", "A note cannot be removed.")
        }
        _ => return None,
    };
    Some(Text::new(japanese, english))
}
