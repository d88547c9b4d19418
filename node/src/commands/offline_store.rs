//! Operations on the stores of a stopped node: restoring a backup, and checking for damage.

use std::path::Path;

use anyhow::Context as _;
use serde::Serialize;
use warifu_protocol::printable::error_chain;

use crate::base::durable;
use crate::daemon::run_markers;
use crate::daemon::start_files::read_genesis;
use crate::disk::config::NodeConfig;
use crate::disk::kek_manager::connect;
use crate::disk::local::{BackupSummary, LocalDamage, LocalStore, RestoredShares};
use crate::disk::store::{self, Database, DatabaseOptions};

/// The result of a restore.
#[derive(Debug, Serialize)]
pub struct Restored {
    /// The store that the shares are in now, which an order must admit.
    pub store: warifu_protocol::StoreId,
    /// The backup.
    pub backup: BackupSummary,
    /// Shares in it of credentials that this store knows to be destroyed: they stay away.
    pub destroyed: u64,
}

/// Puts a backup onto the store of a stopped node, which must be empty; a missing one is founded, unless the node
/// has run before.
///
/// # Errors
/// See [`crate::disk::local::BackupError`]; when the node runs, or its KEK is away.
pub fn restore(config: &NodeConfig, from: &Path) -> anyhow::Result<Restored> {
    let cluster = read_genesis(&config.node.genesis)?.cluster();
    if !config.local_store().exists() {
        // Enough of such stores would form an empty cluster under the old keys, which deletes the restored shares.
        run_markers::refuse_if_it_has_run(config, cluster)
            .context("run `init --replace` first, or `recover` if most disks are lost")?;
    }
    // Both before anything is founded: with a store there, `init --replace` would refuse the directory.
    let kek = connect(&config.kek_source()?, cluster, config.node.id).context("the key-encryption key")?;
    std::fs::File::open(from).with_context(|| format!("the backup {}", from.display()))?;
    durable::create_directory(&config.node.data)?;
    let options = DatabaseOptions { cache_bytes: config.store.local_cache_bytes };
    let database =
        Database::open(&config.local_store(), options).context("cannot open the local store; is the node stopped?")?;
    let store = LocalStore::open_locked(database, config.node.id, cluster).context("the local store")?;
    let RestoredShares { backup, destroyed } = store.restore(from, &kek)?;
    Ok(Restored { store: store.meta().store, backup, destroyed })
}

/// The stores that were checked and the damage found.
#[derive(Debug, Default, Serialize)]
pub struct CheckReport {
    /// Files that were read to their end.
    pub files: Vec<String>,
    /// Shares that open.
    pub shares: u64,
    /// Entries of the audit log whose hashes are those of its tree.
    pub audit_entries: u64,
    /// Why shares were not opened, if they were not.
    pub locked: Option<String>,
    /// What is damaged, in words.
    pub damage: Vec<String>,
}

/// Reads all stores of a stopped node: every page against its checksum, every share with the KEK, every audit entry
/// against the tree. Changes nothing.
///
/// # Errors
/// When there is no store, or the node runs.
pub fn check(config: &NodeConfig) -> anyhow::Result<CheckReport> {
    let genesis = read_genesis(&config.node.genesis)?;
    let mut report = CheckReport::default();
    for file in ["raft/raft.redb", "state.redb", "local.redb"] {
        let path = config.node.data.join(file);
        anyhow::ensure!(path.exists(), "{} does not exist", path.display());
        match store::verify(&path) {
            Ok(()) => report.files.push(file.to_owned()),
            Err(error @ store::StoreError::Damaged { .. }) => report.damage.push(error_chain(&error)),
            Err(error) => return Err(error).context("is the node stopped?"),
        }
    }
    if !report.files.iter().any(|file| file == "local.redb") {
        return Ok(report);
    }
    let database = store::open_unchanged(&config.local_store())?;
    let kek = connect(&config.kek_source()?, genesis.cluster(), config.node.id);
    let found =
        LocalDamage::look(&database, config.node.id, genesis.cluster(), kek.map_err(|error| error_chain(&error)));
    report.damage.extend(found.damage);
    (report.shares, report.audit_entries, report.locked) = (found.shares, found.audit_entries, found.locked);
    Ok(report)
}
