//! KEK generations: the records that can and cannot be decrypted after a rotation, and a crash at any point of it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::block_in_place;
use warifu_core::signer::ShareRecord;
use warifu_node::disk::kek::{FileKek, KekError, KekGeneration, KekProvider, RECORD_KEY_LEN, WrappedKey};
use warifu_node::disk::local::{LocalStore, LocalStoreError};
use warifu_node::disk::store::Database;
use warifu_protocol::{AuditEvent, CredentialId, Epoch};
use warifu_testkit::node;
use zeroize::Zeroizing;

use crate::support::disk::Disk;
use crate::support::stores::{CLUSTER, OPTIONS, PACKAGE, Site, change_share, must_open_locked};

/// More than one batch.
const MANY: u16 = 600;

fn credential(number: u16) -> CredentialId {
    let mut id = [0; CredentialId::LEN];
    id[..2].copy_from_slice(&number.to_be_bytes());
    CredentialId::new(id)
}

fn records(numbers: impl IntoIterator<Item = u16>) -> Vec<ShareRecord> {
    numbers.into_iter().map(|number| ShareRecord::new(credential(number), Epoch(1), &PACKAGE)).collect()
}

fn must_hold(store: &LocalStore, numbers: impl IntoIterator<Item = u16>) {
    for number in numbers {
        assert_eq!(store.share(credential(number), Epoch(1)).unwrap().as_ref(), Some(&*PACKAGE), "share {number}");
    }
}

fn generations(numbers: impl IntoIterator<Item = u32>) -> BTreeSet<KekGeneration> {
    numbers.into_iter().map(KekGeneration).collect()
}

