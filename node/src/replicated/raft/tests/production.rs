//! The log store and the adapter with the registry, the audit log and the files that a node has, against openraft's own
//! suite.

use std::path::Path;
use std::sync::Arc;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;
use tokio::task::block_in_place;
use warifu_archive::{AuditLog as _, Kept};
use warifu_core::site::gate::Gate;
use warifu_core::site::holds::Holds;
use warifu_protocol::{AuditEvent, Genesis, LogEntry, NodeEntry};
use warifu_testkit::{Officers, World, node_entry};

use crate::base::blocking;
use crate::base::clock;
use crate::base::metrics::NodeMetrics;
use crate::disk::kek::FileKek;
use crate::disk::local::LocalStore;
use crate::disk::store::{Database, DatabaseOptions};
use crate::replicated::adapter::NodeState;
use crate::replicated::current::{CurrentCluster, OwnKeys};
use crate::replicated::raft::log_store::RaftLog;
use crate::replicated::raft::snapshot::SnapshotDirectory;
use crate::replicated::raft::state::{AppliedEntry, AppliedPayload, LogPosition, ReplicatedState as _};
use crate::replicated::raft::state_machine::StateMachine;
use crate::replicated::raft::types::TypeConfig;
use crate::replicated::state::{EntryBytes, StateDatabase};

const OPTIONS: DatabaseOptions = DatabaseOptions { cache_bytes: 1 << 20 };

/// One cluster, of which every store that is built is the first node's.
#[derive(Clone)]
struct Founded {
    genesis: Arc<Genesis>,
}

impl Founded {
    fn new() -> Self {
        Self { genesis: Arc::new(Officers::default().found(|_| {})) }
    }

    /// Applies each batch in one transaction and records none, as before a power loss. Returns what a start then opens.
    async fn after_power_loss(&self, directory: &Path, batches: &[&[Vec<u8>]]) -> (NodeState, Arc<LocalStore>) {
        let path = directory.join("state.redb");
        let state = block_in_place(|| StateDatabase::open(&path, OPTIONS, Arc::clone(&self.genesis)).unwrap());
        let mut indexes = 1..;
        for batch in batches {
            let entry = |(bytes, index): (&Vec<u8>, u64)| EntryBytes {
                index,
                payload: Some(Arc::from(bytes.as_slice())),
                members: None,
                position: Vec::new(),
            };
            state.apply(batch.iter().zip(&mut indexes).map(entry).collect()).await.unwrap();
        }
        drop(state);
        block_in_place(|| self.open_state(directory))
    }

    /// The registry as consensus drives it, and the audit log that it writes.
    fn open_state(&self, directory: &Path) -> (NodeState, Arc<LocalStore>) {
        let NodeEntry { id: node, tls_spki, identity, .. } = node_entry(1);
        let state = StateDatabase::open(&directory.join("state.redb"), OPTIONS, Arc::clone(&self.genesis)).unwrap();
        let kek = Arc::new(FileKek::init(&directory.join("kek")).unwrap());
        let local = Database::open(&directory.join("local.redb"), OPTIONS).unwrap();
        let local = Arc::new(LocalStore::open_on(local, kek, node, self.genesis.cluster()).unwrap());
        let gate = Arc::new(Gate::new(local.meta().boot));
        let own = OwnKeys { node, tls_spki, identity, store: local.meta().store };
        let current =
            CurrentCluster::open(&state.view().unwrap(), None, own, true, Default::default(), Arc::clone(&gate))
                .unwrap();
        let holds = Arc::new(Holds::new(Vec::new(), 0, clock::boot_millis()));
        let (metrics, spool) = (NodeMetrics::register(), directory.to_owned());
        (NodeState::new(node, state, Arc::clone(&local), gate, holds, metrics, Arc::new(current), spool), local)
    }
}

impl StoreBuilder<TypeConfig, RaftLog, StateMachine<NodeState>, TempDir> for Founded {
    async fn build(&self) -> Result<(TempDir, RaftLog, StateMachine<NodeState>), StorageError<TypeConfig>> {
        let founded = self.clone();
        let build = move || {
            let directory = TempDir::new().unwrap();
            let (state, _) = founded.open_state(directory.path());
            let log = RaftLog::open(&directory.path().join("raft.redb"), OPTIONS.cache_bytes).unwrap();
            let snapshots = Arc::new(SnapshotDirectory::open(directory.path().join("snapshots")).unwrap());
            (directory, log, StateMachine { state: Arc::new(state), snapshots })
        };
        Ok(blocking::run(build).await.unwrap())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unrecorded_entries_are_recorded_once_after_power_loss() {
    let (founded, directory) = (Founded::new(), TempDir::new().unwrap());
    let malformed = [1_u64, 2, 3, 4].map(|index| index.to_be_bytes().to_vec());
    let (node_state, local) = founded.after_power_loss(directory.path(), &[&malformed[..2], &malformed[2..]]).await;
    let recorded = || {
        let applied = local.entries(0, usize::MAX).unwrap().into_iter().filter_map(|(_, entry)| match entry.event {
            AuditEvent::EntryApplied { index, kind, refusal: Some(_), .. } => Some((index, kind)),
            _ => None,
        });
        applied.collect::<Vec<_>>()
    };
    assert_eq!(node_state.record_missing().await.unwrap(), 2, "only of the last transaction can something be missing");
    assert_eq!(recorded(), [3, 4].map(|index| (index, "malformed".to_owned())));
    assert_eq!((node_state.record_missing().await.unwrap(), recorded().len()), (0, 2));

    let position = LogPosition { term: 1, leader: 1, index: 5 };
    node_state.apply(vec![AppliedEntry { position, payload: AppliedPayload::Command(vec![5]) }]).await.unwrap();
    let missing = node_state.record_missing().await.unwrap();
    assert_eq!((missing, recorded().len()), (0, 3), "what was recorded is not missing");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn login_record_survives_power_loss() {
    let (mut world, [holder, _]) = World::ready();
    let session = world.must_open(holder.credential, &holder.card);
    let (founded, directory) = (Founded { genesis: Arc::new(world.genesis.clone()) }, TempDir::new().unwrap());
    let (node_state, local) = founded.after_power_loss(directory.path(), &[&world.entries]).await;
    assert_eq!(node_state.record_missing().await.unwrap(), world.entries.len());
    let Kept::Record(record) = local.kept(world.entries.len() as u64 - 1).unwrap() else { panic!("no record") };
    let command = LogEntry::decode(&record).unwrap().command;
    assert_eq!((command.subject().session, Some(&record)), (Some(session), world.entries.last()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn production_storage_passes_openraft_suite() {
    Suite::<TypeConfig, RaftLog, StateMachine<NodeState>, Founded, TempDir>::test_all(Founded::new()).await.unwrap();
}
