//! The adapter between Raft and the registry: it applies entries, records them, and checks a leader's entries before
//! they are appended.
//!
//! # The order of writes
//!
//! A vote or log entry is on disk before it is answered for. A leader sends entries while it writes them itself, so
//! a power cut may take from it what it had sent; after a restart it therefore leads again only by an election, in
//! a new term.
//!
//! Committed entries go into `state.redb` with their position and outcomes in one transaction, then their audit
//! entries and kept records into `local.redb`, then the proposer hears and Raft may purge them. What a crash between
//! the two left out of the audit log is recorded at the next start. Entries that a majority has on disk are applied
//! also where this node's own log is still being written: if its disk then fails, it restarts with more state than log,
//! makes a snapshot and begins its log after it.
//!
//! If any commit fails, the store takes no more writes until a restart, because nobody knows what the disk kept.

use std::io::{Read, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use warifu_core::registry::EntryOutcome;
use warifu_core::site::gate::Gate;
use warifu_core::site::holds::Holds;
use warifu_core::site::{OwnStart, Watcher};
use warifu_metrics::whole;
use warifu_protocol::limits::ENTRY_LAG_MILLIS;
use warifu_protocol::printable::error_chain;
use warifu_protocol::wire::EntryVerdict;
use warifu_protocol::{Command, Genesis, LogEntry, LogEntryError, NodeId, Refusal, Sha256};

use super::budget::Budgets;
use super::clock_doubt;
use super::context::NodeContext;
use super::current::CurrentCluster;
use super::departure::Departure;
use super::members::plan_members;
use super::point_slot::PointSlot;
use super::raft::{
    AppliedEntry, AppliedPayload, AppliedState, InspectEntries, InspectRefusal, InspectedEntry, InspectedPayload,
    LogPosition, MembershipView, ReplicatedState, RosterNode, StateError, StateSnapshot,
};
use super::snapshot_verifier::{Announced, SnapshotVerifier};
use super::stale_entries::StaleEntries;
use super::state::{AppliedBatch, EntryBytes, FrozenState, StateDatabase};
use crate::base::blocking;
use crate::base::clock;
use crate::base::metrics::NodeMetrics;
use crate::disk::local::{LocalStore, Mark, StartRecord, draw_boot};
use crate::replicated::intake;
use crate::replicated::raft;

/// The kind of a node's start.
const NODE_STARTED: &str = "node-started";
/// Kinds of commands that may change the cluster record, the voters or the log's version.
const CHANGES_CLUSTER: [&str; 10] = [
    "policy-updated",
    "anchors-updated",
    "roster-updated",
    "store-replaced",
    "minority-threshold-set",
    "made-strict",
    "key-rules-set",
    "status-sources-set",
    "roster-names-set",
    NODE_STARTED,
];

/// The progress of applying, for other parts of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Progress {
    /// Last applied index.
    pub applied: u64,
    /// Snapshots installed since the start: each needs a new confirmation.
    pub snapshots: u64,
}

/// The registry as consensus drives it.
pub struct NodeState {
    node: NodeId,
    database: StateDatabase,
    local: Arc<LocalStore>,
    gate: Arc<Gate>,
    holds: Arc<Holds>,
    metrics: NodeMetrics,
    progress: watch::Sender<Progress>,
    own_start: Mutex<Option<OwnStart>>,
    /// Where consensus stands in the store, once that is known: only applying and installing change it.
    position: Mutex<Option<AppliedState>>,
    current: Arc<CurrentCluster>,
    spool: PathBuf,
    judge: Option<SnapshotVerifier>,
    points: Option<Arc<PointSlot>>,
}

