//! A process that runs only a node's stores and single-node consensus. Tests use it to check the node's durability
//! guarantees under the shim.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use tokio::time::{sleep, timeout};
use warifu_core::site::gate::Gate;
use warifu_core::site::holds::Holds;
use warifu_node::base::clock;
use warifu_node::base::metrics::NodeMetrics;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::{Database, DatabaseOptions, StoreHealth, open_unchanged};
use warifu_node::replicated::adapter::{Inspector, NodeRaft, NodeState, members};
use warifu_node::replicated::current::{CurrentCluster, OwnKeys};
use warifu_node::replicated::raft::{LogPosition, RaftConfig, RaftHandle, entries_on_disk};
use warifu_node::replicated::state::StateDatabase;
use warifu_protocol::transport::{PeerClient, TlsIdentity};
use warifu_protocol::{AuditEvent, Blob, Command, Genesis, NodeId, OrderId};

/// The genesis, in the directory of the stores. Of its nodes the first is alone here.
pub const GENESIS: &str = "genesis.toml";
/// Entries that one process has logged. Before the last of them the log is purged.
pub const ENTRIES: u32 = 2;

const NODE: NodeId = NodeId::new(1).expect("1 is a node's number");
const LOCAL: &str = "local.redb";
const STATE: &str = "state.redb";
const RAFT: &str = "raft";
const OPTIONS: DatabaseOptions = DatabaseOptions { cache_bytes: 1 << 20 };
/// Time for one entry and for a snapshot, and for whoever is to kill the process. How often a store is looked at that
/// may have failed meanwhile.
const DEADLINE: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(5);

/// Opens the stores in a directory as a node does, or makes them; votes for itself, and has entries logged. Then it is
/// to be killed.
pub(super) fn run_stores(directory: &Path) -> anyhow::Result<()> {
    let genesis = genesis(directory)?;
    let entry = genesis.node(NODE).context("node 1 is not in the genesis")?;
    let local =
        Arc::new(LocalStore::open_locked(Database::open(&directory.join(LOCAL), OPTIONS)?, NODE, genesis.cluster())?);
    let own = OwnKeys { node: NODE, tls_spki: entry.tls_spki, identity: entry.identity, store: local.meta().store };
    let alone: BTreeMap<_, _> = members(&genesis).into_iter().filter(|(node, _)| *node == NODE).collect();
    let state = StateDatabase::open(&directory.join(STATE), OPTIONS, genesis)?;
    let gate = Arc::new(Gate::new(local.meta().boot));
    let current = Arc::new(CurrentCluster::open(&state.view()?, None, own, true, BTreeMap::new(), Arc::clone(&gate))?);
    let holds = Arc::new(Holds::new(Vec::new(), 0, clock::boot_millis()));
    let (metrics, spool) = (NodeMetrics::register(), directory.to_owned());
    let replicated = Arc::new(NodeState::new(NODE, state, local, gate, holds, metrics, Arc::clone(&current), spool));
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async move {
        replicated.record_missing().await?;
        let client = PeerClient::new(&TlsIdentity::generate()?, current.peers() as _)?;
        let config = RaftConfig { bootstrap: Some(alone), ..RaftConfig::new(NODE, directory.join(RAFT)) };
        let raft = RaftHandle::start(config, client, replicated, Arc::new(Inspector::new(current))).await?;
        tokio::select! {
            logged = log(&raft) => logged,
            reason = failure(&raft) => Err(anyhow!(reason)),
        }
    })
}

/// Has entries logged, prints the place of each once it is acknowledged, and then waits to be killed, though not for
/// ever.
async fn log(raft: &NodeRaft) -> anyhow::Result<()> {
    for index in 1..=ENTRIES {
        // Refused, since no order announces it, and yet logged, applied and recorded as any other.
        let command = Command::CrlChunk { order: OrderId::new([1; OrderId::LEN]), index, bytes: Blob(Vec::new()) };
        let position = raft.propose(postcard::to_vec(&command)?, DEADLINE).await?.position;
        writeln!(std::io::stdout(), "{}", serde_json::to_string(&position)?)?;
        if index < ENTRIES {
            raft.snapshot_now().await;
            let snapshot = async {
                while raft.status().snapshot.is_none_or(|snapshot| snapshot < position) {
                    sleep(POLL).await;
                }
            };
            timeout(DEADLINE, snapshot).await.context("no snapshot is made")?;
            // This entry stays, so that an empty log is always a lost one.
            raft.purge_to(position.index.saturating_sub(1)).await;
        }
    }
    sleep(DEADLINE).await;
    Ok(())
}

/// Why consensus has stopped, or its log takes no more writes, once that is so.
async fn failure(raft: &NodeRaft) -> String {
    loop {
        let status = raft.status();
        if let Some(reason) = status.failed {
            return reason;
        }
        if let StoreHealth::Failed { reason } = status.store {
            return reason;
        }
        sleep(POLL).await;
    }
}

/// What such stores have while no process uses them, read without a change: the places of the entries in the log, and
/// the index of each that the audit log has as applied.
pub fn entries_in_stores(directory: &Path) -> anyhow::Result<(Vec<LogPosition>, Vec<u64>)> {
    let logged = entries_on_disk(&directory.join(RAFT).join("raft.redb")).context("the log")?;
    let local = open_unchanged(&directory.join(LOCAL)).context("the local store")?;
    let local = LocalStore::open_locked(local, NODE, genesis(directory)?.cluster())?;
    let applied = local.entries(0, usize::MAX)?.into_iter().filter_map(|(_, entry)| match entry.event {
        AuditEvent::EntryApplied { index, .. } => Some(index),
        _ => None,
    });
    Ok((logged.into_iter().map(|entry| entry.position).collect(), applied.collect()))
}

fn genesis(directory: &Path) -> anyhow::Result<Arc<Genesis>> {
    Ok(Arc::new(Genesis::from_toml(&std::fs::read_to_string(directory.join(GENESIS))?)?))
}
