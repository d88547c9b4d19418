//! Request numbers: used once while their session is valid, and deleted long after it expires.

use warifu_node::disk::local::{AuditWrite, LocalStoreError, SpendOutcome, SweepCursor};
use warifu_protocol::{AuditEntry, AuditEvent, RequestHash, SessionId, UnixMillis};
use warifu_testkit::node;

use crate::support::stores::{CLUSTER, must_found, must_open_locked};

const OVER: SessionId = SessionId::new([0x0e; 32]);
const ONGOING: SessionId = SessionId::new([0x55; 32]);
/// More than two pages of a sweep.
const NUMBERS: u32 = 1200;

fn write(session: SessionId, seq: u32, request: u8) -> AuditWrite {
    let entry = AuditEntry::new(UnixMillis(0), AuditEvent::Stopped);
    AuditWrite { entry, spend: Some((session, seq, RequestHash::new([request; 32]))), otherwise: None }
}

#[tokio::test]
async fn only_numbers_of_ended_sessions_are_pruned() {
    let store = tokio::task::spawn_blocking(|| must_found(node(1), CLUSTER)).await.unwrap();
    let numbers = |request| {
        [OVER, ONGOING].into_iter().flat_map(move |session| (1..=NUMBERS).map(move |seq| write(session, seq, request)))
    };
    for (request, expected) in [(1, SpendOutcome::Recorded), (2, SpendOutcome::UsedForAnother)] {
        let outcomes = store.record(numbers(request).collect()).await.unwrap();
        assert!(outcomes.iter().all(|outcome| *outcome == expected), "request {request}");
    }

    let (mut cursor, mut forgotten, mut pages) = (SweepCursor::default(), 0, 0);
    let store = tokio::task::spawn_blocking(move || {
        loop {
            let (count, is_last) =
                store.drop_spent::<LocalStoreError>(&mut cursor, |session| Ok(session == OVER)).unwrap();
            (forgotten, pages) = (forgotten + count, pages + 1);
            if is_last {
                break;
            }
        }
        assert_eq!(forgotten, NUMBERS as usize);
        assert!(pages > 2, "{pages} pages");
        store
    });
    let store = store.await.unwrap();
    let outcomes =
        store.record(vec![write(OVER, 7, 2), write(ONGOING, 7, 2), write(ONGOING, NUMBERS, 1)]).await.unwrap();
    assert_eq!(outcomes, [SpendOutcome::Recorded, SpendOutcome::UsedForAnother, SpendOutcome::Recorded]);
}

#[tokio::test]
async fn a_used_number_is_kept_by_the_disk() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("local.redb");
    let store = must_open_locked(&path).await;
    assert_eq!(store.record(vec![write(ONGOING, 7, 1)]).await.unwrap(), [SpendOutcome::Recorded]);
    tokio::task::spawn_blocking(move || drop(store)).await.unwrap();

    let store = must_open_locked(&path).await;
    let asked = vec![write(ONGOING, 7, 2), write(ONGOING, 7, 1), write(ONGOING, 8, 2), write(OVER, 7, 2)];
    let outcomes = store.record(asked).await.unwrap();
    assert_eq!(
        outcomes,
        [SpendOutcome::UsedForAnother, SpendOutcome::Recorded, SpendOutcome::Recorded, SpendOutcome::Recorded]
    );
    tokio::task::spawn_blocking(move || drop(store)).await.unwrap();
}
