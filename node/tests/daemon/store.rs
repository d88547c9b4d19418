//! The store under good and bad disks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Sender, channel};

use redb::backends::InMemoryBackend;
use redb::{ReadableDatabase, ReadableTable, ReadableTableMetadata, TableDefinition, WriteTransaction};
use tokio::task::JoinHandle;
use warifu_node::disk::store::{Database, StoreError, StoreHealth};

use crate::support::disk::{BROKEN, Disk, FULL};
use crate::support::stores::OPTIONS;

const NUMBERS: TableDefinition<'_, u64, u64> = TableDefinition::new("numbers");

/// Begins at once, beside the test and every other insertion.
fn insert(database: &Database, key: u64) -> JoinHandle<Result<(), StoreError>> {
    let database = database.clone();
    let job = move |tx: &WriteTransaction| Ok(tx.open_table(NUMBERS)?.insert(key, key).map(|_| ())?);
    tokio::spawn(async move { database.write(job).await })
}

fn keys(database: &Database) -> Vec<u64> {
    database.read(|tx| Ok(tx.open_table(NUMBERS)?.iter()?.map(|row| row.unwrap().0.value()).collect())).unwrap()
}

/// A job that holds the writer until the sender is dropped, so that all others wait and share a commit.
fn hold_writer(database: &Database) -> (Sender<()>, JoinHandle<Result<(), StoreError>>) {
    let ((release, hold), database) = (channel(), database.clone());
    let held = move |_: &_| {
        let _ = hold.recv();
        Ok(())
    };
    (release, tokio::spawn(async move { database.write(held).await }))
}

#[tokio::test]
async fn what_was_acknowledged_is_there_after_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("s.redb");
    {
        let database = Database::open(&path, OPTIONS).unwrap();
        for write in Vec::from_iter((0..200).map(|key| insert(&database, key))) {
            write.await.unwrap().unwrap();
        }
    }
    assert_eq!(keys(&Database::open(&path, OPTIONS).unwrap()), (0..200).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_job_owns_nothing_any_more_when_its_caller_is_answered() {
    let database = Database::open_backend(InMemoryBackend::new(), OPTIONS).unwrap();
    let (owned, (answer, answered)) = (Arc::new(0), channel());
    let watched = Arc::downgrade(&owned);
    let done = move |_| answer.send(watched.strong_count()).unwrap();
    database.submit(move |_| Ok(*owned), done).await.unwrap();
    assert_eq!(answered.recv(), Ok(0));
}

#[tokio::test]
async fn declined_job_rolls_back_alone() {
    let database = Database::open_backend(InMemoryBackend::new(), OPTIONS).unwrap();
    let (release, first) = hold_writer(&database);
    let mut others = Vec::new();
    let runs = Arc::new(AtomicU32::new(0));
    for key in 0..20_u64 {
        let (database, runs) = (database.clone(), Arc::clone(&runs));
        others.push(tokio::spawn(async move {
            database
                .write(move |tx| {
                    runs.fetch_add(1, Ordering::SeqCst);
                    tx.open_table(NUMBERS)?.insert(key, key)?;
                    if key % 7 == 3 { Err(StoreError::declined("not this one")) } else { Ok(()) }
                })
                .await
        }));
    }
    tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    drop(release);
    first.await.unwrap().unwrap();
    for (key, other) in others.into_iter().enumerate() {
        let outcome = other.await.unwrap();
        assert_eq!(matches!(outcome, Err(StoreError::Declined { .. })), key % 7 == 3, "{key}: {outcome:?}");
    }
    assert!(runs.load(Ordering::SeqCst) > 20, "the jobs shared a commit");
    assert_eq!(keys(&database), (0..20).filter(|key| key % 7 != 3).collect::<Vec<_>>());
    assert_eq!(database.health(), StoreHealth::Sound);
}

#[tokio::test]
async fn failed_commit_fails_all_waiters_permanently() {
    for code in [FULL, BROKEN] {
        let backend = Disk::default();
        let database = Database::open_backend(backend.clone(), OPTIONS).unwrap();
        insert(&database, 1).await.unwrap().unwrap();
        let (release, first) = hold_writer(&database);
        let waiters: Vec<_> = (10..30).map(|key| insert(&database, key)).collect();
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        backend.fail(code);
        drop(release);
        for waiter in [first].into_iter().chain(waiters) {
            let outcome = waiter.await.unwrap();
            assert!(outcome.as_ref().is_err_and(StoreError::is_engine_failure), "{outcome:?}");
        }
        let StoreHealth::Failed { reason } = database.health() else { panic!("the failure is visible") };
        assert!(reason.contains(&format!("os error {code}")), "{reason}");
        // The disk recovers, but what it lost in between is unknown.
        backend.mend();
        let later = insert(&database, 99).await.unwrap();
        assert!(matches!(later, Err(StoreError::Latched { .. })), "{later:?}");
        drop(database);
        if code == FULL {
            let reopened = redb::Builder::new().create_with_backend(backend).unwrap();
            let table = reopened.begin_read().unwrap().open_table(NUMBERS).unwrap();
            assert!(table.get(1).unwrap().is_some());
            assert!(table.get(99).unwrap().is_none());
            assert!(table.len().unwrap() >= 1);
        }
    }
}

#[tokio::test]
async fn what_was_acknowledged_is_there_after_a_power_cut() {
    let backend = Disk::default();
    let database = Database::open_backend(backend.clone(), OPTIONS).unwrap();
    for key in 0..20 {
        insert(&database, key).await.unwrap().unwrap();
        let found = Database::open_backend(backend.after_a_power_cut().unwrap(), OPTIONS).unwrap();
        assert_eq!(keys(&found), (0..=key).collect::<Vec<_>>());
    }
}
