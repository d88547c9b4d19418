//! A node's disk: its three stores, and the effect of a crash on writes in progress.
//!
//! As on the real store, what is read is what is durable, and a write is either there as a whole or not at all. What a
//! write that was cut off or reported as failed left behind shows only after the next start.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;

use frost_ed25519::keys::KeyPackage;
use warifu_core::audit::WitnessRecord;
use warifu_core::ceremony::OpenShare;
use warifu_core::registry::{Changes, ClusterRecord, MemoryStore, NodeRecord, Registry as _, table};
use warifu_core::signer::{KeyShare, ShareRecord};
use warifu_core::site::{AuditWrite, HoldEnd, HoldRecord, OwnShares, SpendOutcome, StartRecord};
use warifu_protocol::{
    AuditEntry, AuditEvent, BootId, ClusterId, CredentialId, DestructionReceipt, Epoch, LogId, NodeId, NodeSigned,
    RequestHash, SessionId, Sha256, StopId, StoreId, UnixMillis,
};

#[derive(Clone)]
pub(super) struct LocalData {
    pub(super) starts: StartRecord,
    pub(super) audit: Vec<AuditEntry>,
    /// Numbers of sessions that are used.
    pub(super) spent: BTreeMap<(SessionId, u32), RequestHash>,
    pub(super) shares: BTreeMap<(CredentialId, Epoch), ShareRecord>,
    /// Destroyed credentials.
    pub(super) tombstones: BTreeSet<CredentialId>,
    /// Log index up to which destroyed credentials were dealt with.
    pub(super) destroyed_through: u64,
    /// Destroyed, but not shredded.
    pub(super) unshredded: BTreeSet<CredentialId>,
    pub(super) holds: BTreeMap<StopId, HoldRecord>,
    pub(super) witnessed: BTreeMap<LogId, WitnessRecord>,
    /// The last attempt to generate an RSA key that the node joined.
    pub(super) generation_epoch: Epoch,
}

/// The registry and where consensus stands.
#[derive(Clone)]
pub(super) struct StateData {
    pub(super) registry: MemoryStore,
    /// The cluster as the registry has it: every message that arrives is judged by it.
    pub(super) cluster: Arc<ClusterRecord>,
    /// Last entry in it.
    pub(super) applied: u64,
    /// Root after each of the last entries.
    pub(super) marks: BTreeMap<u64, Sha256>,
}

#[derive(Clone)]
pub(super) struct Disk {
    pub(super) local: LocalData,
    pub(super) state: StateData,
    /// Last index in its raft log.
    pub(super) log_through: u64,
    /// Writes that were cut off or reported as failed, and happened all the same. They show after the next start.
    pub(super) left_local: Vec<LocalWrite>,
    pub(super) left_state: Vec<StateWrite>,
}

#[derive(Clone)]
pub(super) enum LocalWrite {
    /// Audit entries with the numbers that they use up.
    Audit(Vec<AuditWrite>),
    Confirmed(AuditEntry),
    Shares(Vec<ShareRecord>),
    GenerationEpoch(Epoch),
    Hold(Box<HoldRecord>),
    EndHolds(Vec<(StopId, HoldEnd)>, UnixMillis),
    /// Destroyed credentials, up to a log index.
    Destroy(Vec<CredentialId>, u64, UnixMillis),
    /// What is said of those that are gone.
    Shredded(Vec<NodeSigned<DestructionReceipt>>),
    /// Shares of epochs that are over.
    Drop(Vec<(CredentialId, Epoch)>),
    /// The record of another node's log, with the audit entry that names that log.
    Witnessed(LogId, WitnessRecord, Option<AuditEntry>),
}

#[derive(Clone)]
pub(super) struct StateWrite {
    pub(super) changes: Changes,
    pub(super) applied: u64,
    /// The root after each entry.
    pub(super) roots: Vec<(u64, Sha256)>,
}

/// What came of a write to the local store.
#[derive(Clone, Debug, Default)]
pub(super) struct LocalOutcome {
    /// For audit entries: whether their numbers were free.
    pub(super) spends: Vec<SpendOutcome>,
    /// For a stop: what is kept of it.
    pub(super) hold: Option<Box<HoldRecord>>,
    /// Audit entries that were appended: positions.
    pub(super) appended: std::ops::Range<usize>,
    pub(super) stored: Vec<(CredentialId, Epoch)>,
}

/// How many writes to each store a crash left on the disk. The stores are files of their own, and one knows nothing of
/// the other.
#[derive(Clone, Copy)]
pub(super) struct Survive {
    pub(super) local: usize,
    pub(super) state: usize,
}

impl OpenShare for LocalData {
    fn open_share(&self, credential: CredentialId, epoch: Epoch) -> Option<KeyPackage> {
        self.shares.get(&(credential, epoch)).and_then(|record| record.key_package().ok())
    }

