//! Officers as the desk's programs know them: by a key file and its passphrase.

use std::path::PathBuf;

use tempfile::TempDir;
use warifu_client::keys::{Kdf, OfficerKey, OfficerKeyFile, Passphrase};
use warifu_protocol::{Genesis, OfficerRole};
use warifu_testkit::{World, name};

/// It opens every key file. It has characters that a form encodes.
pub const PASSPHRASE: &str = "correct horse+100%";

pub struct OfficerFiles {
    /// The opened keys, in the order in which the officers were given.
    pub keys: Vec<OfficerKey>,
    directory: TempDir,
}

impl OfficerFiles {
    /// Makes keys for officers whom no roster has.
    pub fn create(officers: &[(&str, OfficerRole)]) -> Self {
        let mut files = Self { keys: Vec::new(), directory: tempfile::tempdir().unwrap() };
        let passphrase = Passphrase::new(PASSPHRASE.to_owned()).unwrap();
        for (id, role) in officers {
            let key = OfficerKeyFile::create_with(Kdf::Cheap, &files.key_file(id), name(id), *role, &passphrase);
            files.keys.push(key.unwrap());
        }
        files
    }

    /// Makes keys for further officers, and founds the world again with them, before its first entry.
    pub fn join(world: &mut World, officers: &[(&str, OfficerRole)]) -> Self {
        let (files, mut body) = (Self::create(officers), world.genesis.body().clone());
        body.officers.extend(files.keys.iter().map(|key| key.officer().clone()));
        let mut document = world.officers.sign_genesis(body);
        document.signatures.extend(files.keys.iter().map(|key| key.sign_genesis(&document.genesis).unwrap()));
        world.found_again(Genesis::new(document).unwrap());
        std::fs::write(files.genesis_file(), world.genesis.document().to_toml()).unwrap();
        files
    }

    pub fn key_file(&self, officer: &str) -> PathBuf {
        self.directory.path().join(format!("{officer}.key"))
    }

    /// The genesis that [`Self::join`] wrote.
    pub fn genesis_file(&self) -> PathBuf {
        self.directory.path().join("genesis.toml")
    }
}
