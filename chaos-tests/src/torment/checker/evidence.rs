//! The contents of the disks after everything has stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use warifu_archive::{Archive, StoreInfo};
use warifu_core::registry::{KeyReads as _, NodeRecord, Registry as _};
use warifu_node::commands::offline_store;
use warifu_node::disk::config::NodeConfig;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::{DatabaseOptions, open_unchanged, verify};
use warifu_node::replicated::raft::{AppliedEntry, AppliedPayload, LogPosition, entries_on_disk};
use warifu_node::replicated::state::StateDatabase;
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AuditEntry, AuditEvent, ClusterId, Command, CredentialId, Genesis, LogEntry, Name, NodeId, NodeSigned,
    NodeStatement, OrderCommand, OrderId, PublicKey, SessionId, Sha256, StoreId,
};

use super::generation_leaves_a_key_or_nothing::Remains;
use super::renewals_hold::Renewed;
use crate::torment::oracle::Said;

/// Audit entries that are read at once.
const PAGE: usize = 10_000;

/// Everything that is held against each other.
#[derive(Debug)]
pub(in crate::torment) struct Evidence {
    pub(super) cluster: ClusterId,
    pub(super) threshold: usize,
    /// What clients were told.
    pub(super) said: Said,
    /// The CAs to which signatures must chain.
    pub(super) anchors: Vec<Certificate>,
    /// One for each disk that there ever was.
    pub(super) logs: Vec<AuditLog>,
    /// Logs of old disks that were tried. They begin as those of their nodes' own disks do, and are in [`Self::logs`]
    /// only so far.
    pub(super) tried: Vec<TriedLog>,
    /// The registries of the nodes that live.
    pub(super) states: Vec<State>,
    /// The entry that every node had applied before the kill. A run that got stuck has none.
    pub(super) level: Option<u64>,
    /// The raft logs of the nodes that live: of each entry its place and the hash of what it says.
    pub(super) raft: BTreeMap<NodeId, BTreeMap<u64, (LogPosition, Sha256)>>,
    /// Where each order stands in some raft log.
    pub(super) orders: BTreeMap<OrderId, BTreeSet<u64>>,
    /// The starts and checkpoints in which nodes describe their audit logs, by index in the raft log.
    pub(super) spoken: BTreeMap<u64, Command>,
    /// What the registries of the nodes that live remember of each node's audit log.
    pub(super) remembered: Vec<(NodeId, NodeRecord)>,
    /// The keys that nodes have and had.
    pub(super) identities: Vec<(NodeId, PublicKey)>,
    /// What each node that lives has of each RSA key that the nodes were to generate.
    pub(super) generated: Vec<Remains>,
    /// What each node that lives has of each credential with a switch or a handover.
    pub(super) renewed: Vec<Renewed>,
    /// Disks that were read to their end.
    pub(super) disks: u64,
    pub(super) damage: Vec<String>,
}

#[derive(Debug, Clone)]
pub(super) struct AuditLog {
    pub(super) node: NodeId,
    pub(super) disk: String,
    pub(super) entries: Vec<AuditEntry>,
}

/// An old disk on which a node was started.
#[derive(Debug, Clone)]
pub(in crate::torment) struct TriedDisk {
    pub(in crate::torment) node: NodeId,
    pub(in crate::torment) data: PathBuf,
    /// Entries that its audit log had when it was copied.
    pub(in crate::torment) copied: u64,
}

#[derive(Debug, Clone)]
pub(super) struct TriedLog {
    pub(super) log: AuditLog,
    /// Entries that it had when it was copied.
    pub(super) copied: u64,
}

/// How many entries the audit log in a directory of a node has that does not run.
pub(in crate::torment) fn audit_size(node: NodeId, data: &Path, cluster: ClusterId) -> anyhow::Result<u64> {
    Ok(LocalStore::open_locked(open_unchanged(&data.join("local.redb"))?, node, cluster)?.checkpoint()?.size)
}

impl AuditLog {
    pub(super) fn store(&self) -> Option<StoreId> {
        self.entries.iter().rev().find_map(|entry| match &entry.event {
            AuditEvent::Started { store, .. } => Some(*store),
            _ => None,
        })
    }
}

