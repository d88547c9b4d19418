//! Files that people and sites are given, or keep.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use redb::backends::InMemoryBackend;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::TempDir;
use warifu_client::card::{CardAlgorithm, Pin, SoftwareCard};
use warifu_client::keys::{KeyKind, LocalKey, OfficerKeyFile, Passphrase, TerminalKey};
use warifu_client::terminal::{SessionFile, SessionSecret};
use warifu_client::trust::{load_anchors, load_crls};
use warifu_core::registry::Registry as _;
use warifu_core::signer::ShareRecord;
use warifu_desk::orders::read_packets;
use warifu_node::disk::kek::{FileKek, KekProvider};
use warifu_node::disk::keys::NodeKeys;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::{Database, DatabaseOptions};
use warifu_protocol::canonical::sha256;
use warifu_protocol::transport::TlsIdentity;
use warifu_protocol::{AuthenticatorKind, CoordinatorEntry, Epoch, NodeEntry, OfficerEntry, OfficerRole, Policy};

use super::cluster::Ground;
use super::seeds::{CREDENTIAL, json, opening};

/// Makes a file that only its owner can read.
fn write(path: &Path, bytes: &[u8]) {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(bytes)).expect("a file can be written");
}

fn from_file<T>(bytes: &[u8], read: impl FnOnce(&Path) -> T) -> T {
    // Some put a lock beside the file.
    let directory = TempDir::new().expect("a temporary directory");
    let path = directory.path().join("input");
    write(&path, bytes);
    read(&path)
}

/// What a site needs to read backups and keys of its own.
struct Site {
    kek: Arc<dyn KekProvider>,
    /// With one share, without the digest at its end.
    backup: Vec<u8>,
    /// The files of [`KEY_FILES`].
    keys: [Vec<u8>; 4],
}

/// As `init` makes them.
const KEY_FILES: [&str; 4] = ["tls.crt", "tls.key", "identity.key", "sealing.key"];

impl Site {
    fn get() -> &'static Self {
        static SITE: OnceLock<Site> = OnceLock::new();
        SITE.get_or_init(|| Self::new().expect("a site can be made"))
    }

    fn new() -> anyhow::Result<Self> {
        let ground = Ground::get();
        let directory = TempDir::new()?;
        NodeKeys::init(directory.path(), ground.witness.node(), "site-1.invalid:7001")?;
        let kek: Arc<dyn KekProvider> = Arc::new(FileKek::open(&directory.path().join("kek"))?);
        let store = empty_store()?;
        store.unlock(Arc::clone(&kek))?;
        let share = ShareRecord::new(CREDENTIAL, Epoch(1), &ground.share);
        tokio::runtime::Builder::new_current_thread().build()?.block_on(store.store_shares(&[share]))?;
        let path = directory.path().join("backup");
        store.write_backup(std::fs::File::create(&path)?, &path)?;
        let mut backup = std::fs::read(path)?;
        backup.truncate(backup.len() - 32);
        let keys = KEY_FILES.map(|file| std::fs::read(directory.path().join(file)).expect("a key was made"));
        Ok(Self { kek, backup, keys })
    }
}

/// The store of a site that has lost its disk.
fn empty_store() -> anyhow::Result<LocalStore> {
    let database = Database::open_backend(InMemoryBackend::new(), DatabaseOptions { cache_bytes: 1 << 20 })?;
    Ok(LocalStore::open_locked(database, Ground::get().witness.node(), Ground::get().trial.world.cluster())?)
}

/// A backup under its right digest, as somebody could have arranged it who can write where backups are kept.
pub(crate) fn backup(bytes: &[u8]) -> bool {
    let store = empty_store().expect("memory does not fail");
    from_file(&[bytes, &sha256(bytes)].concat(), |path| store.restore(path, &Site::get().kek).is_ok())
}

pub(crate) fn backups() -> Vec<Vec<u8>> {
    vec![Site::get().backup.clone()]
}

