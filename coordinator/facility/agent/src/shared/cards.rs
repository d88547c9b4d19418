//! The card on this machine's reader, and its PIN.

use std::path::{Path, PathBuf};

use tokio::task::block_in_place;
use warifu_api::CardShown;
use warifu_client::card::{Card, CardError, Pin, PinEntry, PinError, open_card};
use warifu_client::terminal::show;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, Sha256};

use crate::shared::error_body::{Code, ErrorBody};

/// Returns the first of these cards that is present. Without one, it prefers a card whose software is installed, so
/// that the error asks for the card and not for other software.
pub(crate) fn present(cards: &[PathBuf]) -> &Path {
    if let [only] = cards {
        return only;
    }
    let mut installed = None;
    for card in cards {
        match open_card(card, None) {
            Ok(_) => return card,
            Err(CardError::NoModule { .. }) => {}
            Err(_) => installed = installed.or(Some(card)),
        }
    }
    installed.or_else(|| cards.first()).map_or_else(|| Path::new(""), PathBuf::as_path)
}

/// Opens a card and reads its certificate, without a PIN.
pub(crate) fn read_card(name: &Path) -> Result<(Box<dyn Card>, CardShown), ErrorBody> {
    let read = block_in_place(|| {
        let mut card = open_card(name, None)?;
        let shown = show(card.as_mut(), Vec::new())?;
        Ok((card, shown))
    });
    read.map_err(|error: CardError| ErrorBody::from(&error))
}

/// Returns the hash by which a gateway knows the card with this certificate.
pub(crate) fn card_hash(certificate: &Blob) -> Sha256 {
    Sha256::new(sha256(certificate.as_slice()))
}

/// Reads the PIN field of a form, which is empty if the PIN is typed on the reader.
pub(crate) fn typed_pin(field: &str) -> Result<Option<Pin>, ErrorBody> {
    (!field.is_empty()).then(|| Pin::new(field.to_owned())).transpose().map_err(|_| ErrorBody::new(Code::PinWrong))
}

/// Returns the PIN that was typed, or a trial card's from its file, or one that is typed on the reader.
pub(crate) fn pin_for(card: &dyn Card, typed: Option<Pin>, trial_pin_file: Option<&Path>) -> Result<Pin, CardError> {
    match (typed, trial_pin_file) {
        (Some(pin), _) => Ok(pin),
        (None, Some(path)) if card.describe().trial => Ok(Pin::from_file(path)?),
        (None, _) if card.describe().pin_entry == PinEntry::Reader => Ok(Pin::on_reader()),
        (None, _) => Err(PinError::Malformed.into()),
    }
}

/// Returns the end of a card's certificate.
pub(crate) fn card_end(certificate: &[u8]) -> Option<warifu_protocol::UnixMillis> {
    warifu_pki::Certificate::parse(certificate).ok().map(|certificate| certificate.not_after())
}
