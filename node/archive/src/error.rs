//! The errors of an archive.

use std::io;
use std::path::{Path, PathBuf};

use warifu_core::audit::AuditTreeError;
use warifu_protocol::ClusterId;

/// Why an archive cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The file system failed.
    #[error("cannot {action} {}", path.display())]
    Io {
        /// The operation, as a verb.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// A file is not as it was written.
    #[error("{} is damaged: {detail}; restore it from a backup", path.display())]
    Damaged { path: PathBuf, detail: String },
    /// No segment has the entry.
    #[error("no segment in {} has audit entry {position}; it was erased by order, or a file is missing", path.display())]
    Missing { path: PathBuf, position: u64 },
    /// The directory has no store.
    #[error("{} is not an audit archive: it has no directory with a store.json", path.display())]
    NotAnArchive { path: PathBuf },
    /// A segment exists where the store has other entries.
    #[error("{} does not match the node's audit log; the store may be an old copy, and the file is left as it is", path.display())]
    Conflict { path: PathBuf },
    /// The segments are not those that the witnesses saw.
    #[error("the segments do not have the root that other nodes cosigned in {}: the log was changed", path.display())]
    Rewritten { path: PathBuf },
    /// A store belongs to another cluster than the genesis.
    #[error("{} belongs to cluster {found}, not to cluster {expected}", path.display())]
    OtherCluster { path: PathBuf, found: ClusterId, expected: ClusterId },
    /// The archive was opened without keys, and a record must be sealed.
    #[error("a record cannot be sealed without a directory for the archive keys")]
    NoKeys,
    /// An entry is not of a version that this binary reads.
    #[error("audit entry {position} cannot be decoded; a newer version may have written it")]
    Undecodable { position: u64 },
    /// The log does not have the entry or tree.
    #[error(transparent)]
    Tree(#[from] AuditTreeError),
    /// The node's store, which has the newest entries, failed.
    #[error("the node's audit log cannot be read: {reason}")]
    Store { reason: String },
}

impl ArchiveError {
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }

    pub(crate) fn damaged(path: &Path, detail: impl Into<String>) -> Self {
        Self::Damaged { path: path.to_owned(), detail: detail.into() }
    }

    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}
