//! The handle of a running Raft instance.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::watch::WatchReceiver;
use openraft::error::{InitializeError, RaftError};
use openraft::{ChangeMembers, Instant as _, Raft};
use tokio::task::JoinSet;
use warifu_protocol::NodeId;
use warifu_protocol::transport::PeerClient;

use super::abstention::{self, Abstention};
use super::compaction::Compaction;
use super::config::RaftConfig;
use super::inspect::InspectEntries;
use super::liveness::LeaderLiveness;
use super::log_store::RaftLog;
use super::network::Network;
use super::propose::{self, ProposeError, Proposed};
use super::renewal::{self, Renewal};
use super::service::RaftService;
use super::slow_leader::{self, SlowAppends};
use super::snapshot::SnapshotDirectory;
use super::state::{LogPosition, MembershipView, ReplicatedState, node_id};
use super::state_machine::StateMachine;
use super::types::{LeaderId, RosterNode, TypeConfig};
use crate::base::blocking;
use crate::disk::store::{StoreError, StoreHealth};

/// A running raft node. Cheap to clone; runs until [`RaftHandle::shutdown`].
pub struct RaftHandle<S: ReplicatedState, I> {
    inner: Arc<Inner<S, I>>,
}

struct Inner<S: ReplicatedState, I> {
    me: NodeId,
    raft: Raft<TypeConfig, StateMachine<S>>,
    log: RaftLog,
    proposals: Arc<propose::Proposals>,
    inspector: Arc<I>,
    client: PeerClient,
    snapshots: Arc<SnapshotDirectory>,
    snapshot_bytes_max: u64,
    state: Arc<S>,
    liveness: Arc<LeaderLiveness>,
    silence_max: Duration,
    abstention: Abstention,
    /// Ends with the last handle.
    _background: JoinSet<()>,
}

/// A raft that does not start.
#[derive(Debug, thiserror::Error)]
pub enum RaftStartError {
    /// The settings contradict each other.
    #[error("invalid Raft configuration: {detail}")]
    Config { detail: String },
    /// The data directory cannot be used.
    #[error("the Raft data directory")]
    Directory {
        /// What the system said.
        #[source]
        source: std::io::Error,
    },
    /// The log store cannot be opened.
    #[error("the Raft log store")]
    Store(#[from] StoreError),
    /// Log and state do not fit together, or the first members were refused.
    #[error("Raft cannot start: {detail}")]
    Raft { detail: String },
}

/// The current state of Raft, for readiness and metrics.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RaftStatus {
    /// The leader, if it has a majority as far as this node can tell: without one it orders nothing.
    pub leader: Option<NodeId>,
    /// Whether this node is it.
    pub is_leader: bool,
    /// This node was elected, and a majority does not answer it any more.
    pub has_lost_majority: bool,
    /// Current term.
    pub term: u64,
    /// Index of the last entry here, committed or not.
    pub last_log_index: Option<u64>,
    /// Last entry that is known here to be committed.
    pub committed: Option<LogPosition>,
    /// Whether the leader has committed entries that have not arrived here yet.
    pub is_behind: bool,
    /// Last entry applied here.
    pub applied: Option<LogPosition>,
    /// Last entry in the kept snapshot.
    pub snapshot: Option<LogPosition>,
    /// Last entry that was cut off the log, since a snapshot has it.
    pub purged: Option<LogPosition>,
    /// Members by the last membership entry here.
    pub members: Option<MembershipView>,
    /// Why raft has stopped, if it has. Only a restart helps.
    pub failed: Option<String>,
    /// Whether the log store takes writes.
    pub store: StoreHealth,
}

impl RaftStatus {
    /// Why nothing can be ordered, if nobody leads.
    #[must_use]
    pub const fn leaderless(&self) -> Option<&'static str> {
        match (self.leader, self.has_lost_majority) {
            (Some(_), _) => None,
            (None, _) if matches!(self.store, StoreHealth::Failed { .. }) => {
                Some("this node follows no leader, because it cannot write its Raft log")
            }
            (None, false) => {
                Some("no leader is known: this node can write nothing to the log; signing is not affected")
            }
            (None, true) => Some(
                "no leader is known, because this node is the leader and no majority responds to it: it can write nothing to the log; signing is not affected",
            ),
        }
    }
}

