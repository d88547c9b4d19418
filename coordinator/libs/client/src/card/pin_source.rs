//! The sources of a card's PIN.

use std::path::Path;

use super::error::{CardError, Remedy};
use super::interface::{Card, PinEntry, PinState};
use super::pin::{Pin, PinError};

/// Gets the PIN for `card` from the first source that has one: the file, the reader's keypad,
/// or `prompt`. A locked card is refused before anybody types.
pub fn pin_from(
    file: Option<&Path>,
    card: &dyn Card,
    prompt: impl FnOnce(&str) -> Result<Pin, PinError>,
) -> Result<Pin, CardError> {
    let description = card.describe();
    if description.pin_state == PinState::Locked {
        let remedy = if description.trial { Remedy::NewTrialCard } else { Remedy::Issuer };
        return Err(CardError::Locked { remedy });
    }
    if let Some(path) = file {
        return Ok(Pin::from_file(path)?);
    }
    if description.pin_entry == PinEntry::Reader {
        return Ok(Pin::on_reader());
    }
    Ok(prompt(&format!("PIN for {description}: "))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::card::CardDescription;

    struct Described(CardDescription);

    impl Card for Described {
        fn describe(&self) -> CardDescription {
            self.0.clone()
        }
        fn certificate(&mut self) -> Result<Vec<u8>, CardError> {
            Ok(Vec::new())
        }
        fn sign(&mut self, _: &Pin, _: &[u8]) -> Result<Vec<u8>, CardError> {
            Ok(Vec::new())
        }
    }

    fn described(pin_state: PinState, pin_entry: PinEntry) -> Described {
        Described(CardDescription {
            name: "JPKI".into(),
            location: "reader".into(),
            trial: false,
            kind: None,
            pin_state,
            pin_entry,
        })
    }

    fn must_not_ask(_: &str) -> Result<Pin, PinError> {
        panic!("nobody is to be asked")
    }

    #[test]
    fn nobody_is_asked_for_the_pin_of_a_locked_card() {
        let card = described(PinState::Locked, PinEntry::Here);
        let refused = pin_from(None, &card, must_not_ask);
        assert!(matches!(refused, Err(CardError::Locked { remedy: Remedy::Issuer })));
    }

    #[test]
    fn a_reader_with_keys_asks_itself() {
        let card = described(PinState::Fresh, PinEntry::Reader);
        let pin = pin_from(None, &card, must_not_ask).expect("nothing to type here");
        assert_eq!(pin.as_str(), "");
    }

    #[test]
    fn prompt_names_card_with_last_try_warning() {
        let card = described(PinState::FinalTry, PinEntry::Here);
        let mut seen = String::new();
        let pin = pin_from(None, &card, |question| {
            question.clone_into(&mut seen);
            Pin::new("4711".into())
        });
        assert_eq!(pin.expect("typed").as_str(), "4711");
        assert_eq!(seen, "PIN for JPKI (reader): last try: one more wrong PIN locks the card: ");
    }

    #[test]
    #[cfg(unix)]
    fn a_pin_file_comes_before_the_prompt() {
        let directory = tempfile::tempdir().expect("temporary directory");
        let path = directory.path().join("pin");
        crate::files::write_new(&path, b"1111\n", crate::files::MODE_SECRET).expect("written");
        let card = described(PinState::Unknown, PinEntry::Here);
        let pin = pin_from(Some(&path), &card, must_not_ask);
        assert_eq!(pin.expect("from the file").as_str(), "1111");
    }
}
