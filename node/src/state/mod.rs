//! The replicated registry on this node's disk.

mod census;
mod directory;
mod evidence;
mod recovery;
mod snapshot;
mod store;

pub(crate) use evidence::EntryEvidence;
pub use snapshot::{FrozenState, PairWriter, SnapshotError};
pub use store::StateView;
pub use warifu_core::site::{applied_event, mark};

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use redb::TableDefinition;
use warifu_core::directory::changed_credentials;
use warifu_core::registry::{
    self, ApplyError, EntryOutcome, Overlay, PlanMember, Registry as _, StateStoreError, VerifiedCard, state_root,
};
use warifu_core::site::MapItems as _;
use warifu_protocol::health::KeyGroup;
use warifu_protocol::{AuditEvent, Genesis, NodeId, Sha256};

use self::census::{Census, Counts};
use self::directory::Directory;
use self::evidence::EVIDENCE;
use crate::service::AllCores;
use crate::store::{Database, DatabaseOptions, StoreError, StoreHealth};

/// The position that Raft stores beside the registry, as bytes that only Raft interprets.
const POSITION: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("position");
const APPLIED: &str = "applied";

/// The mark of the state after each of the last entries, by index. Another node that was sent a snapshot of one of
/// these positions asks for it.
const MARKS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("marks");

/// The outcomes of the last transaction's entries, by index, as audit events. The audit log is in another store, and a
/// crash may come between the two commits.
const OUTCOMES: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("outcomes");

/// Marks that are kept, about 100 MB. A leader's snapshot is at most a quarter as many entries behind.
pub const MARKS_KEPT: u64 = 1 << 21;

/// One entry to apply.
#[derive(Debug, Clone)]
pub struct EntryBytes {
    /// Its place in the log.
    pub index: u64,
    /// An encoded log entry; `None` for entries of consensus itself.
    pub payload: Option<Arc<[u8]>>,
    /// For an entry that names consensus's members: its voter sets and members.
    pub members: Option<Members>,
    /// Where consensus stands after it, as bytes that only consensus understands.
    pub position: Vec<u8>,
}

/// Voter sets and members, as a membership entry names them.
pub type Members = (Vec<BTreeSet<NodeId>>, BTreeMap<NodeId, PlanMember>);

/// The registry's store. Cheap to clone.
#[derive(Clone)]
pub struct StateDatabase {
    /// `None` until [`Self::begin_census`].
    census: Arc<Mutex<Option<Census<StateView>>>>,
    database: Database,
    directory: Arc<Directory>,
    genesis: Arc<Genesis>,
}

impl StateDatabase {
    /// Opens the store, or founds it from the genesis.
    ///
    /// # Errors
    /// When it cannot be opened or belongs to another cluster.
    pub fn open(path: &Path, options: DatabaseOptions, genesis: Arc<Genesis>) -> Result<Self, StoreError> {
        // Signing reads what was applied and never waits for more, while one ceremony changes hundreds of records.
        let database = Database::open_nice(path, options, crate::blocking::BEHIND_SIGNING)?;
        let founder = Arc::clone(&genesis);
        database.write_blocking(move |transaction| {
            transaction.open_table(POSITION)?;
            transaction.open_table(MARKS)?;
            transaction.open_table(OUTCOMES)?;
            transaction.open_table(EVIDENCE)?;
            let view = store::WriteView::open(transaction)?;
            match view.get_cluster()? {
                Some(cluster) if cluster == founder.cluster() => Ok(()),
                Some(cluster) => Err(StoreError::declined(format!("the state store belongs to cluster {cluster}"))),
                None => {
                    let mut overlay = Overlay::new(&view);
                    registry::found(&mut overlay, &founder).map_err(corrupt)?;
                    let changes = overlay.into_changes();
                    view.write(&changes)
                }
            }
        })?;
        Ok(Self { census: Arc::default(), database, directory: Arc::default(), genesis })
    }

