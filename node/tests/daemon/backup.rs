//! Backups: their content, the nodes that accept them, and when they become undecryptable.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rand_core::OsRng;
use warifu_core::signer::ShareRecord;
use warifu_node::base::clock;
use warifu_node::disk::kek::{FileKek, KekGeneration, KekProvider};
use warifu_node::disk::local::{
    BackupError, BackupSummary, Destruction, LocalStore, LocalStoreError, Mark, RestoredShares,
};
use warifu_protocol::{ClusterId, CredentialId, Epoch};
use warifu_testkit::node;
use warifu_threshold::rsa::{Members, Shares, SiteSet};

use super::support::{CLUSTER, OPTIONS, PACKAGE, must_found};

fn credential(number: u8) -> CredentialId {
    CredentialId::new([number; 16])
}

struct Site {
    directory: tempfile::TempDir,
    kek: Arc<dyn KekProvider>,
    store: LocalStore,
    runtime: tokio::runtime::Runtime,
}

impl Site {
    /// With ten shares.
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let kek = Arc::new(FileKek::init(&directory.path().join("kek")).unwrap());
        let store =
            LocalStore::open(&directory.path().join("local.redb"), OPTIONS, kek.clone(), node(1), CLUSTER).unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        let records: Vec<_> = (0..10).map(|number| ShareRecord::new(credential(number), Epoch(1), &PACKAGE)).collect();
        runtime.block_on(store.store_shares(&records)).unwrap();
        Self { directory, kek, store, runtime }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn backup(&self, name: &str) -> (PathBuf, BackupSummary) {
        let path = self.path(name);
        let summary = self.store.write_backup(fs::File::create(&path).unwrap(), &path).unwrap();
        (path, summary)
    }

    fn restore(&self, from: &Path) -> Result<RestoredShares, BackupError> {
        let store = must_found(node(1), CLUSTER);
        let outcome = store.restore(from, &self.kek);
        if outcome.is_err() {
            assert_eq!(store.share_count().unwrap(), 0, "nothing half done");
        }
        outcome
    }
}

#[test]
fn backup_restores_shares_onto_empty_store() {
    let site = Site::new();
    let (path, made) = site.backup("backup");
    assert_eq!((made.shares, made.store), (10, site.store.meta().store));
    assert_eq!(made.generations, [KekGeneration(1)]);

    let (store, kek) = (must_found(node(1), CLUSTER), site.kek.clone());
    assert_eq!(store.restore(&path, &kek).unwrap(), RestoredShares { backup: made.clone(), destroyed: 0 });
    assert_ne!(store.meta().store, made.store, "the store keeps its own identity, which the cluster must admit");
    store.unlock(kek.clone()).unwrap();
    for number in 0..10 {
        assert_eq!(store.share(credential(number), Epoch(1)).unwrap().as_ref(), Some(&*PACKAGE));
    }
    assert!(matches!(store.restore(&path, &kek), Err(BackupError::NotEmpty { shares: 10 })));
    assert!(matches!(site.runtime.block_on(store.shred()), Ok(shredded) if shredded.resealed == 10));
}

/// What a site has of an RSA key is many times as long as a share of an Ed25519 key.
#[test]
fn shares_of_an_rsa_key_come_back_too() {
    let site = Site::new();
    let members = Members::new(3, SiteSet::new(&[1, 2, 3, 4, 5]).unwrap()).unwrap();
    let dealt = warifu_testkit::trial_key(0).deal(members, &mut OsRng);
    let shares = Shares::from_packet(&dealt.order.check(1).unwrap(), 1, &dealt.packets[&1]).unwrap();
    site.runtime.block_on(site.store.store_shares(&[ShareRecord::of_rsa(credential(20), &shares)])).unwrap();
    let (path, made) = site.backup("backup");
    assert_eq!(made.shares, 11);
    assert_eq!(site.restore(&path).unwrap().backup, made);
}

#[test]
fn backup_contains_only_sealed_shares() {
    let site = Site::new();
    let bytes = fs::read(site.backup("backup").0).unwrap();
    let holds = |secret: &[u8]| bytes.windows(secret.len()).any(|window| window == secret);
    assert!(!holds(&PACKAGE.signing_share().serialize()));
    assert!(!holds(&fs::read(site.path("kek/kek-00000001")).unwrap()));
    assert!(bytes.len() < 10 * 300 + 400, "{} bytes for ten shares", bytes.len());
}