#[derive(Debug, Clone)]
pub(super) struct State {
    pub(super) node: NodeId,
    pub(super) position: Vec<u8>,
    pub(super) root: Sha256,
    /// The mark after each entry that is remembered.
    pub(super) marks: BTreeMap<u64, Sha256>,
    /// Whether each session that a client knows of is closed, for those that are there.
    pub(super) sessions: BTreeMap<SessionId, bool>,
    /// The facilities that clients know of, if they are there.
    pub(super) facilities: BTreeSet<Name>,
    pub(super) credentials: BTreeMap<CredentialId, CredentialState>,
}

impl State {
    /// The index of the last entry that the node applied, or 0 if it applied none.
    pub(super) fn last_applied(&self) -> u64 {
        self.marks.keys().next_back().copied().unwrap_or_default()
    }
}

impl Evidence {
    /// Before anything is read.
    pub(super) fn empty(cluster: ClusterId, threshold: usize) -> Self {
        Self {
            cluster,
            threshold,
            said: Said::default(),
            anchors: Vec::new(),
            logs: Vec::new(),
            tried: Vec::new(),
            states: Vec::new(),
            level: None,
            raft: BTreeMap::new(),
            orders: BTreeMap::new(),
            spoken: BTreeMap::new(),
            remembered: Vec::new(),
            identities: Vec::new(),
            generated: Vec::new(),
            renewed: Vec::new(),
            disks: 0,
            damage: Vec::new(),
        }
    }

    /// Reads the disks of the nodes whose configurations these are, those that were lost, and old ones that were tried.
    /// No process may run any more.
    pub(in crate::torment) fn read(
        genesis: &Genesis,
        configs: &[PathBuf],
        lost: &[(NodeId, PathBuf)],
        tried: &[TriedDisk],
        said: Said,
        anchors: Vec<Certificate>,
        level: Option<u64>,
    ) -> anyhow::Result<Self> {
        let cluster = genesis.cluster();
        let mut evidence = Self { said, anchors, level, ..Self::empty(cluster, genesis.body().threshold.0.into()) };
        evidence.identities.extend(genesis.body().nodes.iter().map(|entry| (entry.id, entry.identity)));
        for path in configs {
            let config = NodeConfig::load(path)?;
            let node = config.node.id;
            let report = offline_store::check(&config).with_context(|| format!("the disk of node {node}"))?;
            evidence.disks += 1;
            evidence.damage.extend(report.damage.into_iter().map(|damage| format!("node {node}: {damage}")));
            evidence.logs.push(evidence.log(node, &config.node.data)?);
            let file = config.node.data.join("state.redb");
            let state = StateDatabase::open(&file, DatabaseOptions::default(), Arc::new(genesis.clone()))?;
            evidence.states.push(evidence.read_state(node, &state)?);
            let view = state.view()?;
            let mut handles = BTreeSet::from_iter(evidence.said.ordered.iter().copied());
            for credential in BTreeSet::from_iter(evidence.said.renewed.iter().filter_map(OrderCommand::credential)) {
                evidence.renewed.push(Renewed::read(node, &view, credential)?);
                handles.extend(view.credential_keys(credential)?.former.iter().map(|former| former.handle));
            }
            for handle in handles {
                evidence.generated.push(Remains::read(genesis, &config, &view, handle)?);
            }
            for entry in &view.cluster()?.nodes {
                evidence.identities.push((entry.id, entry.identity));
                evidence.remembered.extend(view.node(entry.id)?.map(|record| (entry.id, record)));
            }
            evidence.read_raft(node, &config.node.data.join("raft").join("raft.redb"))?;
        }
        for (node, data) in lost {
            let log = evidence.read_left(*node, data, "lost")?;
            evidence.logs.push(log);
        }
        for TriedDisk { node, data, copied } in tried {
            let log = evidence.read_left(*node, data, "old")?;
            evidence.tried.push(TriedLog { log, copied: *copied });
        }
        Ok(evidence)
    }

    /// Whether a statement is signed with a key that its node has or had.
    pub(super) fn is_signed<T: NodeStatement>(&self, signed: &NodeSigned<T>) -> bool {
        self.identities.iter().any(|(node, key)| *node == signed.node && signed.verify(self.cluster, key).is_ok())
    }

    /// Everything that is on record, with the log that it is in.
    pub(super) fn events(&self) -> impl Iterator<Item = (&AuditLog, &AuditEvent)> {
        self.logs.iter().flat_map(|log| log.entries.iter().map(move |entry| (log, &entry.event)))
    }