    /// A view for reading.
    ///
    /// # Errors
    /// When the store fails.
    pub fn view(&self) -> Result<StateView, StoreError> {
        let mut view = StateView::open(&self.database)?;
        view.census = Arc::downgrade(&self.census);
        Ok(view)
    }

    /// Begins to count keys. No entry may be applied during the call.
    ///
    /// # Errors
    /// When the store fails.
    pub fn begin_census(&self) -> Result<(), StoreError> {
        *self.census.lock() = Some(Census::begin(self.view()?).map_err(corrupt)?);
        Ok(())
    }

    /// Counts a page of keys. Returns whether more are left.
    ///
    /// # Errors
    /// When the store fails.
    pub fn continue_census(&self) -> Result<bool, StoreError> {
        self.census.lock().as_mut().map_or(Ok(false), Census::read_page).map_err(corrupt)
    }

    /// The keys in use, by the nodes that hold their shares; `None` until all are counted.
    #[must_use]
    pub fn key_groups(&self) -> Option<Vec<KeyGroup>> {
        let stores = self.view().ok()?.store_numbers().ok()?;
        self.census.lock().as_ref()?.groups(&stores)
    }

    /// Whether the store takes writes.
    #[must_use]
    pub fn health(&self) -> StoreHealth {
        self.database.health()
    }

    /// The state root now.
    ///
    /// # Errors
    /// When the store fails.
    pub fn root(&self) -> Result<Sha256, StoreError> {
        state_root::root(&self.view()?).map_err(corrupt)
    }

    /// Returns the position that Raft stored with the last entries; empty before the first.
    ///
    /// # Errors
    /// When the store fails.
    pub fn position(&self) -> Result<Vec<u8>, StoreError> {
        self.database.read(|transaction| {
            Ok(transaction.open_table(POSITION)?.get(APPLIED)?.map(|bytes| bytes.value().to_vec()).unwrap_or_default())
        })
    }

    /// The mark of the state after the entry with this index, if it was applied here (or installed) and is not too long
    /// ago.
    ///
    /// # Errors
    /// When the store fails.
    pub fn mark_at(&self, index: u64) -> Result<Option<Sha256>, StoreError> {
        self.database.read(|transaction| {
            let mark =
                transaction.open_table(MARKS)?.get(index)?.and_then(|mark| <[u8; 32]>::try_from(mark.value()).ok());
            Ok(mark.map(Sha256::new))
        })
    }

    /// Returns the outcomes of the last applied entries, by index, for an audit log that may lack them.
    ///
    /// # Errors
    /// When the store fails or a record is damaged.
    pub fn last_outcomes(&self) -> Result<Vec<(u64, AuditEvent)>, StoreError> {
        self.database.read(|transaction| {
            let mut found = Vec::new();
            for pair in transaction.open_table(OUTCOMES)?.range::<u64>(..)? {
                let (index, bytes) = pair?;
                let event = postcard::from_bytes(bytes.value()).map_err(|error| StoreError::Corrupt {
                    what: "the outcome of an entry",
                    detail: error.to_string(),
                })?;
                found.push((index.value(), event));
            }
            Ok(found)
        })
    }