impl NodeState {
    /// Puts the parts together. `spool` is a directory for snapshots that are being installed.
    #[must_use]
    pub fn new(
        node: NodeId,
        database: StateDatabase,
        local: Arc<LocalStore>,
        gate: Arc<Gate>,
        holds: Arc<Holds>,
        metrics: NodeMetrics,
        current: Arc<CurrentCluster>,
        spool: PathBuf,
    ) -> Self {
        let (progress, own_start) = (watch::Sender::new(Progress::default()), Mutex::new(None));
        let position = Mutex::new(None);
        Self {
            node,
            database,
            local,
            gate,
            holds,
            metrics,
            progress,
            own_start,
            position,
            current,
            spool,
            judge: None,
            points: None,
        }
    }

    /// Lets the whole process see who belongs to the cluster now.
    async fn refresh_cluster(&self) -> Result<(), StateError> {
        let failed = |error: &dyn std::fmt::Display| StateError::new("reading the roster", error.to_string());
        let (database, current) = (self.database.clone(), Arc::clone(&self.current));
        let refresh = move || {
            let view = database.view().map_err(|error| failed(&error))?;
            current.refresh(&view).map_err(|error| failed(&error))
        };
        blocking::run(refresh).await.map_err(|error| failed(&error))?
    }

    /// With what snapshots are judged by; without it none is taken.
    #[must_use]
    pub fn judged_by(self, judge: SnapshotVerifier) -> Self {
        Self { judge: Some(judge), ..self }
    }

    /// Has the stores frozen at each backup point.
    pub(crate) fn freezing_into(self, points: Option<Arc<PointSlot>>) -> Self {
        Self { points, ..self }
    }

    /// Hears of applied entries and installed snapshots. Logins and logouts wake nobody: no background work follows them.
    #[must_use]
    pub fn progress(&self) -> watch::Receiver<Progress> {
        self.progress.subscribe()
    }

    /// Returns the log's verdict on this node's latest start, once that is applied here.
    #[must_use]
    pub fn own_start(&self) -> Option<OwnStart> {
        self.own_start.lock().clone()
    }

    /// Records what the entries that were applied last came to, if the process ended before it was recorded; says how
    /// many it was. To be called before more is applied.
    ///
    /// # Errors
    /// When a store fails.
    pub async fn record_missing(&self) -> Result<usize, StateError> {
        let reading = |error: &dyn std::fmt::Display| {
            StateError::new("reading what was applied and not recorded", error.to_string())
        };
        let (database, local) = (self.database.clone(), Arc::clone(&self.local));
        let look = move || -> Result<_, StateError> {
            let recorded = local.recorded_through().map_err(|error| reading(&error))?;
            let mut outcomes = database.last_outcomes().map_err(|error| reading(&error))?;
            outcomes.retain(|(index, _)| *index > recorded);
            Ok((outcomes, database.last_evidence().map_err(|error| reading(&error))?))
        };
        let (missing, mut evidence) = blocking::run(look).await.map_err(|error| reading(&error))??;
        let Some((through, _)) = missing.last() else { return Ok(0) };
        let (through, count, now) = (*through, missing.len(), clock::now());
        let writes = missing
            .into_iter()
            .flat_map(|(index, event)| evidence.remove(&index).unwrap_or_default().into_writes(None, now, event))
            .collect();
        self.local
            .record_applied(writes, through)
            .await
            .map_err(|error| StateError::new("recording what was applied", error))?;
        tracing::warn!(
            count,
            through,
            "recorded entries that were applied before this start but were missing from the audit log"
        );
        Ok(count)
    }

