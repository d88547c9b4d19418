//! What every PIN form shows of the card.

use maud::{Markup, html};
use tokio::task::block_in_place;
use warifu_client::card::{CardChoice, PinEntry, PinState};
use warifu_pages::{Language, Localize as _, text};
use warifu_protocol::{AuthenticatorKind, Blob, Sha256, UnixMillis};

use crate::shared::cards::{card_end, card_hash};
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::layout::{hidden, localized};
use crate::shared::page_texts::PageText;

/// The parts of a PIN page that depend on the card.
pub(crate) struct PinPrompt {
    /// The earlier failure, and the card's state if it needs attention.
    pub(crate) banners: Markup,
    pub(crate) card_ends: Option<UnixMillis>,
    pub(crate) is_locked: bool,
    pub(crate) pin_state: PinState,
    /// The hidden fields `form`, `lang` and `card`.
    pub(crate) hidden: Markup,
    /// The instructions, the tries left, and the input unless the PIN is typed on the reader.
    pub(crate) input: Markup,
}

impl PinPrompt {
    /// Looks at the card without using a try.
    pub(crate) fn of(
        token: &str,
        choice: &CardChoice,
        language: Language,
        failure: Option<&str>,
        is_required: bool,
    ) -> Self {
        let mut certificate = None;
        let card = block_in_place(|| {
            choice.open(None).map(|mut card| {
                certificate = card.certificate().ok().map(Blob);
                card.describe()
            })
        });
        let (on_reader, pin_state) = match &card {
            Ok(card) => (card.pin_entry == PinEntry::Reader, card.pin_state),
            Err(_) => (false, PinState::Unknown),
        };
        let is_mnc = choice.name.as_os_str() == "mnc"
            || card.as_ref().is_ok_and(|card| card.kind == Some(AuthenticatorKind::MyNumberCard));
        let mut banners: Vec<String> = failure.map(str::to_owned).into_iter().collect();
        match pin_state {
            PinState::Locked => banners.push(localized(language, &ErrorBody::new(Code::CardLocked))),
            PinState::FinalTry | PinState::Tries(1) => banners.push(PageText::LastTry.localize(language)),
            _ => banners.extend(card.err().map(|error| localized(language, &ErrorBody::from(error)))),
        }
        // The login error and the card's state may produce the same message.
        banners.dedup();
        let typed_help = if is_mnc { PageText::PinHelpMnc } else { PageText::PinHelp };
        let help = if on_reader { PageText::PinOnReader } else { typed_help };
        let input = html! {
            p { (help.localize(language)) }
            @if !on_reader {
                label for="pin" { (language.pick("カードの暗証番号", "Card PIN")) }
                input #pin type="password" name="pin" inputmode="numeric" autocomplete="off" maxlength="64" required[is_required] autofocus;
            }
            (tries_left(language, pin_state))
            p.quiet { (PageText::TakeCard.localize(language)) }
        };
        let banners = html! { @for text in &banners { p.banner.bad role="alert" { (text) } } };
        let hidden = html! {
            (hidden(&[("lang", language.code()), ("form", token)]))
            @if let Some(certificate) = &certificate { input type="hidden" name="card" value=(card_hash(certificate)); }
        };
        let card_ends = certificate.and_then(|certificate| card_end(certificate.as_slice()));
        Self { banners, card_ends, is_locked: pin_state == PinState::Locked, pin_state, hidden, input }
    }
}

/// Renders the tries that a PIN has left. PKCS #11 gives no number but the last, and some modules give nothing.
pub(crate) fn tries_left(language: Language, state: PinState) -> Markup {
    let tries = match state {
        PinState::Locked => text!("0 回（ロック中）", "0 (locked)"),
        PinState::FinalTry => text!("1 回", "1"),
        PinState::Tries(tries) => text!("{tries} 回", "{tries}"),
        PinState::CountLow => text!("わずか（前回の入力が間違っていました）", "few, because the last one was wrong"),
        PinState::Fresh | PinState::Unknown => text!(
            "カードから取得できません。マイナンバーカードは、暗証番号を 3 回、署名用パスワードを 5 回続けて間違えるとロックされます。",
            "the card does not say. A My Number Card locks after 3 wrong PINs or 5 wrong signature passwords in a row."
        ),
    };
    html! { p.tries { (language.pick("残りの入力回数：", "Tries left: ")) (tries.get(language)) } }
}

/// Refuses another card than the one that the page was shown for, which would lose a try to somebody else's PIN.
pub(crate) fn check_same_card(shown: Option<Sha256>, certificate: &Blob) -> Result<(), ErrorBody> {
    let is_changed = shown.is_some_and(|shown| shown != card_hash(certificate));
    if is_changed { Err(ErrorBody::form_refused(Message::CardChanged)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_of_tries_is_shown_only_if_the_card_gives_it() {
        for (state, shown) in [
            (PinState::Tries(2), "2<"),
            (PinState::FinalTry, "1<"),
            (PinState::CountLow, "few"),
            (PinState::Fresh, "the card does not say"),
        ] {
            assert!(
                tries_left(Language::English, state).into_string().contains(&format!("Tries left: {shown}")),
                "{state}"
            );
        }
    }

    #[test]
    fn a_changed_card_gets_no_pin() {
        let shown = Some(card_hash(&Blob(vec![1])));
        assert_eq!([1, 2].map(|card| check_same_card(shown, &Blob(vec![card])).is_ok()), [true, false]);
    }
}
