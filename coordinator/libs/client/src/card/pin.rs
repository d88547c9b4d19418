//! A PIN: typed by a person, read from a file, never on a command line and never printed.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use der::Decode as _;
use warifu_protocol::AuthenticatorKind;
use zeroize::Zeroizing;

use super::error::CardError;
use crate::files::{self, owner_only};
use warifu_pki::folding::half_width;

/// A card's PIN. It is zeroized on drop, and cannot be printed, cloned or serialized.
pub struct Pin(Zeroizing<String>);

/// Asks the holder for a PIN with this question.
pub type PinPrompt = fn(&str) -> Result<Pin, PinError>;

/// A PIN is malformed or cannot be obtained.
#[derive(Debug, thiserror::Error)]
pub enum PinError {
    /// Empty, too long, or with control characters.
    #[error("the PIN must be 1 to {PIN_LENGTH_MAX} bytes of UTF-8 without control characters")]
    Malformed,
    /// Others on this machine could read the file.
    #[error("PIN file `{}` has mode {mode:04o}, so other users can read it; run `chmod 600` on it", path.display())]
    Exposed { path: PathBuf, mode: u32 },
    /// The file could not be read.
    #[error("PIN file `{}` cannot be read", path.display())]
    File {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// There is no terminal to prompt on.
    #[error("cannot ask for the PIN: standard input is not a terminal")]
    NoTerminal,
    /// The person typed two different PINs for a new card.
    #[error("the two PINs differ; no card was created")]
    Different,
    /// The terminal failed, or the person cancelled.
    #[error("the PIN could not be read from the terminal")]
    Prompt(#[source] io::Error),
}

impl Pin {
    /// Accepts a PIN of 1 to [`PIN_LENGTH_MAX`] bytes without control characters. Each card applies stricter rules of
    /// its own.
    ///
    /// Full-width letters and digits are converted to ASCII: a Japanese keyboard layout produces them, no card's PIN
    /// contains them, and each wrong PIN costs a try.
    pub fn new(pin: String) -> Result<Self, PinError> {
        let typed = Zeroizing::new(pin);
        // Full capacity from the start, as below.
        let mut pin = Zeroizing::new(String::with_capacity(typed.len()));
        pin.extend(typed.chars().map(half_width));
        if pin.is_empty() || pin.len() > PIN_LENGTH_MAX || pin.chars().any(char::is_control) {
            return Err(PinError::Malformed);
        }
        Ok(Self(pin))
    }

    /// Reads a PIN from a file that only its owner can read. Surrounding spaces, byte order marks and empty lines are
    /// ignored, because a few wrong PINs lock a card.
    ///
    /// # Errors
    /// [`PinError::Exposed`], [`PinError::File`] or [`PinError::Malformed`].
    pub fn from_file(path: &Path) -> Result<Self, PinError> {
        let file_error = |source| PinError::File { path: path.to_owned(), source };
        let file = File::open(path).map_err(file_error)?;
        if let Some(mode) = owner_only::exposed(&file).map_err(file_error)? {
            return Err(PinError::Exposed { path: path.to_owned(), mode });
        }
        // Full capacity from the start: growing would leave copies of the PIN behind.
        let mut bytes = Zeroizing::new(Vec::with_capacity(PIN_FILE_SIZE_MAX + 1));
        file.take(PIN_FILE_SIZE_MAX as u64 + 1).read_to_end(&mut bytes).map_err(file_error)?;
        let line = files::only_line(&bytes).ok_or(PinError::Malformed)?;
        Self::new(line.trim().to_owned())
    }

    /// Asks for the PIN of a new card twice: a PIN mistyped once would make a card that nobody can use.
    pub fn typed_twice(mut prompt: impl FnMut(&str) -> Result<Self, PinError>) -> Result<Self, PinError> {
        let first = prompt("PIN for the new card: ")?;
        let second = prompt("the same PIN again: ")?;
        if first.as_str() != second.as_str() {
            return Err(PinError::Different);
        }
        Ok(first)
    }

    /// Returns a placeholder for a PIN that is typed on the reader's keypad. Cards without a keypad reject it.
    pub fn on_reader() -> Self {
        Self(Zeroizing::new(String::new()))
    }

    /// Returns whether the PIN is typed on the reader; such a PIN has no text.
    pub(super) fn is_on_reader(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

/// The format of a card's PIN. It is checked here because modules pass any PIN on, and three wrong tries lock a My
/// Number Card.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PinShape {
    /// The user-authentication PIN of a My Number Card.
    FourDigits,
    /// The signature password of a My Number Card.
    SignaturePassword,
    /// Any other card's.
    Ascii,
}

impl PinShape {
    pub(super) const fn of_kind(kind: AuthenticatorKind) -> Self {
        match kind {
            AuthenticatorKind::MyNumberCard => Self::FourDigits,
            AuthenticatorKind::HpkiCard => Self::Ascii,
        }
    }

    /// Decides by the certificate's issuer, because token labels differ between modules and one module reads several
    /// kinds of card.
    pub(super) fn of_certificate(der: &[u8]) -> Self {
        let issuer = x509_cert::Certificate::from_der(der).map(|parsed| parsed.tbs_certificate.issuer.to_string());
        let issuer = issuer.unwrap_or_default();
        if issuer.split(',').any(|part| part == JPKI_AUTHENTICATION) {
            Self::FourDigits
        } else if issuer.contains(JPKI_SIGNATURE) {
            Self::SignaturePassword
        } else {
            Self::Ascii
        }
    }

    /// Rejects a PIN of the wrong format, which would only cost a try.
    pub(super) fn check(self, pin: &Pin) -> Result<(), CardError> {
        let text = pin.as_str();
        let fits = match self {
            Self::FourDigits => text.len() == 4 && text.bytes().all(|byte| byte.is_ascii_digit()),
            Self::SignaturePassword => {
                (6..=16).contains(&text.len())
                    && text.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
            }
            Self::Ascii => text.is_ascii(),
        };
        if fits || pin.is_on_reader() { Ok(()) } else { Err(CardError::PinShape { shape: self }) }
    }
}

impl fmt::Display for PinShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FourDigits => "4 digits (the PIN for user authentication, not the signature password)",
            Self::SignaturePassword => "6 to 16 capital letters and digits (the signature password)",
            Self::Ascii => "made of ASCII letters, digits and symbols",
        })
    }
}

