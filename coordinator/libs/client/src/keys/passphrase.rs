//! A passphrase: typed by a person, read from a file, never on a command line and never printed.

use std::path::Path;
use std::{fmt, io};

use zeroize::Zeroizing;

use crate::card::{CardError, Pin};
use crate::files::{self, FileError};

/// Shortest passphrase of a new key, in characters. A shorter one could be found by brute force despite the key file's
/// iterations.
pub(super) const PASSPHRASE_CHARS_MIN: usize = 8;
/// Longest passphrase, in bytes.
const PASSPHRASE_BYTES_MAX: usize = 1024;
/// The longest in UTF-16, with some empty lines.
const PASSPHRASE_FILE_BYTES_MAX: usize = 3 * PASSPHRASE_BYTES_MAX;

/// A passphrase. It is zeroized on drop and cannot be printed.
pub struct Passphrase {
    text: Zeroizing<String>,
    /// The file's text with its spaces and byte order mark. The first release encrypted keys under this form.
    written: Option<Zeroizing<String>>,
}

/// A passphrase is malformed or cannot be obtained.
#[derive(Debug, thiserror::Error)]
pub enum PassphraseError {
    /// Too short, too long, or with control characters.
    #[error(
        "a passphrase must have {PASSPHRASE_CHARS_MIN} characters or more, at most {PASSPHRASE_BYTES_MAX} bytes, and \
         no control characters; a passphrase file must have only one line"
    )]
    Malformed,
    #[error(transparent)]
    File(#[from] FileError),
    /// There is no terminal to prompt on.
    #[error("cannot ask for the passphrase: standard input is not a terminal")]
    NoTerminal,
    /// Two different ones were typed for a new key.
    #[error("the two passphrases differ; no key was created")]
    Different,
    /// The terminal failed, or the person cancelled.
    #[error("the passphrase could not be read from the terminal")]
    Prompt(#[source] io::Error),
}

impl Passphrase {
    /// Accepts a passphrase, or the PIN of a token, which may be short.
    pub fn new(text: String) -> Result<Self, PassphraseError> {
        let text = Zeroizing::new(text);
        if text.is_empty() || text.len() > PASSPHRASE_BYTES_MAX || text.chars().any(char::is_control) {
            return Err(PassphraseError::Malformed);
        }
        Ok(Self { text, written: None })
    }

    /// Reads a passphrase from a file that only its owner can read.
    pub fn read(path: &Path) -> Result<Self, PassphraseError> {
        Self::from_file(&files::read_secret(path, "passphrase file", PASSPHRASE_FILE_BYTES_MAX)?)
    }

    /// Compares two entries of a new passphrase.
    #[must_use]
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.text == other.text
    }

    /// Parses a passphrase file, ignoring surrounding spaces and byte order marks.
    pub(super) fn from_file(bytes: &[u8]) -> Result<Self, PassphraseError> {
        let line = files::only_line(bytes).ok_or(PassphraseError::Malformed)?;
        let passphrase = Self::new(line.trim().to_owned())?;
        let written = std::str::from_utf8(bytes).ok().map(|text| text.trim_end_matches(['\r', '\n']));
        let written = written.filter(|text| *text != passphrase.text.as_str());
        Ok(Self { written: written.map(|text| Zeroizing::new(text.to_owned())), ..passphrase })
    }

    /// Returns the passphrase as the first release read it from its file, if that differs.
    pub(super) fn as_written(&self) -> Option<Self> {
        Some(Self { text: self.written.clone()?, written: None })
    }

    /// Checks that the passphrase is long enough to protect a key file.
    pub(super) fn check_length(&self) -> Result<(), PassphraseError> {
        if self.text.chars().count() < PASSPHRASE_CHARS_MIN { Err(PassphraseError::Malformed) } else { Ok(()) }
    }

    pub(super) fn to_pin(&self) -> Result<Pin, CardError> {
        Ok(Pin::new(self.text.as_str().to_owned())?)
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl fmt::Debug for Passphrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Passphrase(<redacted>)")
    }
}
