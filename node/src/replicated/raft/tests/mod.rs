//! The log store and the adapter against openraft's own suite, and the checks of peers' messages.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cluster;
mod forged;
mod frames;
mod harness;
mod partitions;
mod production;
mod slow_links;

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use self::harness::Ledger;
use super::inspect::examine;
use super::log_store::RaftLog;
use super::snapshot::SnapshotDirectory;
use super::state_machine::StateMachine;
use super::types::{Entry, LeaderId, LogId, LogPayload, Membership, TypeConfig};
use crate::base::blocking;

async fn open_log(directory: &TempDir) -> RaftLog {
    let path = directory.path().join("raft.redb");
    blocking::run(move || RaftLog::open(&path, 1024 * 1024).unwrap()).await.unwrap()
}

struct Builder;

impl StoreBuilder<TypeConfig, RaftLog, StateMachine<Ledger>, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, RaftLog, StateMachine<Ledger>), StorageError<TypeConfig>> {
        let dir = TempDir::new().unwrap();
        let (log, path) = (open_log(&dir).await, dir.path().join("state.redb"));
        let state = Arc::new(blocking::run(move || Ledger::open(&path)).await.unwrap());
        let snapshots = Arc::new(SnapshotDirectory::open(dir.path().join("snapshots")).unwrap());
        Ok((dir, log, StateMachine { state, snapshots }))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_store_with_adapter_passes_openraft_suite() {
    Suite::<TypeConfig, RaftLog, StateMachine<Ledger>, Builder, TempDir>::test_all(Builder).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reopened_log_keeps_persisted_state() {
    use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt};
    let dir = TempDir::new().unwrap();
    let vote = openraft::Vote::new_committed(3, 2);
    {
        let mut log = open_log(&dir).await;
        log.save_vote(&vote).await.unwrap();
        log.blocking_append((0..3000).map(|index| normal(1, index, 10))).await.unwrap();
        log.truncate_after(Some(id(1, 2500))).await.unwrap();
        log.blocking_append((2501..2600).map(|index| normal(2, index, 20))).await.unwrap();
        log.purge(id(1, 99)).await.unwrap();
        log.save_committed(Some(id(1, 2000))).await.unwrap();
        let around = log.try_get_log_entries(2499..2503).await.unwrap();
        assert_eq!(around.iter().map(|entry| entry.log_id.leader_id.term).collect::<Vec<_>>(), [1, 1, 2, 2]);
        // Something durable after it takes the committed position to disk.
        log.save_vote(&vote).await.unwrap();
    }
    let mut log = open_log(&dir).await;
    let state = log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(id(1, 99)), Some(id(2, 2599))));
    assert_eq!(log.read_vote().await.unwrap(), Some(vote));
    assert_eq!(log.read_committed().await.unwrap(), Some(id(1, 2000)));
    let entries = log.try_get_log_entries(..).await.unwrap();
    assert_eq!(entries.iter().map(|entry| entry.log_id.index).collect::<Vec<_>>(), (100..2600).collect::<Vec<_>>());
    assert!(entries.iter().all(|entry| entry.log_id.leader_id.term == if entry.log_id.index > 2500 { 2 } else { 1 }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_for_replication_is_bounded_in_bytes_but_never_empty() {
    use openraft::storage::{RaftLogReader, RaftLogStorageExt};
    let dir = TempDir::new().unwrap();
    let mut log = open_log(&dir).await;
    log.blocking_append((0..8).map(|index| normal(1, index, super::config::APPEND_BYTES_MAX / 4))).await.unwrap();
    assert_eq!(log.limited_get_log_entries(0, 8).await.unwrap().len(), 3);
    log.blocking_append([normal(1, 8, super::config::APPEND_BYTES_MAX * 2)]).await.unwrap();
    assert_eq!(log.limited_get_log_entries(8, 9).await.unwrap().len(), 1);

    log.blocking_append((9..20).map(|index| normal(1, index, super::ENTRY_BYTES_MAX))).await.unwrap();
    let streamed: Vec<Entry> = futures::TryStreamExt::try_collect(log.entries_stream(1..19).await).await.unwrap();
    assert!(streamed.iter().map(|entry| entry.log_id.index).eq(1..19), "applying gets all pieces");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_large_entries_that_are_in_the_log_count_towards_its_bound_in_bytes() {
    use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
    let dir = TempDir::new().unwrap();
    let mut log = open_log(&dir).await;
    let size = |index: u64| if index.is_multiple_of(10) { 60_000 } else { 3_000 };
    log.blocking_append((0..100).map(|index| normal(1, index, size(index)))).await.unwrap();
    assert_eq!([100, 90, 25].map(|end| log.first_within(end, 200_000)), [61, 51, 0]);
    log.truncate_after(Some(id(1, 79))).await.unwrap();
    assert_eq!(log.first_within(100, 200_000), 41);
    log.purge(id(1, 40)).await.unwrap();
    assert_eq!(log.first_within(100, 200_000), 0);
}

fn id(term: u64, index: u64) -> LogId {
    LogId::new(LeaderId { term, node_id: 1 }, index)
}

fn normal(term: u64, index: u64, bytes: usize) -> Entry {
    Entry { log_id: id(term, index), payload: openraft::EntryPayload::Normal(LogPayload(vec![7; bytes])) }
}

#[test]
fn entries_that_would_spoil_the_log_are_refused_before_raft_sees_them() {
    let members = |ids: &[u64]| {
        let nodes = BTreeMap::from_iter(ids.iter().map(|&id| (id, super::RosterNode::default())));
        openraft::EntryPayload::Membership(Membership::new(vec![ids.iter().copied().collect()], nodes).unwrap())
    };
    let with = |index, payload| Entry { log_id: id(2, index), payload };
    let leader = LeaderId { term: 2, node_id: 1 };
    let good = [normal(1, 6, 1), normal(2, 7, 1), with(8, members(&[1, 2, 3]))];
    let inspected = examine(&leader, Some(&id(1, 5)), &good, Some(&id(1, 6))).unwrap();
    assert_eq!(inspected.iter().map(|entry| entry.claimed_committed).collect::<Vec<_>>(), [true, false, false]);
    assert!(examine(&leader, None, &[normal(1, 0, 1)], None).is_ok());

    let table: Vec<(&str, Option<LogId>, Vec<Entry>)> = vec![
        ("a gap after the previous entry", Some(id(1, 5)), vec![normal(1, 7, 1)]),
        ("a gap within", Some(id(1, 5)), vec![normal(1, 6, 1), normal(1, 8, 1)]),
        ("the same index twice", Some(id(1, 5)), vec![normal(1, 6, 1), normal(1, 6, 1)]),
        ("a first entry that is not the first", None, vec![normal(1, 1, 1)]),
        ("a term that falls", Some(id(2, 5)), vec![normal(1, 6, 1)]),
        ("a term after the sender's", Some(id(1, 5)), vec![normal(3, 6, 1)]),
        ("a previous entry after the sender's term", Some(id(3, 5)), vec![]),
        ("the last possible index", Some(id(1, u64::MAX)), vec![normal(1, 0, 1)]),
        ("a heartbeat at that index", Some(id(1, u64::MAX)), vec![]),
        ("an entry at that index", Some(id(1, u64::MAX - 1)), vec![normal(1, u64::MAX, 1)]),
        ("a command that is too large", Some(id(1, 5)), vec![normal(1, 6, super::ENTRY_BYTES_MAX + 1)]),
        ("too many entries", Some(id(1, 5)), (6..6 + 257).map(|index| normal(1, index, 1)).collect()),
        ("a member that cannot be", Some(id(1, 5)), vec![with(6, members(&[1, 16]))]),
        ("no members", Some(id(1, 5)), vec![with(6, openraft::EntryPayload::Membership(Membership::default()))]),
    ];
    for (what, previous, entries) in table {
        assert!(examine(&leader, previous.as_ref(), &entries, None).is_err(), "{what}");
    }
    assert!(examine(&leader, None, &[], Some(&id(1, u64::MAX))).is_err(), "a commit of the last possible index");
}

#[test]
fn an_entry_is_not_committed_by_an_older_terms_index() {
    let (leader, entries) = (LeaderId { term: 2, node_id: 1 }, [normal(1, 6, 1), normal(2, 7, 1)]);
    for (committed, claimed) in [(id(1, 99), [true, false]), (id(2, 7), [true, true]), (id(1, 5), [false, false])] {
        let inspected = examine(&leader, Some(&id(1, 5)), &entries, Some(&committed)).unwrap();
        assert_eq!(inspected.iter().map(|entry| entry.claimed_committed).collect::<Vec<_>>(), claimed, "{committed}");
    }
}
