//! The ids of a folder's documents. Software may name a file after its patient, and an id stays in the sites' audit logs
//! for years, so the id is a keyed hash of the name.

use std::path::Path;

use warifu_agent_core::Reference;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_protocol::DocumentId;
use warifu_protocol::canonical::sha256;
use zeroize::Zeroizing;

use crate::shared::config::FolderConfig;
use crate::shared::sessions::Agent;

/// The key's file in the state directory. It outlives a restart, so that a file is never signed twice.
const KEY_FILE: &str = "file-names.key";
const KEY_BYTES: usize = 32;
/// Half of the hash, which nobody can extend to the hash of a longer name.
const ID_BYTES: usize = 16;

/// The key under which this agent hashes the names of files.
pub(crate) struct FileIds(Zeroizing<Vec<u8>>);

impl FileIds {
    /// Reads the key, and generates it if it is missing.
    pub(crate) fn open(state: &Path) -> Result<Self, FileError> {
        let (path, what) = (state.join(KEY_FILE), "key for file names");
        if !path.exists() {
            files::replace(&path, &*Zeroizing::new(rand::random::<[u8; KEY_BYTES]>()), MODE_SECRET)?;
        }
        let key = files::read_secret(&path, what, KEY_BYTES)?;
        if key.len() < KEY_BYTES {
            return Err(files::malformed(&path, what, "it is cut off; delete it, and the agent generates another"));
        }
        Ok(Self(key))
    }

    /// Returns the id of a request in a folder.
    pub(crate) fn in_folder(&self, agent: &Agent, folder: &FolderConfig, request: &Path) -> Option<DocumentId> {
        let FolderConfig { holder, kind, .. } = folder;
        self.of(request, |id| agent.was_sent(&Reference { holder: holder.clone(), kind: *kind, id: id.clone() }))
    }

    /// Returns `None` unless the file's stem could be an id itself. The id then comes from the content.
    ///
    /// A stem that `was_sent` as an id stays the id, so that its document is not signed twice. The sites have it already.
    fn of(&self, request: &Path, was_sent: impl Fn(&DocumentId) -> bool) -> Option<DocumentId> {
        let name: DocumentId = request.file_stem()?.to_str()?.parse().ok()?;
        if was_sent(&name) {
            return Some(name);
        }
        Some(format!("file-{}", self.hash(name.as_str().as_bytes())).parse().expect("hexadecimal digits are allowed"))
    }

    /// Returns the token of a folder's page. No id has a slash, so it is no file's id.
    pub(crate) fn token(&self, folder: &Path) -> String {
        self.hash(&[b"/", folder.as_os_str().as_encoded_bytes()].concat())
    }

    fn hash(&self, text: &[u8]) -> String {
        hex::encode(&sha256(&Zeroizing::new([&self.0, text].concat()))[..ID_BYTES])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_stable_per_name_per_agent() {
        let [own, other] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
        let id = |state: &Path, file: &str| FileIds::open(state).expect("a key").of(Path::new(file), |_| false);
        let first = id(own.path(), "req/kanja-20000101.csv").expect("an id");
        assert!(!first.as_str().contains("kanja"));
        assert_eq!(id(own.path(), "elsewhere/kanja-20000101.xml").as_ref(), Some(&first));
        assert_ne!(id(own.path(), "req/kanja-20000102.csv").as_ref(), Some(&first));
        assert_ne!(id(other.path(), "req/kanja-20000101.csv").as_ref(), Some(&first));
        assert_eq!(id(own.path(), "req/患者.csv"), None);

        files::replace(&own.path().join(KEY_FILE), b"", MODE_SECRET).expect("writes");
        assert!(FileIds::open(own.path()).is_err(), "anybody could compute hashes under an empty key");
    }
}