    /// Applies entries in order, durably and together with consensus's position. Returns the outcome of each that has a
    /// payload, and their evidence by index.
    ///
    /// # Errors
    /// When the store fails: then none of them is applied.
    pub(crate) async fn apply(
        &self,
        entries: Vec<EntryBytes>,
    ) -> Result<(Vec<Option<EntryOutcome>>, BTreeMap<u64, EntryEvidence>), StoreError> {
        let census = Arc::downgrade(&self.census);
        let (applied, difference, changed, deleted) = self
            .database
            .write(move |transaction| {
                let mut view = store::WriteView::open(transaction)?;
                view.census.clone_from(&census);
                let mut overlay = Overlay::new(&view);
                let (mut outcomes, mut all_evidence) = (Vec::with_capacity(entries.len()), BTreeMap::new());
                let mut marks = transaction.open_table(MARKS)?;
                // Whoever applies has recorded what came before.
                transaction.delete_table(OUTCOMES)?;
                let mut recent = transaction.open_table(OUTCOMES)?;
                transaction.delete_table(EVIDENCE)?;
                let mut kept = transaction.open_table(EVIDENCE)?;
                let cards =
                    AllCores.map_items(entries.iter().collect(), |entry| VerifiedCard::of(entry.payload.as_ref()?));
                for (entry, card) in entries.iter().zip(&cards) {
                    if let Some((voters, nodes)) = &entry.members {
                        registry::membership_applied(&mut overlay, voters, nodes).map_err(corrupt)?;
                    }
                    let outcome = entry
                        .payload
                        .as_ref()
                        .map(|payload| registry::apply_verified(&mut overlay, entry.index, payload, card.as_ref()));
                    let outcome = outcome.transpose().map_err(not_applied)?;
                    let root = outcome
                        .as_ref()
                        .map_or_else(|| state_root::root(&overlay), |outcome| Ok(outcome.root))
                        .map_err(corrupt)?;
                    marks.insert(entry.index, mark(&entry.position, root).as_bytes().as_slice())?;
                    if let Some(old) = entry.index.checked_sub(MARKS_KEPT) {
                        marks.remove(old)?;
                    }
                    if let (Some(outcome), Some(payload)) = (&outcome, &entry.payload) {
                        let event = postcard::to_stdvec(&applied_event(entry.index, payload, outcome))
                            .expect("audit events serialize to postcard");
                        recent.insert(entry.index, event.as_slice())?;
                        if let Some(evidence) = EntryEvidence::of(&overlay, payload, outcome).map_err(corrupt)? {
                            let bytes = postcard::to_stdvec(&evidence).expect("evidence serializes to postcard");
                            kept.insert(entry.index, bytes.as_slice())?;
                            all_evidence.insert(entry.index, evidence);
                        }
                    }
                    outcomes.push(outcome);
                }
                let changes = overlay.into_changes();
                let difference = Counts::difference(&view, &changes).map_err(corrupt)?;
                let (changed, mut deleted) = (changed_credentials(&view, &changes).map_err(corrupt)?, Vec::new());
                for id in &changed {
                    if changes.get(&registry::key(registry::table::CREDENTIAL, &[id.as_ref()])) == Some(&None) {
                        deleted.extend(view.credential(*id).map_err(corrupt)?.map(|record| (*id, record.holder)));
                    }
                }
                view.write(&changes)?;
                if let Some(last) = entries.last() {
                    transaction.open_table(POSITION)?.insert(APPLIED, last.position.as_slice())?;
                }
                Ok(((outcomes, all_evidence), difference, changed, deleted))
            })
            .await?;
        for (credential, holder) in deleted {
            tracing::warn!(%holder, %credential, "a credential got no key and is deleted");
        }
        self.directory.note(changed);
        if let Some(census) = &mut *self.census.lock() {
            census.add(difference);
        }
        Ok(applied)
    }
}

impl store::WriteView<'_> {
    fn get_cluster(&self) -> Result<Option<warifu_protocol::ClusterId>, StoreError> {
        use warifu_core::registry::StateStore as _;
        match self.get(&registry::key(registry::table::CLUSTER, &[])).map_err(corrupt)? {
            Some(_) => Ok(Some(self.cluster().map_err(corrupt)?.cluster)),
            None => Ok(None),
        }
    }
}

fn not_applied(error: ApplyError) -> StoreError {
    match error {
        ApplyError::Store(error) => corrupt(error),
        ApplyError::Outdated(error) => StoreError::declined(error.to_string()),
    }
}

fn corrupt(error: StateStoreError) -> StoreError {
    StoreError::Corrupt { what: "the registry", detail: error.reason }
}
