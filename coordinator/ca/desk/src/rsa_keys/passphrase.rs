//! The passphrase of keys that are encrypted: one for each holder, or one for all.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use warifu_client::files::{self, FileError};
use zeroize::Zeroizing;

use super::error::KeyFileError;

/// Longest passphrase, in bytes.
const PASSPHRASE_BYTES_MAX: usize = 1024;
/// The longest in UTF-16, with some empty lines.
const PASSPHRASE_FILE_BYTES_MAX: usize = 3 * PASSPHRASE_BYTES_MAX;

/// The passphrase of a CA's key files. It has no minimum length.
pub(super) struct Passphrase(pub(super) Zeroizing<String>);

/// The source of the passphrase for keys that have none of their own in the holder list.
#[derive(Clone, Debug)]
pub enum KeyPassphrase {
    /// A file that only its owner can read.
    File(PathBuf),
    /// A function that asks the user. It is called at most once, when the first file needs it.
    Prompt(fn() -> io::Result<Zeroizing<String>>),
}

/// An error in obtaining the common passphrase.
#[derive(Debug, thiserror::Error)]
pub enum KeyPassphraseError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(
        "the passphrase of the keys must be at most {PASSPHRASE_BYTES_MAX} bytes of UTF-8 without control \
         characters, and its file must contain nothing else"
    )]
    Malformed,
    /// The terminal failed, or the user cancelled.
    #[error(transparent)]
    Prompt(io::Error),
    #[error("no key to import needs one, so it was not asked for; provide a passphrase file to have this file read")]
    NotAsked,
}

impl Passphrase {
    fn new(text: &str) -> Result<Self, KeyPassphraseError> {
        if text.len() > PASSPHRASE_BYTES_MAX || text.chars().any(char::is_control) {
            return Err(KeyPassphraseError::Malformed);
        }
        Ok(Self(Zeroizing::new(text.to_owned())))
    }

    fn read(path: &Path) -> Result<Self, KeyPassphraseError> {
        let bytes = files::read_secret(path, "passphrase file", PASSPHRASE_FILE_BYTES_MAX)?;
        Self::new(&files::only_line(&bytes).ok_or(KeyPassphraseError::Malformed)?)
    }

    /// Tries the encodings that programs have given this passphrase, until one is not refused as wrong.
    pub(super) fn try_encodings<T>(
        &self,
        attempt: impl Fn(&Encoded) -> Result<T, KeyFileError>,
    ) -> Result<T, KeyFileError> {
        let text = self.0.as_str();
        let mut encodings = vec![Encoded::new(text.as_bytes(), text.encode_utf16().chain([0]))];
        if text.is_empty() {
            // Windows and Bouncy Castle write "no password" without the final zero.
            encodings.push(Encoded::new(b"", []));
        } else if !text.is_ascii() {
            // OpenSSL 1.0 took the terminal's bytes for characters; those of Japanese Windows are Shift_JIS.
            let (shift_jis, _, is_lossy) = encoding_rs::SHIFT_JIS.encode(text);
            let shift_jis = Zeroizing::new(shift_jis.into_owned());
            for bytes in [Some(text.as_bytes()), (!is_lossy).then_some(shift_jis.as_slice())].into_iter().flatten() {
                encodings.push(Encoded::new(bytes, bytes.iter().copied().map(u16::from).chain([0])));
            }
        }
        first_fitting(encodings.iter().map(attempt))
    }
}

/// A passphrase as key derivations take it.
pub(super) struct Encoded {
    /// For PKCS#5 and OpenSSL's own.
    pub(super) bytes: Zeroizing<Vec<u8>>,
    /// For PKCS#12's own: two bytes a character.
    pub(super) wide: Zeroizing<Vec<u8>>,
}

impl Encoded {
    fn new(bytes: &[u8], characters: impl IntoIterator<Item = u16>) -> Self {
        let mut wide = Zeroizing::new(Vec::with_capacity(2 * bytes.len() + 2));
        wide.extend(characters.into_iter().flat_map(u16::to_be_bytes));
        Self { bytes: Zeroizing::new(bytes.to_vec()), wide }
    }
}

/// The passphrases that files may have. The common one is read or asked for when the first file needs it.
pub(super) struct Passphrases {
    own: BTreeMap<String, Passphrase>,
    source: KeyPassphrase,
    common: OnceLock<Result<Passphrase, Arc<KeyPassphraseError>>>,
}

impl Passphrases {
    pub(super) fn new(own: BTreeMap<String, Zeroizing<String>>, source: KeyPassphrase) -> Self {
        let own = own.into_iter().map(|(holder, text)| (holder, Passphrase(text))).collect();
        Self { own, source, common: OnceLock::new() }
    }

    /// Reads a holder's file without a passphrase or, if it is encrypted, with the holder's own, the common one or the
    /// empty one.
    pub(super) fn open<T>(
        &self,
        holder: &str,
        read: impl Fn(Option<&Passphrase>) -> Result<T, KeyFileError>,
    ) -> Result<T, KeyFileError> {
        match read(None) {
            Err(KeyFileError::Encrypted) => {}
            outcome => return outcome,
        }
        let (own, empty) = (self.own.get(holder), Passphrase(Zeroizing::default()));
        let common = (own.is_none() || matches!(self.source, KeyPassphrase::File(_))).then(|| self.common());
        let candidates = [own, common.and_then(Result::ok), Some(&empty)].into_iter().flatten();
        match (first_fitting(candidates.map(|passphrase| read(Some(passphrase)))), common) {
            (Err(KeyFileError::WrongPassphrase), Some(Err(error))) => {
                Err(KeyFileError::NoPassphrase { reason: Arc::clone(error) })
            }
            (outcome, _) => outcome,
        }
    }

    /// Makes files that are read from now on do without the common passphrase, if the user would have to be asked for it.
    pub(super) fn stop_prompting(&self) {
        if matches!(self.source, KeyPassphrase::Prompt(_)) {
            self.common.get_or_init(|| Err(Arc::new(KeyPassphraseError::NotAsked)));
        }
    }

    fn common(&self) -> Result<&Passphrase, &Arc<KeyPassphraseError>> {
        let find = || match &self.source {
            KeyPassphrase::File(path) => Passphrase::read(path),
            KeyPassphrase::Prompt(prompt) => Passphrase::new(&prompt().map_err(KeyPassphraseError::Prompt)?),
        };
        self.common.get_or_init(|| find().map_err(Arc::new)).as_ref()
    }
}

/// The first outcome that is not a wrong passphrase; later attempts are not made.
fn first_fitting<T>(mut attempts: impl Iterator<Item = Result<T, KeyFileError>>) -> Result<T, KeyFileError> {
    let fitting = attempts.find(|outcome| !matches!(outcome, Err(KeyFileError::WrongPassphrase)));
    fitting.unwrap_or(Err(KeyFileError::WrongPassphrase))
}
