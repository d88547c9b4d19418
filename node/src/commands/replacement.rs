//! Replacement of a node that lost its disk: new keys and an empty store, for the order that admits them.

use std::path::Path;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use warifu_protocol::{NodeEntry, NodeId, Sha256, StoreId};

use crate::base::durable;
use crate::daemon::start_files::read_genesis;
use crate::daemon::store_pin;
use crate::disk::keys::NodeKeys;
use crate::disk::local::LocalStore;
use crate::disk::store::{Database, DatabaseOptions};

/// The data for an order that replaces a lost store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replacement {
    /// The empty store.
    pub store: StoreId,
    /// The site's entry with new keys.
    pub node: NodeEntry,
}

/// Makes keys in `keys` and an empty store in `data`, both of which must not be there yet. The node starts on them
/// without being founded, once the order is applied. The store keeps the roster pin.
///
/// # Errors
/// When something is there already, or cannot be made.
pub fn prepare(
    keys: &Path,
    data: &Path,
    genesis: &Path,
    id: NodeId,
    address: &str,
    pin: Option<Sha256>,
) -> anyhow::Result<Replacement> {
    let genesis = read_genesis(genesis)?;
    let path = data.join("local.redb");
    anyhow::ensure!(
        !path.exists(),
        "{} already contains a store; a replacement node must start with an empty directory",
        data.display()
    );
    let node = NodeKeys::init(keys, id, address).context("cannot generate the keys")?;
    durable::create_directory(data)?;
    store_pin::write(data, pin)?;
    let database = Database::open(&path, DatabaseOptions::default()).context("the local store")?;
    let local = LocalStore::open_locked(database, id, genesis.cluster()).context("the local store")?;
    Ok(Replacement { store: local.meta().store, node })
}