    async fn apply_together(&self, entries: Vec<AppliedEntry>) -> Result<Vec<Vec<u8>>, StateError> {
        let known = self.position.lock().take();
        let mut position = match known {
            Some(known) => known,
            None => {
                let database = self.database.clone();
                let read = blocking::run(move || read_position(&database)).await;
                read.map_err(|error| StateError::new("reading its position", error))??
            }
        };
        let mut batch = Vec::with_capacity(entries.len());
        let mut cluster_changes = false;
        for entry in entries {
            position.position = Some(entry.position);
            let (mut payload, mut members) = (None, None);
            match entry.payload {
                AppliedPayload::Blank => {}
                AppliedPayload::Membership(membership) => {
                    let view = MembershipView::decode(&membership)?;
                    members = Some((view.voters, plan_members(&view.nodes)));
                    position.membership = membership;
                    cluster_changes = true;
                }
                AppliedPayload::Command(bytes) => payload = Some(Arc::from(bytes)),
            }
            let position =
                postcard::to_vec(&position).map_err(|error| StateError::new("writing its position", error))?;
            batch.push(EntryBytes { index: entry.position.index, payload, members, position });
        }
        let AppliedBatch { outcomes, events, mut evidence, is_only_sessions } =
            self.database.apply(batch.clone()).await.map_err(|error| StateError::new("applying", error))?;
        let starts = self.starts_if_needed(&outcomes).await?;
        let watcher = Watcher {
            node: self.node,
            store: self.local.meta().store,
            boots: starts.as_ref().map(|starts| starts.boots.as_slice()),
            gate: &self.gate,
            holds: &self.holds,
        };
        let now = clock::now();
        let mut responses = Vec::with_capacity(outcomes.len());
        let (mut writes, mut ended) = (Vec::new(), Vec::new());
        let mut events = events.into_iter();
        for (entry, outcome) in batch.iter().zip(outcomes) {
            let (Some(payload), Some(outcome)) = (&entry.payload, outcome) else {
                responses.push(Vec::new());
                continue;
            };
            self.local.note_log_time(outcome.at);
            let refusal = outcome.verdict.outcome.as_ref().err().cloned();
            ended.extend(watcher.notice(&mut self.own_start.lock(), payload, &outcome, clock::boot_millis()));
            cluster_changes |= refusal.is_none() && CHANGES_CLUSTER.contains(&outcome.kind);
            let label = if refusal.is_some() { "refused" } else { "applied" };
            self.metrics.entries_applied.with_label_values(&[outcome.kind, label]).inc();
            if outcome.kind == NODE_STARTED && refusal == Some(Refusal::OrderReplayed) {
                tracing::info!(index = entry.index, "a node's start was logged twice; the repeat changes nothing");
            } else if let Some(refusal) = &refusal {
                tracing::info!(index = entry.index, kind = outcome.kind, code = refusal.code(), %refusal, "entry refused");
            } else {
                tracing::debug!(index = entry.index, kind = outcome.kind, "entry applied");
            }
            let event = events.next().expect("each outcome has its event");
            writes.extend(evidence.remove(&entry.index).unwrap_or_default().into_writes(Some(outcome.at), now, event));
            responses.push(
                postcard::to_vec(&outcome.verdict).map_err(|error| StateError::new("encoding a verdict", error))?,
            );
        }
        if cluster_changes {
            self.refresh_cluster().await?;
        }
        if !writes.is_empty() {
            let through = batch.last().map_or(0, |entry| entry.index);
            self.local
                .record_applied(writes, through)
                .await
                .map_err(|error| StateError::new("recording what was applied", error))?;
        }
        if !ended.is_empty() {
            self.holds.end(ended.iter().map(|(stop, _)| *stop), clock::boot_millis());
            self.local
                .end_holds(ended, now)
                .await
                .map_err(|error| StateError::new("recording the end of holds", error))?;
        }
        let applied = position.position.map_or(0, |position| position.index);
        *self.position.lock() = Some(position);
        self.metrics.raft_applied.set(whole(applied));
        self.progress.send_if_modified(|progress| {
            progress.applied = applied;
            !is_only_sessions
        });
        Ok(responses)
    }

    /// The starts of this store, if one of these entries was a start.
    async fn starts_if_needed(&self, outcomes: &[Option<EntryOutcome>]) -> Result<Option<StartRecord>, StateError> {
        if !outcomes.iter().flatten().any(|outcome| outcome.kind == NODE_STARTED) {
            return Ok(None);
        }
        Ok(self
            .local
            .run_blocking(LocalStore::starts)
            .await
            .map_err(|error| StateError::new("reading its starts", error))?
            .ok())
    }
}

