//! An archive directory, with the stores in it.

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use warifu_protocol::cluster::ROSTER_FILE_BYTES_MAX;
use warifu_protocol::{ClusterId, NodeId, StoreId};

use crate::error::ArchiveError;
use crate::files;
use crate::keys::ArchiveKeys;
use crate::store::StoreArchive;

pub(crate) const STORE_FILE: &str = "store.json";
pub(crate) const GENESIS_FILE: &str = "genesis.toml";
pub(crate) const ROSTER_FILE: &str = "roster.json";
/// Only read: programs before 0.6.0 kept a legacy cluster's consents beside the roster file.
pub(crate) const CONSENTS_FILE: &str = "roster.consents.json";
pub(crate) const RETENTION_FILE: &str = "retention.json";

/// The identity of the store that wrote a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoreInfo {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub store: StoreId,
    /// How many stores the node had before this one. It is part of the origin of the log's checkpoints.
    pub number: u32,
}

/// A node's archive, or a copy of it.
#[derive(Clone, Debug)]
pub struct Archive {
    directory: PathBuf,
    keys: Option<ArchiveKeys>,
}

impl Archive {
    /// Names an archive without reading it. Without `keys`, sealed records cannot be read or written.
    #[must_use]
    pub fn new(directory: &Path, keys: Option<&Path>) -> Self {
        Self { directory: directory.to_owned(), keys: keys.map(ArchiveKeys::new) }
    }

    /// Returns the archive's directory.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the keys, if their directory was given.
    #[must_use]
    pub const fn keys(&self) -> Option<&ArchiveKeys> {
        self.keys.as_ref()
    }

    /// Returns the part of the archive that this store writes. It need not exist yet.
    #[must_use]
    pub fn store(&self, info: StoreInfo) -> StoreArchive {
        StoreArchive::new(self.clone(), self.directory.join(format!("node-{}-{}", info.node, info.store)), info)
    }

    /// Lists the stores by node and number. The directory of a single store is accepted as an archive too.
    ///
    /// # Errors
    /// When there is no store, or the `store.json` of one cannot be read.
    pub fn stores(&self) -> Result<Vec<StoreArchive>, ArchiveError> {
        let mut stores = self.open_each()?.into_iter().collect::<Result<Vec<_>, _>>()?;
        stores.sort_by_key(|store| (store.info().node, store.info().number));
        Ok(stores)
    }

    /// As [`Self::stores`], with a result for each store.
    pub(crate) fn open_each(&self) -> Result<Vec<Result<StoreArchive, ArchiveError>>, ArchiveError> {
        let paths = if self.directory.join(STORE_FILE).exists() {
            vec![self.directory.clone()]
        } else {
            files::list(&self.directory, |name| {
                let path = self.directory.join(name);
                let is_named_as_store = name.rsplit('-').next().is_some_and(|id| id.parse::<StoreId>().is_ok());
                (path.join(STORE_FILE).exists() || (is_named_as_store && path.is_dir())).then_some(path)
            })?
        };
        if paths.is_empty() {
            return Err(ArchiveError::NotAnArchive { path: self.directory.clone() });
        }
        let open =
            |path: PathBuf| read_json(&path.join(STORE_FILE)).map(|info| StoreArchive::new(self.clone(), path, info));
        Ok(paths.into_iter().map(open).collect())
    }
}

pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, ArchiveError> {
    let text = files::read_text(path, ROSTER_FILE_BYTES_MAX)?;
    serde_json::from_str(&text).map_err(|error| ArchiveError::damaged(path, error.to_string()))
}
