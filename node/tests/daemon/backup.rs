//! Backups: their content, the nodes that accept them, and when they become undecryptable.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use tokio::runtime::Runtime;
use warifu_core::signer::ShareRecord;
use warifu_node::base::clock;
use warifu_node::disk::kek::{FileKek, KekGeneration, KekProvider};
use warifu_node::disk::local::{BackupError, Destruction, LocalStore, LocalStoreError, Mark, RestoredShares};
use warifu_protocol::{ClusterId, Epoch};
use warifu_testkit::node;

use crate::support::stores::{CLUSTER, PACKAGE, Site, credential, must_found, rsa_share};

/// Returns a site whose store has ten shares, and a runtime for its writes.
fn site() -> (Site, LocalStore, Runtime) {
    let (site, runtime) = (Site::new(), Runtime::new().unwrap());
    let own = site.open();
    let records: Vec<_> = (0..10).map(|number| ShareRecord::new(credential(number), Epoch(1), &PACKAGE)).collect();
    runtime.block_on(own.store_shares(&records)).unwrap();
    (site, own, runtime)
}

fn restore(site: &Site, from: &Path) -> Result<RestoredShares, BackupError> {
    let store = must_found(node(1), CLUSTER);
    let outcome = store.restore(from, &site.kek);
    if outcome.is_err() {
        assert_eq!(store.share_count().unwrap(), 0, "nothing half done");
    }
    outcome
}

#[test]
fn backup_restores_shares_onto_empty_store() {
    let (site, own, runtime) = site();
    let (path, made) = site.back_up(&own, "backup");
    assert_eq!((made.shares, made.store), (10, own.meta().store));
    assert_eq!(made.generations, [KekGeneration(1)]);

    let (store, kek) = (must_found(node(1), CLUSTER), site.kek);
    assert_eq!(store.restore(&path, &kek).unwrap(), RestoredShares { backup: made.clone(), destroyed: 0 });
    assert_ne!(store.meta().store, made.store, "the store keeps its own identity, which the cluster must admit");
    store.unlock(kek.clone()).unwrap();
    for number in 0..10 {
        assert_eq!(store.share(credential(number), Epoch(1)).unwrap().as_ref(), Some(&*PACKAGE));
    }
    assert!(matches!(store.restore(&path, &kek), Err(BackupError::NotEmpty { shares: 10 })));
    assert!(matches!(runtime.block_on(store.shred()), Ok(shredded) if shredded.resealed == 10));
}

/// What a site has of an RSA key is many times as long as a share of an Ed25519 key.
#[test]
fn shares_of_an_rsa_key_come_back_too() {
    let (site, own, runtime) = site();
    runtime.block_on(own.store_shares(&[rsa_share(credential(20), 3, &[1, 2, 3, 4, 5])])).unwrap();
    let (path, made) = site.back_up(&own, "backup");
    assert_eq!(made.shares, 11);
    assert_eq!(restore(&site, &path).unwrap().backup, made);
}

#[test]
fn backup_contains_only_sealed_shares() {
    let (site, own, _) = site();
    let bytes = fs::read(site.back_up(&own, "backup").0).unwrap();
    let holds = |secret: &[u8]| bytes.windows(secret.len()).any(|window| window == secret);
    assert!(!holds(&PACKAGE.signing_share().serialize()));
    assert!(!holds(&fs::read(site.path("kek/kek-00000001")).unwrap()));
    assert!(bytes.len() < 10 * 300 + 400, "{} bytes for ten shares", bytes.len());
}

#[test]
fn a_backup_from_before_a_rotation_can_never_be_restored() {
    let (site, own, runtime) = site();
    let (before, _) = site.back_up(&own, "before");
    runtime.block_on(own.shred()).unwrap();
    let (after, _) = site.back_up(&own, "after");
    assert!(matches!(restore(&site, &before), Err(BackupError::Shredded { generation: KekGeneration(1) })));
    assert_eq!(restore(&site, &after).unwrap().backup.shares, 10);
}

#[test]
fn a_share_of_a_destroyed_credential_does_not_come_back_with_a_backup() {
    let (site, own, runtime) = site();
    let (path, made) = site.back_up(&own, "backup");
    // A store that took part in the destruction of two of the ten without having their shares, as a replaced one does.
    let (store, kek) = (must_found(node(1), CLUSTER), site.kek);
    let destroyed = [credential(3), credential(7)];
    let destructions = destroyed.map(|id| Destruction::of_credential(id, vec![id])).to_vec();
    runtime.block_on(store.destroy_shares(destructions, 40, clock::now())).unwrap();
    assert_eq!(store.restore(&path, &kek).unwrap(), RestoredShares { backup: made, destroyed: 2 });
    store.unlock(kek).unwrap();
    for number in 0..10 {
        let is_back = store.share(credential(number), Epoch(1)).unwrap().is_some();
        assert_eq!(is_back, !destroyed.contains(&credential(number)), "{number}");
    }
    let late =
        [ShareRecord::new(credential(3), Epoch(2), &PACKAGE), ShareRecord::new(credential(4), Epoch(2), &PACKAGE)];
    runtime.block_on(store.store_shares(&late)).unwrap();
    assert_eq!(store.share_count().unwrap(), 9, "nor by a repair that ends late");
}

#[test]
fn foreign_or_damaged_backup_is_refused_cleanly() {
    let (site, own, _) = site();
    let (path, _) = site.back_up(&own, "backup");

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
    assert!(matches!(restore(&site, &site.path("absent")), Err(BackupError::File { .. })));

    let good = fs::read(&path).unwrap();
    let is_damaged = |bytes: &[u8]| {
        fs::write(site.path("bad"), bytes).unwrap();
        matches!(restore(&site, &site.path("bad")), Err(BackupError::Damaged { .. }))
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
    let (site, own, runtime) = site();
    assert!(!must_found(node(1), CLUSTER).lacks_backup().unwrap(), "there is nothing to back up");
    for generation in [1, 2] {
        site.back_up(&own, "never stored");
        assert!(own.lacks_backup().unwrap());
        own.set_mark(Mark::StoredGeneration, generation).unwrap();
        assert!(!own.lacks_backup().unwrap());
        runtime.block_on(own.shred()).unwrap();
    }
}