/// Part of the name of every CA that issues user-authentication certificates of My Number Cards.
const JPKI_AUTHENTICATION: &str = "OU=JPKI for user authentication";
/// The same for their signature certificates.
const JPKI_SIGNATURE: &str = "JPKI for digital signature";

impl fmt::Debug for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pin(<redacted>)")
    }
}

/// Longest accepted PIN, in bytes. Real cards allow at most 16, and tokens seldom more than this.
pub const PIN_LENGTH_MAX: usize = 64;

/// Longest PIN file: the longest PIN in UTF-16, with some empty lines.
const PIN_FILE_SIZE_MAX: usize = 3 * PIN_LENGTH_MAX;

#[cfg(all(test, unix))]
mod tests {

    use super::*;

    fn from_file(content: &[u8], mode: u32) -> Result<Pin, PinError> {
        let directory = tempfile::tempdir().expect("temporary directory");
        let path = directory.path().join("pin");
        files::replace(&path, content, mode).expect("writes");
        Pin::from_file(&path)
    }

    #[test]
    fn a_pin_is_never_printed() {
        let pin = Pin::new("4711".into()).expect("well-formed");
        assert_eq!(format!("{pin:?}"), "Pin(<redacted>)");
    }

    #[test]
    fn a_pin_is_the_same_on_a_keyboard_that_is_set_to_japanese() {
        assert_eq!(Pin::new("４７１１Ａｂ".into()).expect("well-formed").as_str(), "4711Ab");
    }

    #[test]
    fn my_number_card_takes_only_four_digit_pin() {
        let issued_by = |unit: &str| {
            let mut params = rcgen::CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::OrganizationalUnitName, unit);
            PinShape::of_certificate(
                params.self_signed(&rcgen::KeyPair::generate().expect("a key")).expect("made").der(),
            )
        };
        let (jpki, other) = (issued_by("JPKI for user authentication"), issued_by("MEDIS HPKI CA"));
        let table =
            [("4711", true, true), ("ABC12345", false, true), ("47 1", false, true), ("あいうえ", false, false)];
        for (text, fits_jpki, fits_other) in table {
            let pin = Pin::new(text.into()).expect("well-formed");
            assert_eq!((jpki.check(&pin).is_ok(), other.check(&pin).is_ok()), (fits_jpki, fits_other), "{text}");
        }
        assert!(jpki.check(&Pin::on_reader()).is_ok());
        let signature = issued_by("JPKI for digital signature");
        for (text, fits) in [("ABC12345", true), ("4711", false), ("abc12345", false)] {
            assert_eq!(signature.check(&Pin::new(text.into()).expect("well-formed")).is_ok(), fits, "{text}");
        }
    }

    #[test]
    fn a_new_cards_pin_is_typed_twice_alike() {
        let typed = |first: &str, second: &str| {
            let mut answers = vec![second.to_owned(), first.to_owned()];
            Pin::typed_twice(move |_| Pin::new(answers.pop().expect("asked twice only")))
        };
        assert_eq!(typed("4711", "4711").expect("alike").as_str(), "4711");
        assert!(matches!(typed("4711", "4712"), Err(PinError::Different)));
    }

    #[test]
    fn a_pin_file_may_have_what_programs_write_around_a_pin() {
        for content in [
            &b"4711"[..],
            b"4711\n",
            b"4711 \r\n",
            b"4711\n\n  \n",
            b"\xef\xbb\xbf4711\r\n",
            b"\xff\xfe4\x007\x001\x001\x00\r\x00\n\x00",
        ] {
            assert_eq!(from_file(content, 0o600).expect("readable").as_str(), "4711");
        }
    }

    #[test]
    fn a_pin_file_that_others_can_read_is_refused() {
        for mode in [0o644, 0o640, 0o604] {
            assert!(matches!(from_file(b"4711", mode), Err(PinError::Exposed { mode: seen, .. }) if seen == mode));
        }
    }

    #[test]
    fn what_is_no_pin_is_refused() {
        let long = [b'1'; PIN_LENGTH_MAX + 1];
        for (content, what) in [
            (&b""[..], "empty"),
            (b"\n", "only a line end"),
            (b"47\n11", "two lines"),
            (b"\xff\xfe", "not UTF-8"),
            (&long, "too long"),
            (&[b'1'; 4096], "oversized"),
        ] {
            assert!(matches!(from_file(content, 0o600), Err(PinError::Malformed)), "{what}");
        }
        let directory = tempfile::tempdir().expect("temporary directory");
        assert!(matches!(Pin::from_file(&directory.path().join("absent")), Err(PinError::File { .. })), "absent");
    }
}
