//! A passphrase: typed by a person, read from a file, never on a command line and never printed.

use std::path::Path;
use std::{fmt, io};

use zeroize::Zeroizing;

use crate::files::{self, FileError};

/// Shortest passphrase of a new key, in characters. With the iterations of the key file a shorter one could be tried
/// out.
pub(super) const PASSPHRASE_CHARS_MIN: usize = 8;
/// Longest passphrase, in bytes.
const PASSPHRASE_BYTES_MAX: usize = 1024;
/// The longest in UTF-16, with some empty lines.
const PASSPHRASE_FILE_BYTES_MAX: usize = 3 * PASSPHRASE_BYTES_MAX;

/// A passphrase; wiped on drop, unprintable.
pub struct Passphrase {
    text: Zeroizing<String>,
    /// What its file holds beside it. The first release took that for a part of it, and made keys so.
    written: Option<Zeroizing<String>>,
}

/// Why there is no passphrase.
#[derive(Debug, thiserror::Error)]
pub enum PassphraseError {
    /// Too short, too long, or with control characters.
    #[error(
        "a passphrase has {PASSPHRASE_CHARS_MIN} characters or more, at most {PASSPHRASE_BYTES_MAX} bytes, and no control characters; in a file it stands alone"
    )]
    Malformed,
    /// Its file.
    #[error(transparent)]
    File(#[from] FileError),
    /// Nobody is there to type it.
    #[error("no passphrase: standard input is not a terminal; give `--passphrase-file FILE`")]
    NoTerminal,
    /// Two different ones were typed for a new key.
    #[error("the two passphrases differ: nothing was made")]
    Different,
    /// The terminal failed, or the person gave up.
    #[error("the passphrase could not be read from the terminal")]
    Prompt(#[source] io::Error),
}

impl Passphrase {
    /// Takes a passphrase.
    ///
    /// # Errors
    /// [`PassphraseError::Malformed`].
    pub fn new(text: String) -> Result<Self, PassphraseError> {
        let text = Zeroizing::new(text);
        let fits = text.chars().count() >= PASSPHRASE_CHARS_MIN && text.len() <= PASSPHRASE_BYTES_MAX;
        if !fits || text.chars().any(char::is_control) {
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

    /// Takes that of a file, without the spaces and marks that programs write around it.
    pub(super) fn from_file(bytes: &[u8]) -> Result<Self, PassphraseError> {
        let line = files::only_line(bytes).ok_or(PassphraseError::Malformed)?;
        let passphrase = Self::new(line.trim().to_owned())?;
        let written = std::str::from_utf8(bytes).ok().map(|text| text.trim_end_matches(['\r', '\n']));
        let written = written.filter(|text| *text != passphrase.text.as_str());
        Ok(Self { written: written.map(|text| Zeroizing::new(text.to_owned())), ..passphrase })
    }

    /// The passphrase as the first release read it from its file, if that was another one.
    pub(super) fn as_written(&self) -> Option<Self> {
        Some(Self { text: self.written.clone()?, written: None })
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
