//! The local store, which is not replicated: the store's identity, the audit log, the signed request numbers, the
//! enforced stops and the shares.

mod audit;
mod backup;
mod check;
mod clocks;
mod destroyed;
mod holds;
mod marks;
mod meta;
mod outbox;
mod records;
mod rotated;
mod rotation;
mod segments;
mod shares;
mod spent;
mod stopped;
mod superseded;
mod sweep;
mod vault;
mod witnessed;

pub use backup::{BackupError, BackupHeader, BackupSummary, RestoredShares};
pub(crate) use backup::{FrozenShares, check_backup};
pub use check::LocalDamage;
pub(crate) use clocks::Moment;
pub use destroyed::{Destruction, Ended, Gone};
pub use marks::Mark;
pub(crate) use meta::found_as;
pub use meta::{StoreMeta, draw_boot};
pub(crate) use outbox::{Waiting, journalled};
pub use records::AppliedWrite;
pub(crate) use rotated::Rotated;
pub use rotation::Shredded;
pub use segments::open_compacted;
pub use superseded::{ShareStatus, Swept};
pub use sweep::SweepCursor;
pub use vault::{KEK_DEADLINE, KekStatus};
pub use warifu_core::site::{AuditWrite, HoldEnd, HoldRecord, SpendOutcome, StartRecord};

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use warifu_archive::{ArchiveError, StoreArchive};
use warifu_protocol::{ArchiveStatus, BootId, ClusterId, CredentialId, Epoch, NodeId};

use super::kek::KekProvider;
use super::store::{Database, DatabaseOptions, StoreHealth};
use crate::base::blocking;
use crate::base::blocking::Running;
use crate::disk::kek;
use crate::disk::store;

/// The node's local store.
pub struct LocalStore {
    database: Database,
    vault: vault::Vault,
    clocks: clocks::Clocks,
    archive: OnceLock<StoreArchive>,
    /// What the archiver and the background check last found.
    archive_notes: Mutex<ArchiveStatus>,
    /// Shares that did not open and are not noted on disk yet.
    suspects: Mutex<BTreeSet<(CredentialId, Epoch)>>,
    node: NodeId,
    cluster: ClusterId,
    meta: StoreMeta,
}

impl LocalStore {
    /// Opens the store, or founds it on an empty disk, counts this start, and unlocks it.
    ///
    /// # Errors
    /// When the file cannot be opened, belongs to another node or cluster, or its keys cannot be unwrapped.
    pub fn open(
        path: &Path,
        options: DatabaseOptions,
        kek: Arc<dyn KekProvider>,
        node: NodeId,
        cluster: ClusterId,
    ) -> Result<Self, LocalStoreError> {
        Self::open_on(Database::open(path, options)?, kek, node, cluster)
    }

    /// As [`Self::open`], on a store that is open already.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_on(
        database: Database,
        kek: Arc<dyn KekProvider>,
        node: NodeId,
        cluster: ClusterId,
    ) -> Result<Self, LocalStoreError> {
        let store = Self::open_locked(database, node, cluster)?;
        store.unlock(kek)?;
        Ok(store)
    }

    /// As [`Self::open_on`], without the KEK: everything works but what seals or opens shares, until [`Self::unlock`].
    ///
    /// # Errors
    /// When the file belongs to another node or cluster, or the store fails.
    pub fn open_locked(database: Database, node: NodeId, cluster: ClusterId) -> Result<Self, LocalStoreError> {
        let meta = meta::start(&database, node, cluster)?;
        vault::create_tables(&database)?;
        shares::create_tables(&database)?;
        records::create_tables(&database)?;
        Ok(Self {
            clocks: clocks::Clocks::open(&database)?,
            database,
            vault: vault::Vault::default(),
            archive: OnceLock::new(),
            archive_notes: Mutex::default(),
            suspects: Mutex::default(),
            node,
            cluster,
            meta,
        })
    }

    /// Returns the identity of this store and this start.
    #[must_use]
    pub const fn meta(&self) -> &StoreMeta {
        &self.meta
    }

    /// Works with the store on a thread that may wait. Async code must not read it directly.
    pub(crate) fn run_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Running<T> {
        let local = Arc::clone(self);
        blocking::run(move || work(&local))
    }

    pub(crate) const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Counts another start under a boot id of its own, for a confirmation that begins anew in a running process.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn begin_again(&self, boot: BootId) -> Result<(), LocalStoreError> {
        meta::begin(&self.database, boot).await?;
        Ok(())
    }

    /// Notes that the latest start was confirmed.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn note_confirmed(&self) -> Result<(), LocalStoreError> {
        meta::change(&self.database, |_, record| {
            record.unconfirmed = 0;
            Ok(())
        })
        .await?;
        Ok(())
    }

    /// Returns the on-disk record of starts.
    ///
    /// # Errors
    /// When the store fails.
    pub fn starts(&self) -> Result<StartRecord, LocalStoreError> {
        Ok(meta::read(&self.database)?)
    }

    /// Whether the store takes writes.
    #[must_use]
    pub fn health(&self) -> StoreHealth {
        self.database.health()
    }

    pub(crate) fn write_wait(&self) -> Duration {
        self.database.write_wait()
    }

    /// Seals and opens a record, and writes durably, as a signature does. Blocks.
    pub(crate) fn probe(&self) -> Result<(), LocalStoreError> {
        const LABEL: &[u8] = b"warifu-probe";
        let sealer = self.vault.unlocked()?.sealer;
        sealer.unseal(LABEL, &sealer.seal(LABEL, LABEL)?)?;
        Ok(self.database.probe()?)
    }

    pub(crate) fn commits(&self) -> tokio::sync::watch::Receiver<()> {
        self.database.commits()
    }
}

/// Why the local store cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LocalStoreError {
    /// The disk or file.
    #[error(transparent)]
    Store(#[from] store::StoreError),
    /// The archive, which has the older part of the audit log.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The key-encryption key.
    #[error("the key-encryption key")]
    Kek(#[from] kek::KekError),
    /// The KEK has not been reached since the start.
    #[error("the shares are locked: the key-encryption key has been unreachable since the node started")]
    Locked,
    /// The KEK does not answer.
    #[error("the key-encryption key did not respond within {seconds} s")]
    KekSilent {
        /// How long was waited.
        seconds: u64,
    },
    /// A sealed record.
    #[error("a sealed record")]
    Seal(#[from] kek::SealError),
    /// The store is another node's.
    #[error("the store belongs to node {found_node} of cluster {found_cluster}; give each node its own data directory")]
    OtherNode {
        /// Node found.
        found_node: NodeId,
        /// Cluster found.
        found_cluster: ClusterId,
    },
    /// A record of the audit log cannot be put into its tree.
    #[error("the audit log is damaged: {reason}")]
    Audit {
        /// What is wrong.
        reason: String,
    },
    /// A share cannot be read.
    #[error("the share of {credential} is damaged: {reason}")]
    Share {
        credential: CredentialId,
        /// What is wrong.
        reason: String,
    },
}
