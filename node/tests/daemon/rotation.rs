//! KEK generations: the records that can and cannot be decrypted after a rotation, and a crash at any point of it.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use redb::{ReadableTable as _, TableDefinition};
use warifu_core::signer::ShareRecord;
use warifu_node::disk::kek::{FileKek, KekError, KekGeneration, KekProvider, RECORD_KEY_LEN, WrappedKey};
use warifu_node::disk::local::{LocalStore, LocalStoreError};
use warifu_node::disk::store::Database;
use warifu_protocol::{AuditEvent, CredentialId, Epoch};
use warifu_testkit::node;
use zeroize::Zeroizing;

use super::support::{CLUSTER, OPTIONS, PACKAGE, must_open_locked};
use crate::support::disk::{Disk, Fate};

const SHARES: TableDefinition<'static, &[u8], &[u8]> = TableDefinition::new("shares");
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

async fn must_open(path: &Path, kek: Arc<dyn KekProvider>) -> Arc<LocalStore> {
    open(path, kek).await.unwrap()
}

async fn open(path: &Path, kek: Arc<dyn KekProvider>) -> Result<Arc<LocalStore>, LocalStoreError> {
    let path = path.to_owned();
    tokio::task::spawn_blocking(move || LocalStore::open(&path, OPTIONS, kek, node(1), CLUSTER).map(Arc::new))
        .await
        .unwrap()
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
    let dir = tempfile::tempdir().unwrap();
    let (path, copy) = (dir.path().join("local.redb"), dir.path().join("yesterday.redb"));
    let kek = Arc::new(FileKek::init(&dir.path().join("kek")).unwrap());
    let store = must_open(&path, kek.clone()).await;
    store.store_shares(&records(0..MANY)).await.unwrap();
    drop(store);
    std::fs::copy(&path, &copy).unwrap();

    let store = must_open(&path, kek.clone()).await;
    let shredded = store.shred().await.unwrap();
    assert_eq!((shredded.destroyed, shredded.current), (vec![KekGeneration(1)], KekGeneration(2)));
    assert_eq!((shredded.resealed, shredded.proves_destruction), (u64::from(MANY), false));
    must_hold(&store, 0..MANY);
    assert_eq!(kek.generations().unwrap(), generations([2]));
    let status = store.kek_status().unwrap();
    assert_eq!((status.current, status.records_left, status.rotating), (Some(KekGeneration(2)), 0, false));
    assert_eq!((status.retired, status.destroyed), (generations([]), generations([1])));
    let destroyed =
        AuditEvent::KekDestroyed { generations: vec![1], current: 2, resealed: u64::from(MANY), proved: false };
    assert_eq!(events(&store), [AuditEvent::KekRotating { generation: 2 }, destroyed]);
    assert_eq!(store.resume_rotation().await.unwrap(), None);
    drop(store);
    must_hold(&*must_open(&path, Arc::new(FileKek::open(&dir.path().join("kek")).unwrap())).await, 0..MANY);

    // The copy has everything but the generation, with the KEK that survived beside it.
    let refused = open(&copy, Arc::new(FileKek::open(&dir.path().join("kek")).unwrap())).await.err();
    let refused = format!("{:#}", anyhow::Error::from(refused.expect("it is refused")));
    assert!(refused.contains("KEK generation 1 was not found"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn shares_stay_usable_during_rotations() {
    let dir = tempfile::tempdir().unwrap();
    let kek = Arc::new(FileKek::init(&dir.path().join("kek")).unwrap());
    let store = must_open(&dir.path().join("local.redb"), kek.clone()).await;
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
    assert_eq!(kek.generations().unwrap(), generations([5]));
}

/// The disk stands still, as in a crash, after so many more fsyncs.
#[derive(Debug, Clone)]
struct FsyncsLeft(Arc<AtomicI64>);

impl Fate for FsyncsLeft {
    fn meet(&self, is_fsync: bool) -> io::Result<()> {
        if is_fsync {
            self.0.fetch_sub(1, Ordering::SeqCst);
        }
        if self.0.load(Ordering::SeqCst) < 0 { Err(io::Error::other("the machine is off")) } else { Ok(()) }
    }
}

async fn must_open_on(backend: Disk<FsyncsLeft>, kek: Arc<dyn KekProvider>) -> LocalStore {
    let open =
        move || LocalStore::open_on(Database::open_backend(backend, OPTIONS).unwrap(), kek, node(1), CLUSTER).unwrap();
    tokio::task::spawn_blocking(open).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_during_rotation_loses_no_share() {
    let mut crashes = 0;
    for fsyncs in 0..100 {
        let dir = tempfile::tempdir().unwrap();
        let kek = Arc::new(FileKek::init(dir.path().join("kek").as_path()).unwrap());
        let forever = || FsyncsLeft(Arc::new(AtomicI64::new(i64::MAX)));
        let disk = Disk::new(forever());
        let store = must_open_on(disk.clone(), kek.clone()).await;
        store.store_shares(&records(0..MANY)).await.unwrap();
        disk.fate.0.store(fsyncs, Ordering::SeqCst);
        let outcome = store.shred().await;
        drop(store);
        let sound = Disk { fate: forever(), ..disk };
        let kek = Arc::new(FileKek::open(dir.path().join("kek").as_path()).unwrap());
        let store = must_open_on(sound, kek.clone()).await;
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
    kek: FileKek,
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
        let dir = tempfile::tempdir().unwrap();
        let kek = FileKek::init(&dir.path().join("kek")).unwrap();
        let kek = Arc::new(Leaving { kek, call, away: AtomicBool::new(false) });
        let store = must_open(&dir.path().join("local.redb"), kek.clone()).await;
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
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("local.redb");
    let kek = Arc::new(FileKek::init(&dir.path().join("kek")).unwrap());
    let store = must_open(&path, kek.clone()).await;
    store.store_shares(&records(0..10)).await.unwrap();
    drop(store);
    // One in its ciphertext, one in its version, one in the generation that it names.
    for (number, byte) in [(3, 40), (4, 0), (5, 4), (6, 40)] {
        let database = redb::Database::open(&path).unwrap();
        let write = database.begin_write().unwrap();
        {
            let mut table = write.open_table(SHARES).unwrap();
            let key = table.iter().unwrap().nth(number).unwrap().unwrap().0.value().to_vec();
            let mut sealed = table.get(key.as_slice()).unwrap().unwrap().value().to_vec();
            sealed[byte] ^= 0x10;
            table.insert(key.as_slice(), sealed.as_slice()).unwrap();
        }
        write.commit().unwrap();
    }
    let store = must_open(&path, kek).await;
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
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("local.redb");
    let kek = Arc::new(FileKek::init(&dir.path().join("kek")).unwrap());
    let store = must_open(&path, kek.clone()).await;
    store.store_shares(&records(0..3)).await.unwrap();
    drop(store);
    let store = Arc::new(must_open_locked(&path).await);
    assert!(!store.is_unlocked());
    assert!(matches!(store.share(credential(1), Epoch(1)), Err(LocalStoreError::Locked)));
    assert!(matches!(store.store_shares(&records([4])).await, Err(LocalStoreError::Locked)));
    assert!(matches!(store.shred().await, Err(LocalStoreError::Locked)));
    assert!(store.damaged_shares().unwrap().is_empty());
    assert_eq!((store.share_count().unwrap(), store.kek_status().unwrap().current), (3, None));
    store.begin_again(warifu_node::disk::local::draw_boot()).await.unwrap();

    let foreign = Arc::new(FileKek::init(&dir.path().join("other")).unwrap());
    let unlock = |kek: Arc<FileKek>| {
        let store = Arc::clone(&store);
        tokio::task::spawn_blocking(move || store.unlock(kek))
    };
    assert!(unlock(foreign).await.unwrap().is_err());
    assert!(!store.is_unlocked());
    unlock(kek).await.unwrap().unwrap();
    must_hold(&store, 0..3);
}
