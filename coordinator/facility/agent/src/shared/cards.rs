//! The card on this machine's reader, and its PIN.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tokio::task::block_in_place;
use warifu_api::CardShown;
use warifu_client::card::{Card, CardChoice, CardError, Pin, PinEntry, PinError};
use warifu_client::terminal::show;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, Sha256};

use crate::shared::error_body::{Code, ErrorBody};

/// The cards that a machine looks for, in order.
#[derive(Clone, Debug)]
pub(crate) struct Cards(pub(crate) Vec<CardChoice>);

impl Cards {
    pub(crate) fn new(names: &[PathBuf], reader: Option<&String>) -> Self {
        Self(names.iter().map(|name| CardChoice { name: name.clone(), reader: reader.cloned() }).collect())
    }

    /// Returns the first card that is present. Without one, it prefers a card whose software is installed, so that the
    /// error asks for the card and not for other software.
    pub(crate) fn first(&self) -> CardChoice {
        if let [only] = &self.0[..] {
            return only.clone();
        }
        let mut installed = None;
        for card in &self.0 {
            match block_in_place(|| card.open(None)) {
                Ok(_) => return card.clone(),
                Err(CardError::NoModule { .. }) => {}
                Err(_) => installed = installed.or(Some(card)),
            }
        }
        installed.or_else(|| self.0.first()).cloned().unwrap_or_default()
    }

    /// Returns every card that is present, each once. Without one, it returns [`Self::first`], which then tells why.
    pub(crate) fn each(&self) -> Vec<CardChoice> {
        let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
        block_in_place(|| {
            for card in &self.0 {
                let on_reader = |reader| CardChoice { reader: Some(reader), ..card.clone() };
                let places = match card.open(None) {
                    Err(CardError::SeveralTokens { .. }) => {
                        card.readers().unwrap_or_default().into_iter().map(on_reader).collect()
                    }
                    _ => vec![card.clone()],
                };
                let is_new = |one: &CardChoice| {
                    one.open(None).and_then(|mut card| card.certificate()).is_ok_and(|der| seen.insert(der))
                };
                found.extend(places.into_iter().filter(is_new));
            }
        });
        if found.is_empty() { vec![self.first()] } else { found }
    }
}

/// Opens a card and reads its certificate, without a PIN.
pub(crate) fn read_card(choice: &CardChoice) -> Result<(Box<dyn Card>, CardShown), ErrorBody> {
    block_in_place(|| {
        let mut card = choice.open(None)?;
        let shown = show(card.as_mut(), Vec::new())?;
        Ok((card, shown))
    })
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
