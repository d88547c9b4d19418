//! A terminal's key, which identifies the machine and is used unattended.

use std::path::Path;

use serde::{Deserialize, Serialize};
use warifu_protocol::{PublicKey, TerminalId};

use super::local::{KeyKind, LocalKey, LocalKeyError, danger_plain};
use crate::files::{self, FileError, MODE_SECRET};

/// The terminal's identifier and key, in a file that its owner alone can read.
///
/// # Security
/// The file is not encrypted, because the machine uses it unattended. The key proves which machine a session is on, and
/// cannot open a session without a card. A TPM-held key takes its place where there is one.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TerminalKey {
    format: Format,
    pub terminal: TerminalId,
    #[serde(with = "danger_plain")]
    pub key: LocalKey,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum Format {
    #[serde(rename = "warifu-terminal-key-v1")]
    V1,
}

impl TerminalKey {
    /// Generates a random identifier and a key.
    pub fn generate(kind: KeyKind) -> Result<Self, LocalKeyError> {
        Ok(Self { format: Format::V1, terminal: TerminalId::new(rand::random()), key: LocalKey::generate(kind)? })
    }

    /// Writes a new file (mode 0600).
    ///
    /// # Errors
    /// [`FileError::System`], also when the file exists.
    pub fn save(&self, path: &Path) -> Result<(), FileError> {
        files::write_new(path, &files::json_bytes(self), MODE_SECRET)
    }

    /// Reads the file.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        files::read_secret_json(path, "terminal's key file", KEY_FILE_BYTES_MAX)
    }

    /// Returns the public key, which an officer enrols.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.key.public()
    }
}

/// Largest key file read; real ones have under 1 KiB.
const KEY_FILE_BYTES_MAX: usize = 16 * 1024;