/// Certificates and revocation lists, in PEM or DER.
pub(crate) fn pki_file(bytes: &[u8]) -> bool {
    from_file(bytes, |path| {
        let list = load_crls(path, warifu_pki::Profile::RelyingParty);
        load_anchors(&[path.to_owned()]).is_ok() || list.is_ok()
    })
}

/// Entries of a roster and policies, as sites and coordinators send them to the founders.
pub(crate) fn roster_entry(bytes: &[u8]) -> bool {
    fn is<T: Serialize + DeserializeOwned + PartialEq>(text: &str) -> bool {
        toml::from_str::<T>(text).is_ok_and(|value| {
            let again = toml::to_string(&value).expect("what was read can be written");
            assert!(toml::from_str::<T>(&again).is_ok_and(|again| again == value), "{again} does not mean the same");
            true
        })
    }
    let kinds = [is::<NodeEntry>, is::<CoordinatorEntry>, is::<OfficerEntry>, is::<Policy>];
    std::str::from_utf8(bytes).is_ok_and(|text| kinds.iter().filter(|is| is(text)).count() > 0)
}

pub(crate) fn roster_entries(ground: &Ground) -> Vec<Vec<u8>> {
    fn written(value: &impl Serialize) -> Vec<u8> {
        toml::to_string(value).expect("samples serialize").into_bytes()
    }
    let body = ground.trial.world.genesis.body();
    vec![written(&body.nodes[0]), written(&body.coordinators[0]), written(&body.officers[0]), written(&body.policy)]
}

/// One of a site's keys, among the others.
fn is_node_key(bytes: &[u8]) -> bool {
    KEY_FILES.iter().any(|name| {
        let directory = TempDir::new().expect("a temporary directory");
        for (file, right) in KEY_FILES.iter().zip(&Site::get().keys) {
            write(&directory.path().join(file), if file == name { bytes } else { right });
        }
        NodeKeys::load(directory.path()).is_ok()
    })
}

/// Whatever only its owner can read: keys, sessions, trial cards, and packets of an import.
pub(crate) fn key_file(bytes: &[u8]) -> bool {
    let readers: &[fn(&Path) -> bool] = &[
        |path| OfficerKeyFile::read(path).is_ok(),
        |path| TerminalKey::load(path).is_ok(),
        |path| SessionFile::open(path).is_ok(),
        |path| SoftwareCard::open(path).is_ok(),
        |path| read_packets(path).is_ok(),
        |path| TlsIdentity::load(path, path).is_ok(),
    ];
    let is_taken = from_file(bytes, |path| readers.iter().filter(|read| read(path)).count() > 0);
    is_node_key(bytes) || is_taken
}

pub(crate) fn key_files(ground: &Ground) -> anyhow::Result<Vec<Vec<u8>>> {
    let directory = TempDir::new()?;
    let (officer, card) = (directory.path().join("officer"), directory.path().join("card"));
    OfficerKeyFile::create_with(
        warifu_client::keys::Kdf::Cheap,
        &officer,
        "operator-1".parse()?,
        OfficerRole::Operator,
        &Passphrase::new("correct horse".to_owned())?,
    )?;
    SoftwareCard::create(
        &card,
        AuthenticatorKind::MyNumberCard,
        CardAlgorithm::EcdsaP384Sha384,
        &Pin::new("4711".to_owned())?,
    )?;
    let session = SessionSecret::new(
        opening(ground).statement,
        LocalKey::generate(KeyKind::P256)?,
        &ground.trial.world.store.cluster()?,
    );
    let keys = &Site::get().keys;
    let others = [
        std::fs::read(officer)?,
        std::fs::read(card)?,
        json(&TerminalKey::generate(KeyKind::Ed25519)?),
        json(&session),
        json(&[&ground.life.import.1]),
        keys[..2].concat(),
    ];
    Ok(keys.iter().chain(&others).cloned().collect())
}