#[test]
fn a_backup_from_before_a_rotation_can_never_be_restored() {
    let site = Site::new();
    let (before, _) = site.backup("before");
    site.runtime.block_on(site.store.shred()).unwrap();
    let (after, _) = site.backup("after");
    assert!(matches!(site.restore(&before), Err(BackupError::Shredded { generation: KekGeneration(1) })));
    assert_eq!(site.restore(&after).unwrap().backup.shares, 10);
}

#[test]
fn a_share_of_a_destroyed_credential_does_not_come_back_with_a_backup() {
    let site = Site::new();
    let (path, made) = site.backup("backup");
    // A store that took part in the destruction of two of the ten without having their shares, as a replaced one does.
    let (store, kek) = (must_found(node(1), CLUSTER), site.kek.clone());
    let destroyed = [credential(3), credential(7)];
    site.runtime
        .block_on(store.destroy_shares(
            destroyed.iter().map(|id| Destruction::of_credential(*id, vec![*id])).collect(),
            40,
            clock::now(),
        ))
        .unwrap();
    assert_eq!(store.restore(&path, &kek).unwrap(), RestoredShares { backup: made, destroyed: 2 });
    store.unlock(kek).unwrap();
    for number in 0..10 {
        let is_back = store.share(credential(number), Epoch(1)).unwrap().is_some();
        assert_eq!(is_back, !destroyed.contains(&credential(number)), "{number}");
    }
    let late =
        [ShareRecord::new(credential(3), Epoch(2), &PACKAGE), ShareRecord::new(credential(4), Epoch(2), &PACKAGE)];
    site.runtime.block_on(store.store_shares(&late)).unwrap();
    assert_eq!(store.share_count().unwrap(), 9, "nor by a repair that ends late");
}

#[test]
fn foreign_or_damaged_backup_is_refused_cleanly() {
    let site = Site::new();
    let (path, _) = site.backup("backup");

    for (id, cluster) in [(node(2), CLUSTER), (node(1), ClusterId::new([8; 32]))] {
        let outcome = must_found(id, cluster).restore(&path, &site.kek);
        assert!(
            matches!(outcome, Err(BackupError::Foreign { node: named, cluster: CLUSTER }) if named == node(1)),
            "{outcome:?}"
        );
    }
    let other: Arc<dyn KekProvider> = Arc::new(FileKek::init(&site.path("other")).unwrap());
    let outcome = must_found(node(1), CLUSTER).restore(&path, &other);
    assert!(matches!(outcome, Err(BackupError::Store(LocalStoreError::Seal(_)))), "{outcome:?}");
    assert!(matches!(site.restore(&site.path("absent")), Err(BackupError::File { .. })));

    let good = fs::read(&path).unwrap();
    let is_damaged = |bytes: &[u8]| {
        fs::write(site.path("bad"), bytes).unwrap();
        matches!(site.restore(&site.path("bad")), Err(BackupError::Damaged { .. }))
    };
    for len in (0..good.len()).step_by(37).chain([good.len() - 1]) {
        assert!(is_damaged(&good[..len]), "cut to {len}");
    }
    for at in (0..good.len()).step_by(11) {
        let mut changed = good.clone();
        changed[at] ^= 0x20;
        assert!(is_damaged(&changed), "changed at {at}");
    }
    assert!(is_damaged(&[good.as_slice(), b"x"].concat()), "something after it");
    // Whoever can compute a digest can still not make a share that opens.
    let mut forged = good[..good.len() - 32].to_vec();
    let last = forged.len() - 1;
    forged[last] ^= 1;
    forged.extend(warifu_protocol::canonical::sha256(&forged));
    assert!(is_damaged(&forged), "a forged digest");
}

#[test]
fn backup_is_missing_until_point_follows_latest_rotation() {
    let site = Site::new();
    assert!(!must_found(node(1), CLUSTER).lacks_backup().unwrap(), "there is nothing to back up");
    for generation in [1, 2] {
        site.backup("never stored");
        assert!(site.store.lacks_backup().unwrap());
        site.store.set_mark(Mark::StoredGeneration, generation).unwrap();
        assert!(!site.store.lacks_backup().unwrap());
        site.runtime.block_on(site.store.shred()).unwrap();
    }
}