impl<S: ReplicatedState, I: InspectEntries> RaftHandle<S, I> {
    /// Opens the log and runs raft over `state`. If the log is new and first members are configured, makes them
    /// members.
    ///
    /// # Errors
    /// [`RaftStartError`].
    pub async fn start(
        config: RaftConfig,
        client: PeerClient,
        state: Arc<S>,
        inspector: Arc<I>,
    ) -> Result<Self, RaftStartError> {
        let settings = config.openraft().map_err(|error| RaftStartError::Config { detail: error.to_string() })?;
        let (directory, cache_bytes) = (config.directory.clone(), config.cache_bytes);
        let open = move || {
            std::fs::create_dir_all(&directory).map_err(|source| RaftStartError::Directory { source })?;
            let snapshots = SnapshotDirectory::open(directory.join("snapshots"))
                .map_err(|source| RaftStartError::Directory { source })?;
            Ok::<_, RaftStartError>((RaftLog::open(&directory.join("raft.redb"), cache_bytes)?, Arc::new(snapshots)))
        };
        let (log, snapshots) = blocking::run(open).await.map_err(|error| raft_error(&error))??;
        let log = log.counted_in(config.writes.clone());
        let machine = StateMachine { state: Arc::clone(&state), snapshots: Arc::clone(&snapshots) };
        let slow_appends = Arc::new(SlowAppends::default());
        let renewal = Arc::new(Renewal::default());
        let network = Network {
            me: config.node,
            client: client.clone(),
            slow_appends: Arc::clone(&slow_appends),
            renewal: Arc::clone(&renewal),
        };
        let me = u64::from(config.node.get());
        let (silence_max, liveness) =
            (config.silence_max(), Arc::new(LeaderLiveness::new(config.silence_max(), config.probe())));
        let raft = Raft::new(me, Arc::new(settings), network, log.clone(), machine)
            .await
            .map_err(|error| raft_error(&error))?;
        let abstention = Abstention::new(config.probe());
        let mut background = JoinSet::new();
        background.spawn(slow_leader::hand_over_when_slow(raft.clone(), slow_appends, abstention.clone()));
        background.spawn(abstention::abstain_when_replaced(raft.clone(), abstention.clone()));
        let compaction = Compaction { snapshot_every: config.snapshot_every, entries_kept: config.entries_kept };
        background.spawn(compaction.run(raft.clone(), log.clone(), Arc::clone(&snapshots)));
        background.spawn(renewal::renew_when_refused(raft.clone(), renewal));
        let handle = Self {
            inner: Arc::new(Inner {
                me: config.node,
                raft,
                log,
                proposals: Arc::new(propose::Proposals::new()),
                inspector,
                client,
                snapshots,
                snapshot_bytes_max: config.snapshot_bytes_max,
                state,
                liveness,
                silence_max,
                abstention,
                _background: background,
            }),
        };
        if let Some(members) = config.bootstrap {
            handle.initialize(members).await?;
        }
        Ok(handle)
    }

    async fn initialize(&self, members: BTreeMap<NodeId, RosterNode>) -> Result<(), RaftStartError> {
        let members: BTreeMap<u64, RosterNode> =
            members.into_iter().map(|(id, node)| (u64::from(id.get()), node)).collect();
        match self.inner.raft.initialize(members).await {
            // The log has entries already: this is not the first start, or another node was quicker.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(raft_error(&error)),
        }
    }

