//! The clusters from which this machine has had facts, so that a coordinator cannot feign an older version later.

use std::fs;
use std::path::PathBuf;

use warifu_api::ApiClient;
use warifu_client::cluster::user_state_directory;
use warifu_client::files::{self, FileError, MODE_PUBLIC};
use warifu_protocol::{ClusterId, Genesis};

/// A directory with an empty file for each such cluster, and a copy of the genesis for each coordinator's address.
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

    /// Returns the file that shows that this cluster signs facts.
    pub(crate) fn of_cluster(&self, cluster: ClusterId) -> Option<PathBuf> {
        Some(self.cluster_file(cluster)).filter(|path| path.exists())
    }

    /// Returns the genesis file that is remembered for one of the client's coordinators.
    pub(crate) fn of_coordinators(&self, client: &ApiClient) -> Option<PathBuf> {
        self.genesis_files(client).into_iter().find(|path| path.exists())
    }

    pub(crate) fn remember(&self, client: &ApiClient, genesis: &Genesis) -> Result<(), FileError> {
        let text = genesis.document().to_toml();
        let copies = self.genesis_files(client).into_iter().map(|path| (path, text.as_bytes()));
        for (path, content) in copies.chain([(self.cluster_file(genesis.cluster()), &[][..])]) {
            if fs::read(&path).ok().as_deref() != Some(content) {
                files::make_directory(&self.0)?;
                files::replace(&path, content, MODE_PUBLIC)?;
            }
        }
        Ok(())
    }

    /// Forgets the addresses, at which a genesis of an older cluster was given.
    pub(crate) fn forget(&self, client: &ApiClient) -> Result<(), FileError> {
        self.genesis_files(client).iter().filter(|path| path.exists()).try_for_each(|path| files::remove(path))
    }

    fn cluster_file(&self, cluster: ClusterId) -> PathBuf {
        self.0.join(format!("cluster-{cluster}"))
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
