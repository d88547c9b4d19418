//! The console's phrases, built from the glossary.

use maud::{Markup, html};
use warifu_desk::directory::{CardState, CardStatus};
pub(crate) use warifu_pages::glossary::{KINDS, card, kind, role, state};
use warifu_pages::{Language, Localize as _, Text};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{ApprovalRule, UnixMillis};

use crate::widgets::{Tone, badge, day};

/// Names the officers and sites that must agree, such as "2 security officers, 3 sites".
pub(crate) fn needs(language: Language, rules: &[ApprovalRule], sites: u8) -> String {
    let plural = |count: u8| if count == 1 { "" } else { "s" };
    let officers = rules.iter().filter(|rule| rule.count > 0).map(|rule| {
        let (name, count) = (role(language, rule.role), rule.count);
        language.pick(format!("{name} {count} 名"), format!("{count} {name}{}", plural(count)))
    });
    let sites = (sites > 0).then(|| language.pick(format!("{sites} 拠点"), format!("{sites} site{}", plural(sites))));
    officers.chain(sites).collect::<Vec<_>>().join(language.pick("、", ", "))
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
        "credential-annotated" => ("メモは後から削除できません。", "A note cannot be removed."),
        _ => return None,
    };
    Some(Text::new(japanese, english))
}