    /// Returns the service that responds to the other nodes.
    #[must_use]
    pub fn service(&self) -> RaftService<S, I> {
        RaftService {
            me: self.inner.me,
            raft: self.inner.raft.clone(),
            proposals: Arc::clone(&self.inner.proposals),
            inspector: Arc::clone(&self.inner.inspector),
            snapshots: Arc::clone(&self.inner.snapshots),
            snapshot_bytes_max: self.inner.snapshot_bytes_max,
            state: Arc::clone(&self.inner.state),
            liveness: Arc::clone(&self.inner.liveness),
        }
    }

    /// Has a command logged, committed and applied, by whichever node leads. Tries again through elections, so a
    /// command may come into the log more than once: applying it a second time must change nothing. No attempt begins
    /// after `deadline`; one for a large command may last longer by its transfer time.
    ///
    /// # Errors
    /// [`ProposeError`].
    pub async fn propose(&self, command: Vec<u8>, deadline: Duration) -> Result<Proposed, ProposeError> {
        let Inner { raft, proposals, inspector, client, me, .. } = &*self.inner;
        propose::anywhere(raft, proposals, inspector.as_ref(), client, *me, command, deadline).await
    }

    /// Waits until this node has applied the entry with this index. False if it has not by the deadline.
    pub async fn wait_applied(&self, index: u64, deadline: Duration) -> bool {
        self.inner.raft.wait(Some(deadline)).applied_index_at_least(Some(index), "applied").await.is_ok()
    }

    /// Moves the members towards these, at the leader: voters first, then members, one committed entry after the other.
    /// A node that is given other data than before must not be a voter meanwhile. Call it until they are reached:
    /// it goes on from wherever the members are.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] with raft's reason, also if this node does not lead; [`ProposeError::Deadline`].
    pub async fn approach(
        &self,
        voters: &BTreeSet<NodeId>,
        nodes: &BTreeMap<NodeId, RosterNode>,
        deadline: Duration,
    ) -> Result<(), ProposeError> {
        let raft = &self.inner.raft;
        let refused = |error: &dyn std::fmt::Display| ProposeError::Refused { reason: error.to_string() };
        let number = |id: &NodeId| u64::from(id.get());
        let change = async {
            let found = self.status().members.ok_or_else(|| refused(&"the membership is invalid"))?;
            if found.voters.as_slice() != std::slice::from_ref(voters) {
                let ids: BTreeSet<u64> = voters.iter().map(number).collect();
                // This may remove the leader itself, so the caller decides anew whether to go on.
                return raft.change_membership(ids, false).await.map(drop).map_err(|error| refused(&error));
            }
            // A learner with a new key leaves first, because raft keeps the connection and the progress of a member.
            let is_gone = |id: &&NodeId| nodes.get(id).is_none_or(|new| new.spki != found.nodes[id].spki);
            let extra: BTreeSet<u64> = found.nodes.keys().filter(is_gone).map(number).collect();
            if !extra.is_empty() {
                raft.change_membership(ChangeMembers::RemoveNodes(extra), true)
                    .await
                    .map_err(|error| refused(&error))?;
            }
            let differing = |(id, node): &(&NodeId, &RosterNode)| found.nodes.get(id) != Some(node);
            let set: BTreeMap<u64, RosterNode> =
                nodes.iter().filter(differing).map(|(id, node)| (number(id), node.clone())).collect();
            if !set.is_empty() {
                raft.change_membership(ChangeMembers::SetNodes(set), true).await.map_err(|error| refused(&error))?;
            }
            Ok(())
        };
        let late = || ProposeError::Deadline { deadline, last: "the membership is still changing".to_owned() };
        tokio::time::timeout(deadline, change).await.unwrap_or_else(|_| Err(late()))
    }

    /// Hands leadership to another node, in the background.
    pub fn transfer_leadership(&self, to: NodeId) {
        tokio::spawn(abstention::hand_over(self.inner.raft.clone(), to.get().into(), self.inner.abstention.clone()));
    }