fn read_position(database: &StateDatabase) -> Result<AppliedState, StateError> {
    decode_position(&database.position().map_err(|error| StateError::new("reading its position", error))?)
}

fn decode_position(bytes: &[u8]) -> Result<AppliedState, StateError> {
    if bytes.is_empty() {
        return Ok(AppliedState::default());
    }
    postcard::from_bytes(bytes).map_err(|error| StateError::new("reading its position", error))
}

/// A view for a snapshot.
pub struct StateFile {
    frozen: FrozenState,
    applied: AppliedState,
}

impl StateSnapshot for StateFile {
    fn applied(&self) -> AppliedState {
        self.applied.clone()
    }

    fn write_to(&self, out: &mut dyn Write) -> Result<(), StateError> {
        self.frozen.write_to(out).map_err(|error| StateError::new("writing a snapshot", error))
    }
}

impl ReplicatedState for NodeState {
    type Snapshot = StateFile;

    fn applied(&self) -> Result<AppliedState, StateError> {
        read_position(&self.database)
    }

    async fn apply(&self, mut entries: Vec<AppliedEntry>) -> Result<Vec<Vec<u8>>, StateError> {
        let mut responses = Vec::new();
        // A backup needs the state right after its point, so a transaction ends there.
        while let Some(slot) = &self.points
            && let Some(place) = entries.iter().position(PointSlot::is_opened_by)
        {
            let index = entries[place].position.index;
            responses.append(&mut self.apply_together(entries.drain(..=place).collect()).await?);
            let (slot, state, local) = (Arc::clone(slot), self.database.clone(), Arc::clone(&self.local));
            let frozen = blocking::run(move || slot.freeze(index, &state, &local)).await;
            frozen
                .map_err(anyhow::Error::from)
                .flatten()
                .map_err(|error| StateError::new("freezing a backup point", error))?;
        }
        if !entries.is_empty() {
            responses.append(&mut self.apply_together(entries).await?);
        }
        Ok(responses)
    }

    fn snapshot(&self) -> Result<Self::Snapshot, StateError> {
        let frozen = self.database.freeze().map_err(|error| StateError::new("freezing a view", error))?;
        let applied = decode_position(frozen.position())?;
        Ok(StateFile { frozen, applied })
    }

    async fn judge(
        &self,
        from: NodeId,
        applied: AppliedState,
        content: Box<dyn Read + Send>,
    ) -> Result<(), InspectRefusal> {
        let Some(judge) = &self.judge else { return Err(InspectRefusal::new("this node does not accept snapshots")) };
        let index = applied.position.map_or(0, |position| position.index);
        let position = postcard::to_vec(&applied).map_err(|error| InspectRefusal::new(error.to_string()))?;
        let members =
            MembershipView::decode(&applied.membership).map_err(|error| InspectRefusal::new(error.to_string()))?;
        judge
            .judge(from, Announced { index, position, members }, content)
            .await
            .map_err(|error| InspectRefusal::new(error_chain(&error)))
    }