    /// The entries of each raft log, as far as its node applied them.
    pub(super) fn applied_entries(&self) -> impl Iterator<Item = (NodeId, (LogPosition, Sha256))> {
        self.raft.iter().flat_map(|(node, entries)| {
            let state = self.states.iter().find(|state| state.node == *node);
            let end = state.map_or(0, State::last_applied);
            entries.range(..=end).map(|(_, entry)| (*node, *entry))
        })
    }

    /// Of each entry of the log that some node applied, whether it was carried out.
    pub(super) fn outcomes(&self) -> BTreeMap<u64, bool> {
        let applied = self.events().filter_map(|(_, event)| match event {
            AuditEvent::EntryApplied { index, refusal, .. } => Some((*index, refusal.is_none())),
            _ => None,
        });
        applied.collect()
    }

    /// Reads a disk that is no node's any more.
    fn read_left(&mut self, node: NodeId, data: &Path, what: &str) -> anyhow::Result<AuditLog> {
        self.disks += 1;
        if let Err(error) = verify(&data.join("local.redb")) {
            self.damage.push(format!("the {what} disk of node {node}: {error}"));
        }
        self.log(node, data)
    }

    fn log(&self, node: NodeId, data: &Path) -> anyhow::Result<AuditLog> {
        let disk = data.display().to_string();
        let store = LocalStore::open_locked(open_unchanged(&data.join("local.redb"))?, node, self.cluster)
            .context(disk.clone())?;
        // The store's number matters only for checkpoints, which are not read here.
        let info = StoreInfo { cluster: self.cluster, node, store: store.meta().store, number: 0 };
        store.attach_archive(Archive::new(&data.join("archive"), None).store(info));
        let mut entries = Vec::new();
        loop {
            let page = store.entries(entries.len() as u64, PAGE)?;
            if page.is_empty() {
                break;
            }
            entries.extend(page.into_iter().map(|(_, entry)| entry));
        }
        Ok(AuditLog { node, disk, entries })
    }

    fn read_raft(&mut self, node: NodeId, path: &Path) -> anyhow::Result<()> {
        let mut entries = BTreeMap::new();
        for AppliedEntry { position, payload } in entries_on_disk(path)? {
            let words = match payload {
                AppliedPayload::Blank => Vec::new(),
                AppliedPayload::Membership(members) => members,
                AppliedPayload::Command(command) => {
                    // Whatever its version: this program may be older than those that wrote it.
                    match postcard::from_bytes::<LogEntry>(&command).map(|entry| entry.command) {
                        Ok(Command::Order(order)) => {
                            self.orders.entry(order.body.id).or_default().insert(position.index);
                        }
                        Ok(spoken @ (Command::NodeStarted(_) | Command::CheckpointWitnessed(_))) => {
                            self.spoken.insert(position.index, spoken);
                        }
                        _ => {}
                    }
                    command
                }
            };
            entries.insert(position.index, (position, Sha256::new(sha256(&words))));
        }
        self.raft.insert(node, entries);
        Ok(())
    }

    fn read_state(&self, node: NodeId, state: &StateDatabase) -> anyhow::Result<State> {
        let view = state.view()?;
        let (mut sessions, mut credentials, mut marks) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for session in self.said.sessions() {
            if let Some(record) = view.session(session)? {
                sessions.insert(session, record.closed);
            }
        }
        let mut facilities = BTreeSet::new();
        for write in &self.said.writes {
            if view.facility(&write.facility)?.is_some() {
                facilities.insert(write.facility.clone());
            }
        }
        for (id, record) in view.credentials(None, PAGE)? {
            credentials.insert(id, record.state);
        }
        // A mark may be missing at the beginning, where a snapshot was installed, and nowhere else.
        let (mut index, mut end) = (0, MARKS_GAP_MAX);
        while index < end {
            if let Some(mark) = state.mark_at(index)? {
                marks.insert(index, mark);
                end = index + 1 + MARKS_GAP_MAX;
            }
            index += 1;
        }
        Ok(State { node, position: state.position()?, root: state.root()?, marks, sessions, facilities, credentials })
    }
}

/// Indices without a mark after which the last one was found: longer than the part of a log that a snapshot replaces in
/// one run.
const MARKS_GAP_MAX: u64 = 25_000;