fn events(store: &LocalStore) -> Vec<AuditEvent> {
    store.entries(0, 1000).unwrap().into_iter().map(|(_, entry)| entry.event).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn rotation_keeps_live_shares_but_invalidates_copies() {
    let site = Site::new();
    site.open().store_shares(&records(0..MANY)).await.unwrap();
    std::fs::copy(site.path("local.redb"), site.path("yesterday.redb")).unwrap();

    let store = site.open();
    let shredded = store.shred().await.unwrap();
    assert_eq!((shredded.destroyed, shredded.current), (vec![KekGeneration(1)], KekGeneration(2)));
    assert_eq!((shredded.resealed, shredded.proves_destruction), (u64::from(MANY), false));
    must_hold(&store, 0..MANY);
    assert_eq!(site.kek.generations().unwrap(), generations([2]));
    let status = store.kek_status().unwrap();
    assert_eq!((status.current, status.records_left, status.rotating), (Some(KekGeneration(2)), 0, false));
    assert_eq!((status.retired, status.destroyed), (generations([]), generations([1])));
    let destroyed =
        AuditEvent::KekDestroyed { generations: vec![1], current: 2, resealed: u64::from(MANY), proved: false };
    assert_eq!(events(&store), [AuditEvent::KekRotating { generation: 2 }, destroyed]);
    assert_eq!(store.resume_rotation().await.unwrap(), None);
    drop(store);
    must_hold(&site.open_with("local.redb", reopened_kek(&site)).unwrap(), 0..MANY);

    // The copy has everything but the generation, with the KEK that survived beside it.
    let refused = site.open_with("yesterday.redb", reopened_kek(&site)).err();
    let refused = format!("{:#}", anyhow::Error::from(refused.expect("it is refused")));
    assert!(refused.contains("KEK generation 1 was not found"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn shares_stay_usable_during_rotations() {
    let site = Site::new();
    let store = Arc::new(site.open());
    store.store_shares(&records(0..MANY)).await.unwrap();
    let done = Arc::new(AtomicBool::new(false));
    let reader = {
        let (store, done) = (Arc::clone(&store), Arc::clone(&done));
        tokio::task::spawn_blocking(move || {
            let mut reads = 0_u64;
            while !done.load(Ordering::SeqCst) {
                must_hold(&store, (0..MANY).step_by(17));
                reads += 1;
            }
            reads
        })
    };
    let writer = {
        let (store, done) = (Arc::clone(&store), Arc::clone(&done));
        tokio::spawn(async move {
            let mut next = MANY;
            while !done.load(Ordering::SeqCst) {
                store.store_shares(&records(next..next + 3)).await.unwrap();
                next += 3;
            }
            next
        })
    };
    for round in 0..4_u32 {
        let shredded = store.shred().await.unwrap();
        assert_eq!(shredded.destroyed, [KekGeneration(round + 1)]);
    }
    done.store(true, Ordering::SeqCst);
    assert!(reader.await.unwrap() > 0);
    let stored = writer.await.unwrap();
    must_hold(&store, 0..stored);
    assert!(store.damaged_shares().unwrap().is_empty());
    assert_eq!(site.kek.generations().unwrap(), generations([5]));
}

fn must_open_on(disk: Disk, kek: Arc<dyn KekProvider>) -> LocalStore {
    let database = Database::open_backend(disk, OPTIONS).unwrap();
    block_in_place(|| LocalStore::open_on(database, kek, node(1), CLUSTER)).unwrap()
}

/// Opens the site's KEK anew, as a start does.
fn reopened_kek(site: &Site) -> Arc<dyn KekProvider> {
    Arc::new(FileKek::open(&site.path("kek")).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_during_rotation_loses_no_share() {
    let mut crashes = 0;
    for fsyncs in 0..100 {
        let (site, disk) = (Site::new(), Disk::default());
        let store = must_open_on(disk.clone(), site.kek.clone());
        store.store_shares(&records(0..MANY)).await.unwrap();
        disk.crash_after(fsyncs);
        let outcome = store.shred().await;
        drop(store);
        let kek = reopened_kek(&site);
        let store = must_open_on(disk.restarted(), kek.clone());
        must_hold(&store, 0..MANY);
        store.resume_rotation().await.unwrap();
        must_hold(&store, 0..MANY);
        assert!(store.kek_status().unwrap().retired.is_empty());
        assert_eq!(store.resume_rotation().await.unwrap(), None, "ended after {fsyncs}");
        if outcome.is_ok() {
            break;
        }
        crashes += 1;
        let shredded = store.shred().await.unwrap();
        assert_eq!(kek.generations().unwrap(), BTreeSet::from([shredded.current]), "one is left after {fsyncs}");
        must_hold(&store, 0..MANY);
    }
    assert!(crashes > 5, "several writes were cut: {crashes}");
}

/// A KEK whose token goes away at one of its calls.
struct Leaving {
    kek: Arc<dyn KekProvider>,
    call: &'static str,
    away: AtomicBool,
}

impl Leaving {
    fn check(&self, call: &str) -> Result<(), KekError> {
        if self.away.load(Ordering::SeqCst) && call == self.call { Err(KekError::Library) } else { Ok(()) }
    }
}

impl KekProvider for Leaving {
    fn generations(&self) -> Result<BTreeSet<KekGeneration>, KekError> {
        self.check("generations")?;
        self.kek.generations()
    }
    fn create(&self, above: KekGeneration) -> Result<KekGeneration, KekError> {
        self.check("create")?;
        self.kek.create(above)
    }
    fn wrap(
        &self,
        generation: KekGeneration,
        key: &[u8; RECORD_KEY_LEN],
        context: &[u8],
    ) -> Result<WrappedKey, KekError> {
        self.check("wrap")?;
        self.kek.wrap(generation, key, context)
    }
    fn unwrap(
        &self,
        generation: KekGeneration,
        wrapped: &WrappedKey,
        context: &[u8],
    ) -> Result<Zeroizing<[u8; RECORD_KEY_LEN]>, KekError> {
        self.check("unwrap")?;
        self.kek.unwrap(generation, wrapped, context)
    }
    fn proves_destruction(&self) -> bool {
        true
    }
    fn destroy(&self, generation: KekGeneration) -> Result<(), KekError> {
        self.check("destroy")?;
        self.kek.destroy(generation)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn kek_outage_during_rotation_loses_no_share() {
    for call in ["create", "wrap", "unwrap", "generations", "destroy"] {
        let site = Site::new();
        let kek = Arc::new(Leaving { kek: site.kek.clone(), call, away: AtomicBool::new(false) });
        let store = site.open_with("local.redb", kek.clone()).unwrap();
        store.store_shares(&records(0..20)).await.unwrap();
        kek.away.store(true, Ordering::SeqCst);
        let error = store.shred().await.unwrap_err();
        assert!(matches!(error, LocalStoreError::Kek(KekError::Library)), "{call}: {error:?}");
        must_hold(&store, 0..20);
        store.store_shares(&records(20..25)).await.unwrap();
        kek.away.store(false, Ordering::SeqCst);
        store.resume_rotation().await.unwrap();
        let shredded = store.shred().await.unwrap();
        assert!(shredded.proves_destruction);
        assert_eq!(kek.generations().unwrap(), BTreeSet::from([shredded.current]), "{call}");
        must_hold(&store, 0..25);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_share_is_unused_until_replaced() {
    let site = Site::new();
    site.open().store_shares(&records(0..10)).await.unwrap();
    // One in its ciphertext, one in its version, one in the generation that it names.
    for (number, byte) in [(3, 40), (4, 0), (5, 4), (6, 40)] {
        let flip = |mut sealed: Vec<u8>| {
            sealed[byte] ^= 0x10;
            Some(sealed)
        };
        change_share(&site.path("local.redb"), number, flip).unwrap();
    }
    let store = site.open();
    let error = store.share(credential(3), Epoch(1)).unwrap_err();
    assert!(matches!(error, LocalStoreError::Share { credential: named, .. } if named == credential(3)), "{error:?}");
    assert_eq!(store.damaged_shares().unwrap(), BTreeSet::from([(credential(3), Epoch(1))]));
    assert_eq!(store.note_damaged_shares().await.unwrap(), 1);
    assert_eq!(store.note_damaged_shares().await.unwrap(), 0);

    // This one is repaired before the node's periodic note.
    assert!(store.share(credential(6), Epoch(1)).is_err());
    store.store_shares(&records([6])).await.unwrap();

    // A rotation finds the others, and goes on without them.
    let shredded = store.shred().await.unwrap();
    assert_eq!(shredded.resealed, 7);
    let expected: BTreeSet<_> = [3, 4, 5].map(|number| (credential(number), Epoch(1))).into();
    assert_eq!(store.damaged_shares().unwrap(), expected);
    let mut named = events(&store);
    named.retain(|event| matches!(event, AuditEvent::ShareDamaged { .. }));
    assert_eq!(named.len(), 4, "each once: {named:?}");
    must_hold(&store, [0, 1, 2, 6, 7, 8, 9]);
    for number in [3, 4, 5] {
        assert!(store.share(credential(number), Epoch(1)).is_err());
    }
    store.store_shares(&records([3, 4, 5])).await.unwrap();
    assert!(store.damaged_shares().unwrap().is_empty());
    must_hold(&store, 0..10);
}

#[tokio::test(flavor = "multi_thread")]
async fn locked_store_refuses_only_kek_operations() {
    let site = Site::new();
    site.open().store_shares(&records(0..3)).await.unwrap();
    let store = must_open_locked(&site.path("local.redb")).await;
    assert!(!store.is_unlocked());
    assert!(matches!(store.share(credential(1), Epoch(1)), Err(LocalStoreError::Locked)));
    assert!(matches!(store.store_shares(&records([4])).await, Err(LocalStoreError::Locked)));
    assert!(matches!(store.shred().await, Err(LocalStoreError::Locked)));
    assert!(store.damaged_shares().unwrap().is_empty());
    assert_eq!((store.share_count().unwrap(), store.kek_status().unwrap().current), (3, None));
    store.begin_again(warifu_node::disk::local::draw_boot()).await.unwrap();

    let foreign = Site::new();
    assert!(block_in_place(|| store.unlock(foreign.kek.clone())).is_err());
    assert!(!store.is_unlocked());
    block_in_place(|| store.unlock(site.kek.clone())).unwrap();
    must_hold(&store, 0..3);
}