    async fn install(&self, applied: AppliedState, content: Box<dyn Read + Send>) -> Result<(), StateError> {
        let installing = |error: &dyn std::fmt::Display| StateError::new("installing a snapshot", error.to_string());
        let (database, local, spool) = (self.database.clone(), Arc::clone(&self.local), self.spool.clone());
        let index = applied.position.map_or(0, |position| position.index);
        // The gate closes before the snapshot becomes visible, because the new state has yet to be confirmed.
        self.gate.unconfirm(draw_boot());
        blocking::run(move || {
            let position = postcard::to_vec(&applied).map_err(|error| installing(&error))?;
            let mut content = content;
            let mut file = tempfile::NamedTempFile::new_in(&spool).map_err(|error| installing(&error))?;
            std::io::copy(&mut content, &mut file).map_err(|error| installing(&error))?;
            let path = file.into_temp_path();
            let source = path.to_path_buf();
            let next = read_position(&database)?.position.map_or(0, |position| position.index) + 1;
            local.note_skipped(next..=index).map_err(|error| installing(&error))?;
            if local.mark(Mark::JournalLines).map_err(|error| installing(&error))? > 0 {
                local.begin_journal(index).map_err(|error| installing(&error))?;
            }
            database
                .install_snapshot(move || std::fs::File::open(&source), index, position)
                .map_err(|error| installing(&error))
        })
        .await
        .map_err(|error| installing(&error))??;
        self.refresh_cluster().await?;
        *self.position.lock() = None;
        tracing::warn!(index, "a snapshot was installed; the node must be confirmed again before it signs");
        self.progress.send_modify(|progress| {
            progress.applied = index;
            progress.snapshots += 1;
        });
        Ok(())
    }
}

/// Consensus over this registry.
pub type NodeRaft = raft::RaftHandle<NodeState, Inspector>;

/// Judges a leader's entries and gives proposals their time.
pub struct Inspector {
    current: Arc<CurrentCluster>,
    stale: Arc<StaleEntries>,
    /// Commands of nodes that have spent their budget are tried on it; without it they wait.
    state: Option<StateDatabase>,
    budgets: Budgets<NodeId>,
    /// The way to find out which nodes run; without it no order is vetoed.
    context: Option<NodeContext>,
}

impl Inspector {
    /// For the roster, policy and membership plan that stand in applied state.
    #[must_use]
    pub fn new(current: Arc<CurrentCluster>) -> Self {
        Self { current, stale: Arc::default(), state: None, budgets: Budgets::default(), context: None }
    }

    /// With applied state, on which commands can be tried before they are logged.
    #[must_use]
    pub fn trying_on(self, state: StateDatabase) -> Self {
        Self { state: Some(state), ..self }
    }

    /// Has the leader refuse orders that would leave too few nodes that answer, and what no node logs.
    pub(crate) fn asking_peers(self, context: NodeContext) -> Self {
        Self { context: Some(context), ..self }
    }

    /// Returns the tracker of entries that it refuses as too old.
    #[must_use]
    pub fn stale(&self) -> Arc<StaleEntries> {
        Arc::clone(&self.stale)
    }

    fn check_membership(&self, view: &MembershipView) -> Result<(), InspectRefusal> {
        if self.current.plans().allow(&view.voters, &plan_members(&view.nodes)) {
            Ok(())
        } else {
            Err(InspectRefusal::new("the membership does not follow from any order that this node has applied"))
        }
    }
}

/// The members that a genesis names, as membership entries must name them.
#[must_use]
pub fn members(genesis: &Genesis) -> std::collections::BTreeMap<NodeId, RosterNode> {
    let roster = Sha256::new(*genesis.cluster().as_bytes());
    genesis
        .body()
        .nodes
        .iter()
        .map(|node| (node.id, RosterNode { address: node.address.clone(), spki: node.tls_spki, roster }))
        .collect()
}