    /// Returns that one of these voters which has most of this leader's log.
    pub(crate) fn best_successor(&self, candidates: &[NodeId]) -> Option<NodeId> {
        let watched = self.inner.raft.metrics();
        let metrics = watched.borrow_watched();
        let matched = |node: &NodeId| {
            let id = u64::from(node.get());
            let index = metrics.replication.as_ref()?.get(&id)?.as_ref()?.index;
            metrics.membership_config.voter_ids().any(|voter| voter == id).then_some((index, *node))
        };
        candidates.iter().filter_map(matched).max().map(|(_, node)| node)
    }

    /// Waits until this node knows of another leader. Returns false if it does not by the deadline.
    pub(crate) async fn wait_for_other_leader(&self, deadline: Duration) -> bool {
        let raft = &self.inner.raft;
        tokio::time::timeout(deadline, propose::led_by_another_than(raft, *raft.node_id())).await.is_ok()
    }

    pub(crate) fn write_wait(&self) -> Duration {
        self.inner.log.database().write_wait()
    }

    /// Has the cluster elect another leader, whether or not the present one agrees: this node begins a new term, in
    /// which it does not follow it any more. Returns when begun, not when done.
    pub async fn replace_leader(&self) {
        // If raft has stopped there is nobody to replace.
        let _ = self.inner.raft.trigger().elect(false).await;
    }

    /// Makes a snapshot in the background now.
    pub async fn snapshot_now(&self) {
        // If raft has stopped there is nothing to make one of.
        let _ = self.inner.raft.trigger().snapshot().await;
    }

    /// Returns the size of the kept snapshot, in percent of what this node would accept.
    #[must_use]
    pub fn snapshot_used_percent(&self) -> u64 {
        100 * self.inner.snapshots.current_bytes() / self.inner.snapshot_bytes_max
    }

    /// Purges the log up to this index, as far as a snapshot has it.
    pub async fn purge_to(&self, index: u64) {
        // If raft has stopped there is nothing to purge.
        let _ = self.inner.raft.trigger().purge_log(index).await;
    }

    /// Returns the current state of Raft.
    #[must_use]
    pub fn status(&self) -> RaftStatus {
        let watched = self.inner.raft.metrics();
        let metrics = watched.borrow_watched();
        let elected = metrics.current_leader.map(|node_id| LeaderId { term: metrics.current_term, node_id });
        let is_elected = metrics.current_leader == Some(metrics.id);
        let has_majority = if is_elected {
            metrics.last_quorum_acked.is_some_and(|acked| acked.elapsed() <= self.inner.silence_max)
        } else {
            elected.is_some_and(|leader| self.inner.liveness.is_led_by(leader, Instant::now()))
        };
        RaftStatus {
            leader: metrics.current_leader.filter(|_| has_majority).and_then(node_id),
            is_leader: is_elected && has_majority,
            has_lost_majority: is_elected && !has_majority,
            term: metrics.current_term,
            last_log_index: metrics.last_log_index,
            committed: metrics.local_committed.as_ref().map(LogPosition::of),
            is_behind: metrics.cluster_committed.map(|id| id.index) > metrics.last_log_index,
            applied: metrics.last_applied.as_ref().map(LogPosition::of),
            snapshot: metrics.snapshot.as_ref().map(LogPosition::of),
            purged: metrics.purged.as_ref().map(LogPosition::of),
            members: MembershipView::of(metrics.membership_config.membership()),
            failed: metrics.running_state.as_ref().err().map(ToString::to_string),
            store: self.inner.log.database().health(),
        }
    }

    /// Stops raft. What was acknowledged is on disk.
    pub async fn shutdown(&self) {
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::error!(%error, "Raft did not shut down cleanly");
        }
    }
}

impl<S: ReplicatedState, I> Clone for RaftHandle<S, I> {
    fn clone(&self) -> Self {
        Self { inner: Arc::clone(&self.inner) }
    }
}

impl<S: ReplicatedState, I> std::fmt::Debug for RaftHandle<S, I> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftHandle").field("me", &self.inner.me).finish_non_exhaustive()
    }
}

fn raft_error(error: &dyn std::fmt::Display) -> RaftStartError {
    RaftStartError::Raft { detail: error.to_string() }
}
