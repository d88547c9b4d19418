//! The local store of a single node, its shares and its KEK.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use rand_core::OsRng;
use redb::backends::InMemoryBackend;
use redb::{ReadableTable as _, TableDefinition};
use warifu_core::signer::ShareRecord;
use warifu_node::disk::config::{KeyStorage, Pkcs11Settings};
use warifu_node::disk::kek::{FileKek, KekProvider, Pkcs11Kek};
use warifu_node::disk::local::{BackupSummary, LocalStore, LocalStoreError};
use warifu_node::disk::store::{Database, DatabaseOptions};
use warifu_protocol::{ClusterId, CredentialId, NodeId};
use warifu_testkit::{SoftHsm, USER_PIN, node, trial_key};
use warifu_threshold::rsa::{Members, Shares, SiteSet};

pub(crate) const CLUSTER: ClusterId = ClusterId::new([7; 32]);
pub(crate) const OPTIONS: DatabaseOptions = DatabaseOptions { cache_bytes: 1 << 20 };
pub(crate) const SHARES: TableDefinition<'static, &[u8], &[u8]> = TableDefinition::new("shares");

/// A dealer's: whose share it is plays no part here.
pub(crate) static PACKAGE: LazyLock<KeyPackage> = LazyLock::new(|| {
    let (shares, _) = generate_with_dealer(3, 2, IdentifierList::Default, OsRng).unwrap();
    shares.into_values().next().unwrap().try_into().unwrap()
});

pub(crate) const fn credential(number: u8) -> CredentialId {
    CredentialId::new([number; 16])
}

/// Returns node 1's shares of an RSA key that is dealt to these sites.
pub(crate) fn rsa_share(credential: CredentialId, threshold: u8, sites: &[u8]) -> ShareRecord {
    let dealt = trial_key(0).deal(Members::new(threshold, SiteSet::new(sites).unwrap()).unwrap(), &mut OsRng);
    let shares = Shares::from_packet(&dealt.order.check(1).unwrap(), 1, &dealt.packets[&1]).unwrap();
    ShareRecord::of_rsa(credential, &shares)
}

/// A directory with a file KEK in `kek`, and node 1's store in `local.redb` once that is opened.
pub(crate) struct Site {
    pub(crate) directory: tempfile::TempDir,
    pub(crate) kek: Arc<dyn KekProvider>,
}

impl Site {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { kek: Arc::new(FileKek::init(&directory.path().join("kek")).unwrap()), directory }
    }

    /// Returns a site whose KEK is in a new token.
    pub(crate) fn with_token(hsm: &SoftHsm) -> Self {
        let directory = tempfile::tempdir().unwrap();
        hsm.must_make_token("warifu");
        Self { kek: Arc::new(Pkcs11Kek::new(token_settings(hsm, directory.path()), CLUSTER, node(1))), directory }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn open(&self) -> LocalStore {
        self.open_with("local.redb", Arc::clone(&self.kek)).unwrap()
    }

    pub(crate) fn open_with(&self, file: &str, kek: Arc<dyn KekProvider>) -> Result<LocalStore, LocalStoreError> {
        tokio::task::block_in_place(|| LocalStore::open(&self.path(file), OPTIONS, kek, node(1), CLUSTER))
    }

    /// Writes the sealed shares of a store into a file of this name.
    pub(crate) fn back_up(&self, store: &LocalStore, name: &str) -> (PathBuf, BackupSummary) {
        let path = self.path(name);
        let summary = store.write_backup(fs::File::create(&path).unwrap(), &path).unwrap();
        (path, summary)
    }
}

pub(crate) fn must_write_pin(path: &Path, pin: &str) {
    let mut file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path).unwrap();
    writeln!(file, "{pin}").unwrap();
}

/// Returns the settings for the token `warifu`, whose PIN it writes into the directory.
pub(crate) fn token_settings(hsm: &SoftHsm, directory: &Path) -> Pkcs11Settings {
    module_settings(&hsm.module, directory)
}

/// As [`token_settings`], for any module.
pub(crate) fn module_settings(module: &Path, directory: &Path) -> Pkcs11Settings {
    let pin_file = directory.join("pin");
    must_write_pin(&pin_file, USER_PIN);
    Pkcs11Settings { module: module.to_owned(), token: "warifu".to_owned(), pin_file, storage: KeyStorage::Unstated }
}

/// Does to a closed store's share at this place what a bad disk would. `None` loses the share.
pub(crate) fn change_share(
    path: &Path,
    place: usize,
    change: impl FnOnce(Vec<u8>) -> Option<Vec<u8>>,
) -> anyhow::Result<()> {
    let database = redb::Database::open(path)?;
    let write = database.begin_write()?;
    let mut table = write.open_table(SHARES)?;
    let row = table.iter()?.nth(place).expect("a share");
    let (key, sealed) = row.map(|(key, sealed)| (key.value().to_vec(), sealed.value().to_vec()))?;
    match change(sealed) {
        Some(sealed) => drop(table.insert(key.as_slice(), sealed.as_slice())?),
        None => drop(table.remove(key.as_slice())?),
    }
    drop(table);
    Ok(write.commit()?)
}

/// An empty store in memory, without a KEK.
pub(crate) fn must_found(node: NodeId, cluster: ClusterId) -> LocalStore {
    LocalStore::open_locked(Database::open_backend(InMemoryBackend::new(), OPTIONS).unwrap(), node, cluster).unwrap()
}

/// The store of node 1 in this file, without a KEK.
pub(crate) async fn must_open_locked(path: &Path) -> LocalStore {
    let path = path.to_owned();
    let open = move || LocalStore::open_locked(Database::open(&path, OPTIONS).unwrap(), node(1), CLUSTER).unwrap();
    tokio::task::spawn_blocking(open).await.unwrap()
}
