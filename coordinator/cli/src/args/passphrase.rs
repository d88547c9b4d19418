//! The passphrase of an officer's key: from a file or the terminal, never from an argument or the environment,
//! which other processes can read.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use warifu_client::keys::{OfficerKey, OfficerKeyFile, Passphrase, PassphraseError};
use warifu_protocol::printable;

use crate::error::CommandError;

/// The source of an officer's passphrase.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct PassphraseArgs {
    /// Read the officer key's passphrase or token PIN from this file instead of prompting; only its owner may have access
    #[arg(long, value_name = "FILE")]
    pub(crate) passphrase_file: Option<PathBuf>,
}

impl PassphraseArgs {
    /// Reads an existing passphrase or PIN from the file, or else from a prompt.
    pub(crate) fn existing(&self, what: &str) -> Result<Passphrase, PassphraseError> {
        match self.given()? {
            Some(passphrase) => Ok(passphrase),
            None => prompt(&format!("{what}: ")),
        }
    }

    /// Opens an officer's key.
    pub(crate) fn open_key(&self, path: &Path) -> Result<OfficerKey, CommandError> {
        let file = OfficerKeyFile::read(path)?;
        let what = if file.is_on_token() { "Token PIN" } else { "Passphrase" };
        Ok(file.open(&self.existing(&format!("{what} of officer {} ({})", file.officer.id, path.display()))?)?)
    }

    /// Reads the passphrase for a new key. The prompt asks for it twice.
    pub(crate) fn for_new_key(&self, owner: &str) -> Result<Passphrase, PassphraseError> {
        if let Some(passphrase) = self.given()? {
            return Ok(passphrase);
        }
        let first = prompt(&format!("Passphrase for {owner}: "))?;
        let second = prompt("Enter the passphrase again: ")?;
        if first.is_same_as(&second) { Ok(first) } else { Err(PassphraseError::Different) }
    }

    fn given(&self) -> Result<Option<Passphrase>, PassphraseError> {
        self.passphrase_file.as_deref().map(Passphrase::read).transpose()
    }
}

fn prompt(question: &str) -> Result<Passphrase, PassphraseError> {
    if !io::stdin().is_terminal() {
        return Err(PassphraseError::NoTerminal);
    }
    Passphrase::new(rpassword::prompt_password(printable::line(question)).map_err(PassphraseError::Prompt)?)
}
