//! `warifu-node found`: creates the store of a new node.

use anyhow::{Context as _, bail};
use serde::Serialize;
use warifu_protocol::{ClusterId, NodeId, StoreId};

use crate::base::durable;
use crate::daemon::run_markers::{LOST, leave_markers, refuse_if_it_has_run};
use crate::daemon::start_files::{StartFiles, refuse_root};
use crate::disk::config::{KekSource, NodeConfig};
use crate::disk::kek::{FileKek, KekError};
use crate::disk::kek_manager::connect;
use crate::disk::local::LocalStore;
use crate::disk::placement::{BackupPlaces, Storage, close_to_others};
use crate::disk::store::{Database, DatabaseOptions};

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

/// Creates the local store, and a KEK if there is none. The first start creates the other stores. Blocks.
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
    durable::create_directory(data)?;
    close_to_others(data)?;
    let database = Database::open(&config.local_store(), DatabaseOptions::default()).context("the local store")?;
    let local = LocalStore::open_on(database, kek, node, cluster).or_else(|error| {
        // The store is empty, and would keep the node from being founded with a KEK that works.
        durable::remove(&config.local_store().with_added_extension("acknowledged"))?;
        durable::remove(&config.local_store())?;
        Err(error).context("the local store")
    })?;
    leave_markers(config, cluster);
    Ok(Founded { node, cluster, store: local.meta().store })
}
