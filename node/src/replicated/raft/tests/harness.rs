//! A cluster in one process: real QUIC on loopback, real stores in temporary directories, and a state that keeps every
//! command.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use redb::{ReadTransaction, ReadableTable, TableDefinition};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use warifu_daemon::ports::free_address;
use warifu_protocol::transport::{
    BindError, BodyStream, PeerClient, PeerEntry, PeerId, PeerRoster, Role, RpcHandler, RpcRefusal, Server, TlsIdentity,
};
use warifu_protocol::{ClusterId, NodeId, Sha256};
pub(super) use warifu_testkit::node;

use crate::base::blocking;
use crate::disk::store::{Database, DatabaseOptions, StoreError, StoreLock};
use crate::replicated::raft::{
    AppliedEntry, AppliedPayload, AppliedState, InspectEntries, InspectRefusal, InspectedEntry, InspectedPayload,
    Proposed, RaftConfig, RaftHandle, RaftService, RaftStatus, ReplicatedState, RosterNode, StateError, StateSnapshot,
};

/// Generous, because test machines are busy.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

const COMMANDS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("commands");
const APPLIED: TableDefinition<'_, (), &[u8]> = TableDefinition::new("applied");

/// Keeps every command under its index; the response is the command backwards.
/// The mutex counts transactions; whoever holds it stalls them.
pub(super) struct Ledger(Database, pub(super) tokio::sync::Mutex<usize>);

pub(super) struct LedgerView(Rows, AppliedState);

/// Commands with their indexes.
type Rows = Vec<(u64, Vec<u8>)>;

impl Ledger {
    pub(super) fn open(path: &std::path::Path) -> Self {
        let database = Database::open(path, DatabaseOptions { cache_bytes: 1024 * 1024 }).unwrap();
        database
            .write_blocking(|tx| {
                tx.open_table(COMMANDS)?;
                tx.open_table(APPLIED)?;
                Ok(())
            })
            .unwrap();
        Self(database, 0.into())
    }

    pub(super) fn commands(&self) -> Vec<Vec<u8>> {
        self.0.read(read_rows).unwrap().into_iter().map(|(_, command)| command).collect()
    }

    fn set_applied(tx: &redb::WriteTransaction, applied: &AppliedState) -> Result<(), StoreError> {
        tx.open_table(APPLIED)?.insert((), postcard::to_vec(applied).unwrap().as_slice())?;
        Ok(())
    }
}

fn read_rows(tx: &ReadTransaction) -> Result<Rows, StoreError> {
    let table = tx.open_table(COMMANDS)?;
    Ok(table.iter()?.map(Result::unwrap).map(|(index, command)| (index.value(), command.value().to_vec())).collect())
}

fn read_applied(tx: &ReadTransaction) -> Result<AppliedState, StoreError> {
    Ok(tx.open_table(APPLIED)?.get(())?.map(|bytes| postcard::from_bytes(bytes.value()).unwrap()).unwrap_or_default())
}

fn failed(error: StoreError) -> StateError {
    StateError::new("using the ledger", error)
}

impl StateSnapshot for LedgerView {
    fn applied(&self) -> AppliedState {
        self.1.clone()
    }

    fn write_to(&self, out: &mut dyn Write) -> Result<(), StateError> {
        out.write_all(&postcard::to_vec(&self.0).unwrap()).unwrap();
        Ok(())
    }
}

impl ReplicatedState for Ledger {
    type Snapshot = LedgerView;

    fn applied(&self) -> Result<AppliedState, StateError> {
        self.0.read(read_applied).map_err(failed)
    }

    async fn apply(&self, entries: Vec<AppliedEntry>) -> Result<Vec<Vec<u8>>, StateError> {
        *self.1.lock().await += 1;
        let mut applied = self.applied()?;
        let mut responses = Vec::new();
        for entry in &entries {
            applied.position = Some(entry.position);
            responses.push(match &entry.payload {
                AppliedPayload::Command(command) => command.iter().rev().copied().collect(),
                AppliedPayload::Blank => Vec::new(),
                AppliedPayload::Membership(members) => {
                    applied.membership.clone_from(members);
                    Vec::new()
                }
            });
        }
        self.0
            .write(move |tx| {
                let mut table = tx.open_table(COMMANDS)?;
                for entry in &entries {
                    if let AppliedPayload::Command(command) = &entry.payload {
                        table.insert(entry.position.index, command.as_slice())?;
                    }
                }
                Self::set_applied(tx, &applied)
            })
            .await
            .map_err(failed)?;
        Ok(responses)
    }

