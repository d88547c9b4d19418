//! Key files that were checked, from which the keys of one order at a time are read again.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use warifu_protocol::{KeyToDeal, Sha256};

use super::error::{KeyFault, RsaKeyError};
use super::files::{KeyFile, Piped, in_parallel, read_key};
use super::in_memory::KeysInMemory;
use super::passphrase::Passphrases;

/// The path of each key, and the passphrases that open the files. It holds only the keys that came through pipes.
pub struct KeyStore {
    files: BTreeMap<Sha256, (PathBuf, Option<Piped>)>,
    passphrases: Passphrases,
}

impl KeyStore {
    pub(super) fn new(files: &[KeyFile], passphrases: Passphrases) -> Self {
        let sound = files.iter().filter(|file| file.faults.is_empty());
        let files = sound.filter_map(|file| {
            Some((Sha256::new(file.key.as_ref()?.public.id().0), (file.path.clone(), file.piped.clone())))
        });
        Self { files: files.collect(), passphrases }
    }

    /// The file that has this key.
    #[must_use]
    pub fn path(&self, key: Sha256) -> Option<&Path> {
        self.files.get(&key).map(|(path, _)| path.as_path())
    }

    /// Reads the wanted keys for which it has files. They are zeroized when the result is dropped.
    ///
    /// # Errors
    /// [`RsaKeyError::Refused`] for files that can no longer be read.
    pub fn load(&self, wanted: &[KeyToDeal]) -> Result<KeysInMemory, RsaKeyError> {
        let files = Vec::from_iter(wanted.iter().filter_map(|one| self.files.get(&one.key)));
        let read = in_parallel(&files, |(path, piped)| {
            read_key(path, piped.as_ref(), &self.passphrases)
                .map_err(|error| Box::new(KeyFault::unreadable(path, error)))
        });
        let faults: Vec<KeyFault> =
            read.iter().filter_map(|key| key.as_ref().err()).map(|fault| KeyFault::clone(fault)).collect();
        if faults.is_empty() { Ok(read.into_iter().flatten().collect()) } else { Err(RsaKeyError::Refused { faults }) }
    }
}

impl fmt::Debug for KeyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyStore({} files)", self.files.len())
    }
}
