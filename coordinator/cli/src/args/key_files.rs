//! The files of RSA keys that exist already.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use warifu_desk::rsa_keys::{KeyFiles, KeyPassphrase};
use zeroize::Zeroizing;

use crate::console;

/// RSA keys that exist already
#[derive(clap::Args, Debug, Default)]
pub(crate) struct RsaKeyArgs {
    /// An RSA key, or a directory of them: PKCS#1, PKCS#8 or PKCS#12, in files that their owner alone can read. A file
    /// is called by the identifier of its holder, unless --holder names one
    #[arg(long, value_name = "FILE|DIR")]
    rsa_key: Vec<PathBuf>,
    /// A list of holders, as `credential enrol` takes it. Each has a key in a file called by the holder's identifier. A
    /// column `passphrase` gives each file its own; with certificates, `holder` and `passphrase` are enough
    #[arg(long, value_name = "FILE", requires = "rsa_key")]
    key_list: Option<PathBuf>,
    /// With --key-list: take values as they stand, also those that a spreadsheet seems to have damaged
    #[arg(long, requires = "key_list")]
    as_written: bool,
    /// The key's certificate and those of its CAs, unless they are in the key's file or beside it under the same name
    /// (.crt, .cer, .pem, .p7b)
    #[arg(long, value_name = "FILE", requires = "rsa_key")]
    certificate: Vec<PathBuf>,
    /// File with the passphrase of the keys, readable by its owner only; without it the passphrase is asked for, once
    /// for all of them
    #[arg(long, value_name = "FILE", requires = "rsa_key")]
    key_passphrase_file: Option<PathBuf>,
}

impl RsaKeyArgs {
    /// Whether there are keys to read.
    #[must_use]
    pub(crate) const fn is_given(&self) -> bool {
        !self.rsa_key.is_empty()
    }

    /// The files that the arguments name.
    #[must_use]
    pub(crate) fn files(&self) -> KeyFiles {
        KeyFiles {
            keys: self.rsa_key.clone(),
            list: self.key_list.clone(),
            as_written: self.as_written,
            certificates: self.certificate.clone(),
            passphrase: key_passphrase(self.key_passphrase_file.as_deref()),
        }
    }
}

/// Takes the keys' passphrase from this file, or else from the terminal.
pub(crate) fn key_passphrase(file: Option<&Path>) -> KeyPassphrase {
    file.map_or(KeyPassphrase::Prompt(prompt), |path| KeyPassphrase::File(path.to_owned()))
}

fn prompt() -> io::Result<Zeroizing<String>> {
    if !io::stdin().is_terminal() {
        return Err(io::Error::other("standard input is not a terminal; pass `--key-passphrase-file FILE`"));
    }
    console::without_spinner(|| rpassword::prompt_password("Passphrase of the keys: ")).map(Zeroizing::new)
}