    fn snapshot(&self) -> Result<LedgerView, StateError> {
        self.0.read(|tx| Ok(LedgerView(read_rows(tx)?, read_applied(tx)?))).map_err(failed)
    }

    async fn judge(&self, _: NodeId, _: AppliedState, _: Box<dyn Read + Send>) -> Result<(), InspectRefusal> {
        Ok(())
    }

    async fn install(&self, applied: AppliedState, mut content: Box<dyn Read + Send>) -> Result<(), StateError> {
        let mut bytes = Vec::new();
        content.read_to_end(&mut bytes).unwrap();
        let rows: Rows = postcard::from_bytes(&bytes).map_err(|error| StateError::new("reading a snapshot", error))?;
        self.0
            .write(move |tx| {
                let mut table = tx.open_table(COMMANDS)?;
                table.retain(|_, _| false)?;
                for (index, command) in &rows {
                    table.insert(*index, command.as_slice())?;
                }
                Self::set_applied(tx, &applied)
            })
            .await
            .map_err(failed)
    }
}

/// How long a leader at most says nothing about a command that begins with `STUCK` and ends with its own number.
const STUCK_MAX: Duration = Duration::from_secs(30);

/// Followers refuse commands that begin with `BAD`, leaders those that begin with `NO`, and each those that end with
/// its own number; everyone refuses members that are not of the test's roster.
pub(super) struct Gate {
    me: NodeId,
    stuck: Arc<Stuck>,
}

/// What a test and a leader that says nothing know of each other.
#[derive(Default)]
pub(super) struct Stuck {
    /// One is.
    pub(super) is_one: AtomicBool,
    /// It may go on.
    pub(super) may_go_on: AtomicBool,
}

impl InspectEntries for Gate {
    fn may_vote(&self, _: NodeId) -> Result<(), InspectRefusal> {
        Ok(())
    }

