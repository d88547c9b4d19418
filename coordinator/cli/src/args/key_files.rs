//! Options that name the files of existing RSA keys.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use warifu_desk::rsa_keys::{KeyFiles, KeyPassphrase};
use zeroize::Zeroizing;

use crate::console;

/// The files of the RSA keys to import.
#[derive(clap::Args, Debug, Default)]
pub(crate) struct RsaKeyArgs {
    /// RSA key file (PKCS#1, PKCS#8 or PKCS#12), or a directory of them; only the owner may have access. Each file must
    /// be named after its holder ID, unless you pass --holder. With --holder, it may be `<(gpg -d dr-1.pem.gpg)`
    #[arg(long, value_name = "FILE|DIR", num_args = 1..)]
    rsa_key: Vec<PathBuf>,
    /// Holder list for the key files, in the format of `credential enrol --csv`. An optional `passphrase` column gives
    /// each file its own passphrase. For keys with certificates, the columns `holder` and `passphrase` are enough
    #[arg(long, value_name = "FILE", requires = "rsa_key")]
    key_list: Option<PathBuf>,
    /// With --key-list: accept values that look damaged by a spreadsheet
    #[arg(long, requires = "key_list")]
    as_written: bool,
    /// Certificate of the key or of its CAs (repeatable). Not needed if they are in the key file, or in a file beside
    /// it that differs only in its extension
    #[arg(long, value_name = "FILE", requires = "rsa_key")]
    certificate: Vec<PathBuf>,
    /// Read the passphrase of the RSA keys from this file instead of prompting once for all keys; only its owner may
    /// have access
    #[arg(long, value_name = "FILE", requires = "rsa_key")]
    key_passphrase_file: Option<PathBuf>,
}

impl RsaKeyArgs {
    /// Returns true if the arguments name any RSA key.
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

/// Reads the keys' passphrase from `file`, or prompts for it.
pub(crate) fn key_passphrase(file: Option<&Path>) -> KeyPassphrase {
    file.map_or(KeyPassphrase::Prompt(prompt), |path| KeyPassphrase::File(path.to_owned()))
}

fn prompt() -> io::Result<Zeroizing<String>> {
    if !io::stdin().is_terminal() {
        return Err(io::Error::other("standard input is not a terminal; pass `--key-passphrase-file FILE`"));
    }
    console::without_spinner(|| rpassword::prompt_password("Passphrase of the keys: ")).map(Zeroizing::new)
}