    fn open_record(&self, credential: CredentialId, epoch: Epoch) -> Option<ShareRecord> {
        self.shares.get(&(credential, epoch)).cloned()
    }
}

impl OwnShares for LocalData {
    type Error = Infallible;

    fn damaged(&self) -> Result<BTreeSet<(CredentialId, Epoch)>, Infallible> {
        Ok(BTreeSet::new())
    }

    fn find(&self, credential: CredentialId, epoch: Epoch) -> Result<Option<KeyShare>, Infallible> {
        Ok(self.open_record(credential, epoch).and_then(|record| record.open().ok()))
    }
}

impl Disk {
    /// An empty disk that a node has just founded its store on.
    pub(super) fn new(node: NodeId, cluster: ClusterId, store: StoreId, registry: MemoryStore) -> Self {
        let local = LocalData {
            starts: StartRecord::founded(node, cluster, store),
            audit: Vec::new(),
            spent: BTreeMap::new(),
            shares: BTreeMap::new(),
            tombstones: BTreeSet::new(),
            destroyed_through: 0,
            unshredded: BTreeSet::new(),
            holds: BTreeMap::new(),
            witnessed: BTreeMap::new(),
            generation_epoch: Epoch(0),
        };
        let state = StateData::new(registry, 0, BTreeMap::new());
        Self { local, state, log_through: 0, left_local: Vec::new(), left_state: Vec::new() }
    }

    /// The process died: of the writes that were under way to each store, in order, the first so many got to the disk.
    pub(super) fn crash(&mut self, local: VecDeque<LocalWrite>, state: VecDeque<StateWrite>, survive: Survive) {
        self.left_local.extend(local.into_iter().take(survive.local));
        self.left_state.extend(state.into_iter().take(survive.state));
    }

    /// A process opens the disk: what was left is seen, and the start is counted. Gives the outcomes of what was left.
    pub(super) fn open(&mut self, boot: BootId) -> Vec<LocalOutcome> {
        let outcomes = self.left_local.drain(..).map(|write| self.local.write(write)).collect();
        self.left_state.drain(..).for_each(|write| self.state.write(&write));
        self.local.starts.begin(boot, self.local.audit.len() as u64, self.log_through);
        outcomes
    }

    /// Whether the cluster remembers more of this store than there is.
    pub(super) fn is_less_than(&self, remembered: &NodeRecord) -> bool {
        let starts = &self.local.starts;
        starts.store != remembered.store
            || (remembered.has_started() && !starts.boots.contains(&remembered.boot))
            || (self.local.audit.len() as u64) < remembered.audit_size
            || self.log_through < remembered.raft_index
    }
}

impl StateData {
    fn new(registry: MemoryStore, applied: u64, marks: BTreeMap<u64, Sha256>) -> Self {
        Self { cluster: read_cluster(&registry), registry, applied, marks }
    }

    pub(super) fn write(&mut self, write: &StateWrite) {
        self.registry.write(&write.changes);
        if changes_cluster(&write.changes) {
            self.cluster = read_cluster(&self.registry);
        }
        self.applied = write.applied;
        self.marks.extend(write.roots.iter().copied());
    }

    /// Puts a snapshot in the place of everything.
    pub(super) fn install(&mut self, registry: MemoryStore, index: u64, root: Sha256) {
        *self = Self::new(registry, index, BTreeMap::from([(index, root)]));
    }
}

/// The cluster in a registry, which was founded.
pub(super) fn read_cluster(registry: &MemoryStore) -> Arc<ClusterRecord> {
    Arc::new(registry.cluster().expect("a registry that was founded has its cluster"))
}

/// Whether something else is to be read from then on.
pub(super) fn changes_cluster(changes: &Changes) -> bool {
    changes.keys().any(|key| key.first() == Some(&table::CLUSTER))
}

