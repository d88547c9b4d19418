//! The genesis under which this machine has had facts from each coordinator, for commands that are given none.

use std::fs;
use std::path::PathBuf;

use warifu_api::ApiClient;
use warifu_client::cluster::user_state_directory;
use warifu_client::files::{self, FileError, MODE_PUBLIC};
use warifu_protocol::{ClusterId, Genesis};

/// A directory with a copy of the genesis for each coordinator's address.
#[derive(Clone, Debug)]
pub struct Memory(pub PathBuf);

impl Memory {
    /// Returns `warifu` in the user's directory for state, if the user has one.
    #[must_use]
    pub fn of_user() -> Option<Self> {
        user_state_directory().map(Self)
    }

    /// Returns the file in which imports keep what they know of this cluster's RSA keys.
    #[must_use]
    pub fn keys_file(&self, cluster: ClusterId) -> PathBuf {
        self.0.join(format!("keys-{cluster}"))
    }

    /// Returns the genesis file that is remembered for one of the client's coordinators.
    pub(crate) fn of_coordinators(&self, client: &ApiClient) -> Option<PathBuf> {
        self.genesis_files(client).into_iter().find(|path| path.exists())
    }

    pub(crate) fn remember(&self, client: &ApiClient, genesis: &Genesis) -> Result<(), FileError> {
        let text = genesis.document().to_toml();
        for path in self.genesis_files(client) {
            if fs::read(&path).ok().as_deref() != Some(text.as_bytes()) {
                files::make_directory(&self.0)?;
                files::replace(&path, text.as_bytes(), MODE_PUBLIC)?;
            }
        }
        Ok(())
    }

    fn genesis_files(&self, client: &ApiClient) -> Vec<PathBuf> {
        let file = |one: &ApiClient| {
            let url = one.url().to_ascii_lowercase();
            let is_unsafe = |letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter);
            self.0.join(format!("genesis-{}.toml", url.trim_start_matches("https://").replace(is_unsafe, "_")))
        };
        client.each().iter().map(file).collect()
    }
}
