//! Opening a card by its name. A new kind of card gets its name here, beside an implementation of [`Card`].

use std::collections::BTreeSet;
use std::path::Path;

use warifu_protocol::AuthenticatorKind;

use super::error::CardError;
use super::interface::Card;
use super::pin::{Pin, PinPrompt, PinShape};
use super::pkcs11::{Pkcs11Card, Pkcs11Options, readers};
use super::software::SoftwareCard;

/// Opens `mnc`, `hpki` or a trial card's file. `prompt` asks for the PIN if entry on the reader's keypad fails.
pub fn open_card(card: &Path, prompt: Option<PinPrompt>) -> Result<Box<dyn Card>, CardError> {
    match kind_of(card) {
        Some(kind) => Ok(Box::new(Pkcs11Card::open(&Pkcs11Options::of_kind(kind))?.with_prompt(prompt))),
        None => Ok(Box::new(SoftwareCard::open(card)?)),
    }
}

/// Opens the signature key of the card that [`open_card`] opens. A My Number Card shows that certificate only after
/// its password, so this may use a try.
pub fn open_signature_card(card: &Path, pin: &Pin) -> Result<Box<dyn Card>, CardError> {
    let Some(kind) = kind_of(card) else {
        return Ok(Box::new(SoftwareCard::open(&SoftwareCard::signature_path(card))?));
    };
    if kind == AuthenticatorKind::MyNumberCard {
        PinShape::SignaturePassword.check(pin)?;
    }
    Ok(Box::new(Pkcs11Card::open_for_signature(&Pkcs11Options::for_signature(kind), pin)?))
}

/// Returns the kind of the card that [`open_card`] opened by this name.
#[must_use]
pub fn kind_of_card(name: &Path, card: &dyn Card) -> AuthenticatorKind {
    kind_of(name).or_else(|| card.describe().kind).unwrap_or(AuthenticatorKind::MyNumberCard)
}

/// Names of the readers that could hold this card; none for a trial card's file, or without the
/// card's software.
#[must_use]
pub fn readers_for(card: &Path) -> BTreeSet<String> {
    kind_of(card).and_then(|kind| readers(&Pkcs11Options::of_kind(kind).module).ok()).unwrap_or_default()
}

fn kind_of(card: &Path) -> Option<AuthenticatorKind> {
    match card.to_str() {
        // An existing file of that name takes precedence.
        _ if card.exists() => None,
        Some("mnc") => Some(AuthenticatorKind::MyNumberCard),
        Some("hpki") => Some(AuthenticatorKind::HpkiCard),
        _ => None,
    }
}