impl LocalData {
    pub(super) fn write(&mut self, write: LocalWrite) -> LocalOutcome {
        let from = self.audit.len();
        let mut outcome = LocalOutcome::default();
        match write {
            LocalWrite::Audit(writes) => outcome.spends = writes.into_iter().map(|write| self.append(write)).collect(),
            LocalWrite::Confirmed(entry) => {
                self.audit.push(entry);
                self.starts.unconfirmed = 0;
            }
            LocalWrite::Shares(shares) => {
                for share in shares.into_iter().filter(|share| !self.tombstones.contains(&share.credential)) {
                    outcome.stored.push((share.credential, share.epoch));
                    self.shares.insert((share.credential, share.epoch), share);
                }
            }
            LocalWrite::GenerationEpoch(epoch) => self.generation_epoch = epoch,
            LocalWrite::Hold(fresh) => outcome.hold = Some(Box::new(self.hold(&fresh))),
            LocalWrite::EndHolds(ended, now) => {
                for (stop, how) in ended {
                    if let Some(record) = self.holds.get_mut(&stop).filter(|record| record.ended.is_none()) {
                        record.ended = Some(how);
                        self.audit.push(AuditEntry::new(now, AuditEvent::HoldEnded { stop, index: how.index() }));
                    }
                }
            }
            LocalWrite::Destroy(credentials, through, now) => {
                for credential in credentials {
                    self.shares.retain(|(owner, _), _| *owner != credential);
                    self.tombstones.insert(credential);
                    self.unshredded.insert(credential);
                    self.audit.push(AuditEntry::new(now, AuditEvent::SharesDeleted { credential }));
                }
                self.destroyed_through = through;
            }
            LocalWrite::Shredded(gone) => {
                for NodeSigned { body: gone, .. } in gone {
                    self.unshredded.remove(&gone.credential);
                    self.audit.push(AuditEntry::new(gone.at, AuditEvent::GoneGiven { gone }));
                }
            }
            LocalWrite::Witnessed(log, record, entry) => {
                self.witnessed.insert(log, record);
                self.audit.extend(entry);
            }
            LocalWrite::Drop(over) => over.iter().for_each(|key| drop(self.shares.remove(key))),
        }
        outcome.appended = from..self.audit.len();
        outcome
    }

    fn append(&mut self, write: AuditWrite) -> SpendOutcome {
        let outcome = match write.spend {
            Some((session, seq, request)) if *self.spent.entry((session, seq)).or_insert(request) != request => {
                SpendOutcome::UsedForAnother
            }
            Some(_) | None => SpendOutcome::Recorded,
        };
        match outcome {
            SpendOutcome::Recorded => self.audit.push(write.entry),
            SpendOutcome::UsedForAnother => self.audit.extend(write.otherwise),
        }
        outcome
    }

    fn hold(&mut self, fresh: &HoldRecord) -> HoldRecord {
        let id = fresh.stop.id();
        let (kept, events) = HoldRecord::keep(self.holds.get(&id).cloned(), fresh);
        self.audit.extend(events.into_iter().map(|event| AuditEntry::new(fresh.held_since, event)));
        self.holds.insert(id, kept.clone());
        kept
    }
}

#[cfg(test)]
mod tests {
    use warifu_testkit::{founded_store, node};

    use super::*;

    fn must_disk() -> Disk {
        let people = crate::people::People::found(&crate::plan::FaultPlan::draw(1, 1_000, None)).expect("a genesis");
        Disk::new(node(1), ClusterId::new([1; 32]), StoreId::new([2; 16]), founded_store(&people.genesis))
    }

    fn entry(number: u64) -> AuditWrite {
        AuditWrite::plain(AuditEntry::new(UnixMillis(number), AuditEvent::Stopped))
    }

    #[test]
    fn crash_keeps_prefix_of_pending_writes() {
        for survive in 0..=2 {
            let mut disk = must_disk();
            let writes = VecDeque::from([LocalWrite::Audit(vec![entry(1)]), LocalWrite::Audit(vec![entry(2)])]);
            disk.crash(writes, VecDeque::new(), Survive { local: survive, state: 0 });
            assert_eq!(disk.local.audit.len(), 0, "a process that is dead sees nothing");
            disk.open(BootId::new([3; 16]));
            let times: Vec<u64> = disk.local.audit.iter().map(|entry| entry.at.0).collect();
            assert_eq!(times, (1..=survive as u64).collect::<Vec<_>>());
        }
    }

    #[test]
    fn crash_affects_each_store_independently() {
        for (local, state) in [(0, 1), (1, 0), (1, 1), (0, 0)] {
            let mut disk = must_disk();
            let write = StateWrite { changes: Changes::new(), applied: 7, roots: Vec::new() };
            disk.crash([LocalWrite::Audit(vec![entry(1)])].into(), [write].into(), Survive { local, state });
            disk.open(BootId::new([3; 16]));
            assert_eq!((disk.local.audit.len(), disk.state.applied), (local, 7 * state as u64));
        }
    }

    #[test]
    fn store_behind_cluster_record_is_detected() {
        let mut disk = must_disk();
        disk.open(BootId::new([3; 16]));
        let record = NodeRecord {
            store: StoreId::new([2; 16]),
            store_number: 0,
            incarnation: 1,
            boot: BootId::new([3; 16]),
            started_at: 1,
            raft_index: 0,
            audit_size: 0,
            audit_root: None,
            share_report_seq: 0,
        };
        assert!(!disk.is_less_than(&record));
        assert!(disk.is_less_than(&NodeRecord { audit_size: 1, ..record }));
        assert!(disk.is_less_than(&NodeRecord { raft_index: 1, ..record }));
        assert!(disk.is_less_than(&NodeRecord { boot: BootId::new([4; 16]), ..record }));
    }
}