    fn inspect(&self, _: NodeId, entries: &[InspectedEntry<'_>]) -> Result<(), InspectRefusal> {
        for entry in entries {
            match &entry.payload {
                InspectedPayload::Command(command) if command.starts_with(b"BAD") => {
                    return Err(InspectRefusal::new("a bad command"));
                }
                InspectedPayload::Membership(members)
                    if members.nodes.values().any(|node| node.roster != roster_hash()) =>
                {
                    return Err(InspectRefusal::new("members of another roster"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn admit(&self, from: NodeId, command: Vec<u8>) -> Result<Vec<u8>, InspectRefusal> {
        let is_for_it = command.last() == Some(&self.me.get());
        if is_for_it && command.starts_with(b"STUCK") {
            let start = Instant::now();
            self.stuck.is_one.store(true, Ordering::Relaxed);
            while !self.stuck.may_go_on.load(Ordering::Relaxed) && start.elapsed() < STUCK_MAX {
                std::thread::sleep(Duration::from_millis(20));
            }
            return Ok(command);
        }
        if command.starts_with(b"NO") || is_for_it {
            Err(InspectRefusal::new(format!("not from {from}")))
        } else {
            Ok(command)
        }
    }
}

pub(super) const fn roster_hash() -> Sha256 {
    Sha256::new([9; 32])
}

/// Which nodes hear which. A request, or the answer to one, that is lost keeps its caller waiting for longer than any
/// call of raft does.
#[derive(Default)]
pub(super) struct Links {
    cut: Mutex<BTreeSet<(NodeId, NodeId)>>,
    delay: Mutex<Option<Delay>>,
}

/// How long a request of so many bytes from this node takes to arrive.
type Delay = Box<dyn Fn(NodeId, usize) -> Duration + Send>;

impl Links {
    const LOST: Duration = Duration::from_secs(4);

    /// What the first sends does not reach the second any more.
    pub(super) fn cut(&self, from: NodeId, to: NodeId) {
        self.cut.lock().insert((from, to));
    }

    /// Delays every request from now on.
    pub(super) fn delay(&self, delay: impl Fn(NodeId, usize) -> Duration + Send + 'static) {
        *self.delay.lock() = Some(Box::new(delay));
    }

    /// Only these pairs hear each other.
    pub(super) fn leave_only(&self, pairs: &[(NodeId, NodeId)]) {
        let all = || (1..=15).filter_map(NodeId::new);
        let is_left = |from, to| pairs.contains(&(from, to)) || pairs.contains(&(to, from));
        all()
            .flat_map(|from| all().map(move |to| (from, to)))
            .filter(|(from, to)| !is_left(*from, *to))
            .for_each(|(from, to)| self.cut(from, to));
    }

    /// All hear all.
    pub(super) fn mend(&self) {
        self.cut.lock().clear();
    }

    async fn carry(&self, from: NodeId, to: NodeId) -> Result<(), RpcRefusal> {
        let is_cut = self.cut.lock().contains(&(from, to));
        if is_cut {
            sleep(Self::LOST).await;
            return Err(RpcRefusal::failed("lost on its way"));
        }
        Ok(())
    }
}

struct Handler {
    me: NodeId,
    service: OnceLock<RaftService<Ledger, Gate>>,
    lines: Arc<Links>,
}

impl Handler {
    fn parts(&self, peer: &PeerId) -> Result<(NodeId, &RaftService<Ledger, Gate>), RpcRefusal> {
        let PeerId::Node(from) = peer else { return Err(RpcRefusal::unsupported("only nodes")) };
        Ok((*from, self.service.get().ok_or(RpcRefusal::Busy { retry_after_ms: 50 })?))
    }
}

impl RpcHandler for Handler {
    async fn handle(&self, peer: PeerId, _: Role, request: Bytes) -> Result<Vec<u8>, RpcRefusal> {
        let (from, service) = self.parts(&peer)?;
        let delay = self.lines.delay.lock().as_ref().map(|delay| delay(from, request.len()));
        if let Some(delay) = delay {
            sleep(delay).await;
        }
        self.lines.carry(from, self.me).await?;
        let reply = service.handle(from, request).await;
        self.lines.carry(self.me, from).await?;
        reply
    }

    async fn handle_stream(&self, peer: PeerId, _: Role, head: Bytes, body: BodyStream) -> Result<Vec<u8>, RpcRefusal> {
        let (from, service) = self.parts(&peer)?;
        service.handle_snapshot(from, head, body).await
    }
}

pub(super) struct TestNode {
    pub(super) raft: RaftHandle<Ledger, Gate>,
    pub(super) ledger: Arc<Ledger>,
    pub(super) client: PeerClient,
    server: Server,
}

/// Elections so late that a busy machine costs no leader its place: for tests that need one throughout.
pub(super) fn keep_leader(config: &mut RaftConfig) {
    (config.election_min, config.election_max) = (Duration::from_secs(2), Duration::from_secs(3));
}

pub(super) struct Cluster {
    pub(super) nodes: BTreeMap<NodeId, TestNode>,
    directory: TempDir,
    identities: BTreeMap<NodeId, TlsIdentity>,
    addresses: BTreeMap<NodeId, SocketAddr>,
    roster: Arc<PeerRoster>,
    tune: fn(&mut RaftConfig),
    pub(super) stuck: Arc<Stuck>,
    pub(super) lines: Arc<Links>,
}

impl Cluster {
    /// Three nodes that have a leader.
    pub(super) async fn start(tune: fn(&mut RaftConfig)) -> Self {
        Self::start_of(3, tune).await
    }

    /// As [`Self::start`], with so many nodes.
    pub(super) async fn start_of(nodes: u8, tune: fn(&mut RaftConfig)) -> Self {
        let ids: Vec<NodeId> = (1..=nodes).map(node).collect();
        let identities: BTreeMap<_, _> = ids.iter().map(|&id| (id, TlsIdentity::generate().unwrap())).collect();
        let addresses: BTreeMap<_, _> = ids.iter().map(|&id| (id, free_address().unwrap())).collect();
        let entries = ids.iter().map(|id| {
            (PeerId::Node(*id), PeerEntry { spki: identities[id].spki_hash(), address: addresses[id].to_string() })
        });
        let roster = Arc::new(PeerRoster::new(ClusterId::new([1; 32]), entries.collect()));
        let directory = TempDir::new().unwrap();
        let mut cluster = Self {
            nodes: BTreeMap::new(),
            directory,
            identities,
            addresses,
            roster,
            tune,
            stuck: Arc::default(),
            lines: Arc::default(),
        };
        for id in ids {
            cluster.start_node(id, true).await;
        }
        cluster.leader().await;
        cluster
    }

    pub(super) async fn start_node(&mut self, id: NodeId, bootstrap: bool) {
        let directory = self.directory.path().join(id.to_string());
        let mut config = RaftConfig::new(id, directory.clone());
        if bootstrap {
            let member = |id: &NodeId| RosterNode {
                address: self.addresses[id].to_string(),
                spki: self.identities[id].spki_hash(),
                roster: roster_hash(),
            };
            config.bootstrap = Some(self.identities.keys().map(|id| (*id, member(id))).collect());
        }
        (self.tune)(&mut config);
        let open = move || {
            std::fs::create_dir_all(&directory).unwrap();
            Ledger::open(&directory.join("state.redb"))
        };
        let ledger = Arc::new(blocking::run(open).await.unwrap());
        let client = PeerClient::new(&self.identities[&id], Arc::clone(&self.roster) as _).unwrap();
        let handler = Arc::new(Handler { me: id, service: OnceLock::new(), lines: Arc::clone(&self.lines) });
        let server = self.server(id, &handler).await;
        let gate = Arc::new(Gate { me: id, stuck: Arc::clone(&self.stuck) });
        let raft = RaftHandle::start(config, client.clone(), Arc::clone(&ledger), gate).await.unwrap();
        handler.service.set(raft.service()).unwrap();
        self.nodes.insert(id, TestNode { raft, ledger, client, server });
    }

    /// Serves at the node's port, which somebody else may be trying out at this moment.
    pub(super) async fn server<H: RpcHandler>(&self, id: NodeId, handler: &Arc<H>) -> Server {
        let start = Instant::now();
        loop {
            let roster = Arc::clone(&self.roster) as _;
            match Server::start(self.addresses[&id], &self.identities[&id], roster, &[Role::Raft], Arc::clone(handler))
            {
                Err(BindError::Socket { .. }) if start.elapsed() < PATIENCE => sleep(Duration::from_millis(50)).await,
                server => return server.unwrap(),
            }
        }
    }

    /// Stops a node as a clean shutdown would.
    pub(super) async fn stop_node(&mut self, id: NodeId) {
        let node = self.nodes.remove(&id).unwrap();
        node.raft.shutdown().await;
        node.server.shutdown().await;
        node.client.shutdown().await;
        drop((node.raft, node.ledger));
        // The stores' files are free when the last references to them are gone.
        let (directory, start) = (self.directory.path().join(id.to_string()), Instant::now());
        for store in ["state.redb", "raft.redb"] {
            while directory.join(store).exists() && StoreLock::take(&directory.join(store)).is_err() {
                assert!(start.elapsed() < PATIENCE, "{store} of node {id} is not free");
                sleep(Duration::from_millis(20)).await;
            }
        }
    }

    /// Forgets everything a stopped node had on disk.
    pub(super) fn wipe(&self, id: NodeId) {
        std::fs::remove_dir_all(self.directory.path().join(id.to_string())).unwrap();
    }

    /// Waits until a running node leads and all running nodes know it.
    pub(super) async fn leader(&self) -> NodeId {
        let mut leader = None;
        self.eventually("a leader that all know", || {
            let leaders: Vec<_> = self.statuses().map(|status| status.leader).collect();
            leader = leaders[0].filter(|id| self.nodes.contains_key(id));
            leader.is_some() && leaders.iter().all(|other| *other == leader)
        })
        .await;
        leader.unwrap()
    }

    pub(super) fn status(&self, id: NodeId) -> RaftStatus {
        self.nodes[&id].raft.status()
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = RaftStatus> {
        self.nodes.values().map(|node| node.raft.status())
    }

    /// All other running nodes.
    pub(super) fn followers_of<const COUNT: usize>(&self, leader: NodeId) -> [NodeId; COUNT] {
        Vec::from_iter(self.nodes.keys().copied().filter(|id| *id != leader)).try_into().unwrap()
    }

    pub(super) fn follower_of(&self, leader: NodeId) -> NodeId {
        *self.nodes.keys().find(|id| **id != leader).unwrap()
    }

    pub(super) async fn must_propose(&self, at: NodeId, command: &[u8]) -> Proposed {
        self.nodes[&at].raft.propose(command.to_vec(), PATIENCE).await.unwrap()
    }

    /// Waits until all running nodes have applied exactly these commands, in one order.
    pub(super) async fn must_agree_on(&self, commands: usize) {
        self.eventually("all nodes have all commands", || {
            self.nodes.values().all(|node| node.ledger.commands().len() == commands)
        })
        .await;
        let mut all = self.nodes.values().map(|node| node.ledger.commands());
        let first = all.next().unwrap();
        assert!(all.all(|other| other == first));
    }

    /// Waits until all running nodes have applied the same, these commands among it; one whose first try was lost may
    /// be there twice.
    pub(super) async fn must_agree_and_have(&self, commands: &[&[u8]]) {
        self.eventually("all nodes have the same log", || {
            let mut all = self.nodes.values().map(|node| node.ledger.commands());
            let first = all.next().unwrap();
            commands.iter().all(|command| first.iter().any(|applied| applied == command))
                && all.all(|other| other == first)
        })
        .await;
    }

    pub(super) async fn eventually(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let wait = warifu_testkit::Wait::at_most(PATIENCE);
        while !holds() {
            assert!(wait.pause().await.is_ok(), "never: {what}; {:#?}", self.statuses().collect::<Vec<_>>());
        }
    }
}
