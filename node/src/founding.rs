//! `warifu-node found`: creates the store of a new node.
//!
//! A node that has voted must never get an empty store under the same keys, because it could vote twice in one term.
//! Each start therefore leaves a marker outside the data directory, where it outlasts the loss of that disk.

use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use serde::Serialize;
use warifu_archive::atomic_file::sync_parent;
use warifu_protocol::{ClusterId, NodeId, StoreId};

use crate::config::{KekSource, NodeConfig};
use crate::kek::manager::connect;
use crate::kek::{FileKek, KekError};
use crate::local::{LocalStore, Mark};
use crate::start_files::{StartFiles, refuse_root};
use crate::storage::{BackupPlaces, Storage, close_to_others};
use crate::store::{Database, DatabaseOptions};

/// A new store.
#[derive(Debug, Serialize)]
pub struct Founded {
    /// The node's id.
    pub node: NodeId,
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// The id of the store.
    pub store: StoreId,
}

/// Creates the local store, and a file KEK if there is none. The first start creates the other stores. Blocks.
///
/// # Errors
/// Fails before it creates a store if the node has run before, could not start with these files, or has unsafe storage.
pub fn found(config: &NodeConfig, backups: &BackupPlaces) -> anyhow::Result<Founded> {
    let (node, data) = (config.node.id, &config.node.data);
    let files = StartFiles::read(config)?;
    let cluster = files.genesis.cluster();
    refuse_if_it_has_run(config, cluster)?;
    files.check_own_entry(node)?;
    refuse_root(config)?;
    Storage::of(config).check_new(backups)?;
    let source = config.kek_source()?;
    let kek = match (connect(&source, cluster, node), &source) {
        (Err(KekError::Missing { .. }), KekSource::File(directory)) => {
            FileKek::init(directory).and_then(|_| connect(&source, cluster, node))
        }
        (kek, _) => kek,
    };
    let kek = kek.context("the key-encryption key")?;
    // A token has no place for a marker, but only a store makes it generate a KEK.
    if matches!(source, KekSource::Pkcs11(_)) && !kek.generations().context("the key-encryption key")?.is_empty() {
        bail!("the token has a KEK of this node, so {LOST}");
    }
    kek.check_writable().context("the key-encryption key")?;
    crate::durable::create_directory(data)?;
    close_to_others(data)?;
    let database = Database::open(&config.local_store(), DatabaseOptions::default()).context("the local store")?;
    let local = LocalStore::open_on(database, kek, node, cluster).context("the local store")?;
    leave_markers(config, cluster);
    Ok(Founded { node, cluster, store: local.meta().store })
}

const LOST: &str = "the node has run before and its store is missing: mount the data directory; if the disk is lost, \
                    officers must repair the node by order (runbooks/lost-disk.md)";

/// Fails if the data directory or a marker shows that the node has had a store in this cluster.
pub(crate) fn refuse_if_it_has_run(config: &NodeConfig, cluster: ClusterId) -> anyhow::Result<()> {
    let data = &config.node.data;
    ensure!(
        !config.local_store().exists(),
        "{} already has a store; start the node without founding it",
        data.display()
    );
    let remains = ["local.redb.acknowledged", "state.redb", "raft"].map(|name| data.join(name));
    match remains.into_iter().chain(markers(config, cluster)).find(|path| path.exists()) {
        Some(path) => bail!("{} shows that {LOST}", path.display()),
        None => Ok(()),
    }
}

/// Records that the node has a store, beside its keys and beside a file KEK. Either place may be read-only.
pub(crate) fn leave_markers(config: &NodeConfig, cluster: ClusterId) {
    for path in markers(config, cluster).filter(|path| !path.exists()) {
        let written = File::create(&path).and_then(|_| sync_parent(&path));
        if let Err(error) = written {
            tracing::debug!(%error, path = %path.display(), "cannot record here that the node has run");
        }
    }
}

/// Creates the directory for a trial's first journal. Any other missing directory may be a volume that is not mounted.
pub(crate) fn make_trial_journal_directory(config: &NodeConfig, local: &LocalStore) -> anyhow::Result<()> {
    if let Some(directory) = &config.node.journal
        && Storage::of(config).is_waived()
        && local.mark(Mark::JournalBytes)? == 0
        && !directory.exists()
    {
        crate::durable::create_directory(directory)?;
    }
    Ok(())
}

fn markers(config: &NodeConfig, cluster: ClusterId) -> impl Iterator<Item = PathBuf> {
    [config.kek_directory(), config.node.keys.clone()]
        .into_iter()
        .map(move |directory| directory.join(format!("has-run-{cluster}")))
}
