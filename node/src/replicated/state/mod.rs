//! The replicated registry on this node's disk.

mod apply;
mod card_serials;
mod census;
mod directory;
mod evidence;
mod recovery;
mod snapshot;
mod store;
mod tried_logins;

pub(crate) use apply::AppliedBatch;
pub(crate) use evidence::EntryEvidence;
pub use snapshot::{FrozenState, PairWriter, SnapshotError};
pub use store::StateView;
pub use warifu_core::site::{applied_event, mark};

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use redb::{ReadableTable as _, TableDefinition};
use warifu_core::registry::{self, Overlay, PlanMember, Registry as _, StateStoreError, state_root};
use warifu_protocol::health::KeyGroup;
use warifu_protocol::{AuditEvent, Genesis, NodeId, Sha256};

use self::census::Census;
use self::directory::Directory;
use self::evidence::EVIDENCE;
use self::tried_logins::TriedLogins;
use crate::disk::kek::Cipher;
use crate::disk::store::{Database, DatabaseOptions, StoreError, StoreHealth};

/// The position that Raft stores beside the registry, as bytes that only Raft interprets.
const POSITION: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("position");
const APPLIED: &str = "applied";

/// The mark of the state after each of the last entries, by index. Another node that was sent a snapshot of one of
/// these positions asks for it.
const MARKS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("marks");

/// The outcomes of the last transaction's entries, by index, as audit events. The audit log is in another store, and a
/// crash may come between the two commits.
const OUTCOMES: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("outcomes");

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
    serials_cipher: Option<Arc<Cipher>>,
    pub(crate) tried_logins: Arc<TriedLogins>,
}

impl StateDatabase {
    /// Opens the store, or founds it from the genesis.
    ///
    /// # Errors
    /// When it cannot be opened or belongs to another cluster.
    pub fn open(path: &Path, options: DatabaseOptions, genesis: Arc<Genesis>) -> Result<Self, StoreError> {
        let database = Database::open(path, options)?;
        let founder = Arc::clone(&genesis);
        database.write_blocking(move |transaction| {
            transaction.open_table(POSITION)?;
            transaction.open_table(MARKS)?;
            transaction.open_table(OUTCOMES)?;
            transaction.open_table(EVIDENCE)?;
            transaction.open_table(card_serials::CARD_SERIALS)?;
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
        Ok(Self {
            census: Arc::default(),
            database,
            directory: Arc::default(),
            genesis,
            serials_cipher: None,
            tried_logins: Arc::default(),
        })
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

    pub(crate) fn write_wait(&self) -> std::time::Duration {
        self.database.write_wait()
    }

    pub(crate) fn commits(&self) -> tokio::sync::watch::Receiver<()> {
        self.database.commits()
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
            for pair in transaction.open_table(OUTCOMES)?.range(..)? {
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

fn corrupt(error: StateStoreError) -> StoreError {
    StoreError::Corrupt { what: "the registry", detail: error.reason }
}