impl InspectEntries for Inspector {
    fn inspect(&self, from: NodeId, entries: &[InspectedEntry<'_>]) -> Result<(), InspectRefusal> {
        let Some(last) = entries.last().map(|entry| entry.position.index) else { return Ok(()) };
        let now = clock::now();
        let skew_millis = self.current.cluster().policy.clock_skew_millis_max;
        for entry in entries {
            let index = entry.position.index;
            match &entry.payload {
                InspectedPayload::Blank => {}
                InspectedPayload::Membership(view) => self.check_membership(view)?,
                InspectedPayload::Command(bytes) => {
                    let at = LogEntry::decode(bytes).map_err(|error| unread(index, &error))?.at;
                    // Entries fetched while catching up may be old, which confirmation covers; none can be of the
                    // future. What an earlier term left uncommitted must be logged before anything new is, or the
                    // cluster would never go on.
                    let too_old = !entry.claimed_committed && !entry.inherited && at.plus(skew_millis) < now;
                    // This node signs nothing until its clock has come there. What others have committed says that it
                    // is its own clock that is slow.
                    let too_early = !entry.claimed_committed && at > now;
                    if too_early {
                        self.stale.ahead(from, Instant::now());
                    }
                    if too_old || too_early {
                        self.stale.refused(from, index, last, Instant::now());
                    }
                    if too_old || too_early || at > now.plus(skew_millis) {
                        let refusal = InspectRefusal::new(format!(
                            "entry time {at} of leader {from} is too far from this node's clock"
                        ));
                        return Err(refusal.at(index));
                    }
                }
            }
        }
        self.stale.followed(from, last);
        Ok(())
    }

    fn receive(&self, _from: NodeId, _position: LogPosition, _members: MembershipView) -> Result<(), InspectRefusal> {
        // A node that was away does not know the plan that explains them; the snapshot has it, with the orders that led
        // to it.
        Ok(())
    }

    fn may_vote(&self, candidate: NodeId) -> Result<(), InspectRefusal> {
        if !self.current.may_vote() {
            return Err(InspectRefusal::new(
                "this node has a new store and does not vote until the log makes it a voter",
            ));
        }
        if self.stale.is_ahead(candidate, Instant::now()) {
            return Err(InspectRefusal::new("the candidate's entries were recently ahead of this node's clock"));
        }
        Ok(())
    }

    async fn weigh(&self, from: NodeId, command: &[u8]) -> Result<(), Duration> {
        self.budgets.weigh(&from, self.state.as_ref(), command).await
    }

    fn weighed(&self, from: NodeId, response: &[u8]) {
        if postcard::from_bytes::<EntryVerdict>(response).is_ok_and(|verdict| verdict.outcome.is_err()) {
            self.budgets.refused(Instant::now(), &from);
        }
    }

    async fn veto(&self, command: &[u8]) -> Option<Vec<u8>> {
        let context = self.context.as_ref()?;
        let command = postcard::from_bytes(command).ok()?;
        let refusal = match (intake::refusal(context, &command), &command) {
            (Some(refusal), _) => refusal,
            (None, Command::Order(order)) => Departure::of(context, order)?.check(context).await.err()?,
            (None, _) => return None,
        };
        Some(warifu_core::registry::encode(&EntryVerdict { index: 0, outcome: Err(refusal) }))
    }

    fn admit(&self, _from: NodeId, command: Vec<u8>) -> Result<Vec<u8>, InspectRefusal> {
        let Ok(command) = postcard::from_bytes_exact::<Command>(&command) else {
            return Err(InspectRefusal::new("the command cannot be decoded"));
        };
        if let Some(reason) = self.current.waiting().filter(|_| !matches!(command, Command::NodeStarted(_))) {
            return Err(InspectRefusal::new(reason));
        }
        if let Some(doubt) = clock::doubt() {
            return Err(InspectRefusal::new(clock_doubt::describe(doubt)));
        }
        // The entries before it in this leader's log say that everybody reads this version.
        let entry = LogEntry::for_log(clock::now().minus(ENTRY_LAG_MILLIS), command, self.current.log_version());
        entry.encode().map_err(|error| InspectRefusal::new(error.to_string()))
    }
}

/// A version that is unknown here is in use if the entries before it say so; a number alone tells this node nothing.
fn unread(index: u64, error: &LogEntryError) -> InspectRefusal {
    let refusal = InspectRefusal::new(error.to_string());
    if matches!(error, LogEntryError::UnknownVersion { .. }) { refusal.at(index) } else { refusal }
}
