//! The genesis and roster files, from which a client knows its cluster.

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use warifu_protocol::cluster::{ROSTER_FILE_BYTES_MAX, RosterFileError};
use warifu_protocol::genesis::GENESIS_BYTES_MAX;
use warifu_protocol::{ClusterRecord, Genesis, GenesisError, RosterFile};

use crate::files::{self, FileError};

/// A genesis or roster file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ClusterFileError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The genesis.
    #[error("the genesis `{}` is invalid", path.display())]
    Genesis {
        path: PathBuf,
        #[source]
        source: GenesisError,
    },
    /// The roster file.
    #[error("the roster `{}` is invalid", path.display())]
    Roster {
        path: PathBuf,
        #[source]
        source: RosterFileError,
    },
}

/// Reads and checks a genesis.
///
/// # Errors
/// [`ClusterFileError::File`] or [`ClusterFileError::Genesis`].
pub fn load_genesis(path: &Path) -> Result<Genesis, ClusterFileError> {
    let text = files::read_text(path, "genesis", GENESIS_BYTES_MAX)?;
    Genesis::from_toml(&text).map_err(|source| ClusterFileError::Genesis { path: path.to_owned(), source })
}

/// Follows the orders of a roster file from the genesis; without a file the cluster is as it was founded.
///
/// # Errors
/// [`ClusterFileError::File`] or [`ClusterFileError::Roster`].
pub fn load_cluster(genesis: &Genesis, roster: Option<&Path>) -> Result<ClusterRecord, ClusterFileError> {
    let Some(path) = roster else { return Ok(ClusterRecord::founded(genesis)) };
    let text = files::read_text(path, "roster", ROSTER_FILE_BYTES_MAX)?;
    RosterFile::follow(&text, genesis).map_err(|source| ClusterFileError::Roster { path: path.to_owned(), source })
}

/// Reads a TOML file with a roster entry or a policy; `what` names it in messages.
pub fn read_toml<T: DeserializeOwned>(path: &Path, what: &'static str) -> Result<T, FileError> {
    let text = files::read_text(path, what, ENTRY_BYTES_MAX)?;
    toml::from_str(&text).map_err(|error| files::malformed(path, what, error.to_string().trim_end()))
}

/// Largest entry: a node's has about 2 KiB, most of it its sealing key.
const ENTRY_BYTES_MAX: usize = 64 * 1024;
