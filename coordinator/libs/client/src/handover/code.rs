//! The printed code from which a handover's key is derived.
//!
//! It has 28 symbols of Crockford's base 32: 120 random bits, then their remainder modulo a prime. That finds every
//! wrong symbol and every swap of neighbours, and misses one in a million other mistakes.

use std::fmt;
use std::str::FromStr;

use ed25519_dalek::{Signer as _, SigningKey};
use rand_core::{OsRng, RngCore as _};
use warifu_pages::messages;
use warifu_protocol::canonical::{TAG_HANDOVER_CODE, sha256};
use warifu_protocol::handover::HandoverApproval;
use warifu_protocol::{Binding, Blob, PublicKey};
use zeroize::Zeroizing;

use crate::typed_code::{self, GROUP, Misread};

const RANDOM_SYMBOLS: usize = 24;
const CHECK_SYMBOLS: usize = 4;
const SYMBOLS: usize = RANDOM_SYMBOLS + CHECK_SYMBOLS;
/// The largest prime that the check symbols can hold.
const CHECK_PRIME: u32 = 1_048_573;

messages! {
    /// A text is no handover code. The error quotes nothing of it.
    pub enum HandoverCodeError {
        Character { position: usize } => "引き継ぎコードの {position} 文字目は使われない文字です。控えを見て入力し直してください。",
            "character {position} cannot be part of a handover code; type it again from the printout";
        Length { found: usize } => "引き継ぎコードは 28 文字ですが、{found} 文字が入力されました。控えを見て入力し直してください。",
            "a handover code has 28 letters and digits, but this has {found}; type it again from the printout";
        Mistyped => "引き継ぎコードに入力の誤りがあります。控えを見て入力し直してください。",
            "the handover code has a typing mistake; type it again from the printout";
    }
}

/// The secret of a handover. It is on the heap, so that a move leaves no copy.
#[derive(Clone)]
pub struct HandoverCode(Zeroizing<Vec<u8>>);

impl HandoverCode {
    /// Draws a new code.
    #[must_use]
    pub fn generate() -> Self {
        let mut symbols = Zeroizing::new(vec![0_u8; SYMBOLS]);
        let (random, check) = symbols.split_at_mut(RANDOM_SYMBOLS);
        OsRng.fill_bytes(random);
        random.iter_mut().for_each(|symbol| *symbol %= 32);
        check.copy_from_slice(&check_symbols(random));
        Self(symbols)
    }

    /// Returns the code as the holder reads it.
    #[must_use]
    pub fn reveal(&self) -> Zeroizing<String> {
        let mut text = Zeroizing::new(String::with_capacity(SYMBOLS + SYMBOLS / GROUP));
        typed_code::write(&self.0, &mut text);
        text
    }

    /// Returns the key that the old card signs.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey::Ed25519(self.key().verifying_key().to_bytes())
    }

    /// Approves the binding of a renewed card.
    #[must_use]
    pub fn approve(&self, binding: &Binding) -> HandoverApproval {
        HandoverApproval {
            key: self.public(),
            signature: Blob(self.key().sign(&binding.message()).to_bytes().to_vec()),
        }
    }

    fn key(&self) -> SigningKey {
        let message = Zeroizing::new([TAG_HANDOVER_CODE.as_bytes(), b"\n", self.reveal().as_bytes()].concat());
        SigningKey::from_bytes(&Zeroizing::new(sha256(&message)))
    }
}

impl FromStr for HandoverCode {
    type Err = HandoverCodeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut symbols = Zeroizing::new(vec![0_u8; SYMBOLS]);
        typed_code::read(text, &mut symbols).map_err(|misread| match misread {
            Misread::Character { position } => HandoverCodeError::Character { position },
            Misread::Length { found } => HandoverCodeError::Length { found },
        })?;
        let (random, check) = symbols.split_at(RANDOM_SYMBOLS);
        if check != check_symbols(random) {
            return Err(HandoverCodeError::Mistyped);
        }
        Ok(Self(symbols))
    }
}

impl fmt::Debug for HandoverCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}

/// The remainder starts at 1, so that a row of zeros is no code.
fn check_symbols(random: &[u8]) -> [u8; CHECK_SYMBOLS] {
    let remainder = random.iter().fold(1, |remainder, symbol| (remainder * 32 + u32::from(*symbol)) % CHECK_PRIME);
    [15_u32, 10, 5, 0].map(|shift| ((remainder >> shift) % 32) as u8)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const PRINTED: &str = "7Q0M-1ZKD-94XW-B3TR-H6AE-8VNC-CH5R";

    fn read(text: &str) -> Result<String, HandoverCodeError> {
        text.parse::<HandoverCode>().map(|code| code.reveal().to_string())
    }

    #[test]
    fn printed_code_derives_stable_key() {
        let code: HandoverCode = PRINTED.parse().expect("a code");
        // OpenSSL computed this key.
        assert_eq!(
            code.public().to_string(),
            "ed25519:21f9b5b9b22b5253f85e8069162b0df402bc4cb647b6dbd6c44450c2681b279e"
        );
        assert_eq!(format!("{code:?}"), "<redacted>");
    }

    #[test]
    fn each_of_24_symbols_takes_all_32_values() {
        let codes = Vec::from_iter((0..2000).map(|_| HandoverCode::generate()));
        for place in 0..24 {
            assert_eq!(BTreeSet::from_iter(codes.iter().map(|code| code.0[place])).len(), 32);
        }
    }

    #[test]
    fn a_code_is_read_as_people_type_it() {
        let wide = |text: &str| String::from_iter(text.chars().filter_map(|one| char::from_u32(one as u32 + 0xfee0)));
        for typed in [
            PRINTED.to_lowercase(),
            PRINTED.replace('-', ""),
            PRINTED.replace('0', "o").replace('1', "l"),
            format!("\u{feff} {}\r\n", PRINTED.replace('-', "\u{3000}")),
            wide(PRINTED),
            wide(&PRINTED.to_lowercase()).replace('－', "ー"),
        ] {
            assert_eq!(read(&typed).as_deref(), Ok(PRINTED), "{typed}");
        }
        assert_eq!(read(&PRINTED[1..]), Err(HandoverCodeError::Length { found: 27 }));
        assert_eq!(read(&format!("{PRINTED}0")), Err(HandoverCodeError::Length { found: 29 }));
        assert_eq!(read("0123-あ"), Err(HandoverCodeError::Character { position: 5 }));
        assert_eq!(read(&"0".repeat(28)), Err(HandoverCodeError::Mistyped));
    }

    proptest::proptest! {
        #[test]
        fn wrong_or_swapped_symbols_are_detected(place in 0..SYMBOLS, change in 1..32_u8) {
            let code = HandoverCode::generate();
            assert_eq!(read(&code.reveal()), Ok(code.reveal().to_string()));
            let mut wrong = code.clone();
            wrong.0[place] ^= change;
            assert_eq!(read(&wrong.reveal()), Err(HandoverCodeError::Mistyped));
            let mut swapped = code.clone();
            swapped.0.swap(place, place.saturating_sub(1));
            assert_eq!(read(&swapped.reveal()).is_ok(), *swapped.0 == *code.0);
        }
    }

    #[test]
    fn fuzz_handover_code() {
        bolero::check!().for_each(|bytes: &[u8]| {
            let text = String::from_utf8_lossy(bytes);
            for printed in [read(&text), read(&format!("{text}{PRINTED}"))].into_iter().flatten() {
                assert_eq!(read(&printed).as_ref(), Ok(&printed));
            }
        });
    }
}
