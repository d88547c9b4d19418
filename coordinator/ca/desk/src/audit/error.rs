//! The errors of audit queries.

use std::path::PathBuf;

use warifu_api::ApiError;
use warifu_archive::ArchiveError;
use warifu_archive::index::IndexError;
use warifu_client::card::CardError;
use warifu_client::cluster::RosterError;
use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;
use warifu_protocol::audit_query::AuditRefusal;
use warifu_protocol::{LogId, NodeId, RosterChainError};

use crate::facts::FactsError;

/// An error in querying audit logs.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// No node answered, and at least one refused the asker or the call.
    #[error("the nodes refuse the query: {0}")]
    Refused(AuditRefusal),
    /// No node answered.
    #[error("no node was heard:{}", listed(.0))]
    NobodyHeard(Vec<(NodeId, String)>),
    #[error("the coordinator is too old to relay audit queries; upgrade it, or use another one")]
    CoordinatorOutdated,
    #[error("the roster orders do not verify against the genesis")]
    Roster(#[from] RosterChainError),
    #[error(transparent)]
    ServedRoster(#[from] FactsError),
    #[error("the roster in the archives is refused")]
    ArchivedRoster(#[from] RosterError),
    /// The call needs the registry or a running node.
    #[error("this needs a running cluster, not a copy of an archive")]
    NeedsCluster,
    #[error("the archive `{}` cannot be read", directory.display())]
    Archive {
        directory: PathBuf,
        #[source]
        source: ArchiveError,
    },
    /// A copy belongs to another cluster, or contradicts its own checkpoint.
    #[error("the copy of {log} in `{}` cannot be trusted: {reason}", directory.display())]
    CopyRefused { directory: PathBuf, log: LogId, reason: String },
    #[error("the start of the period must be before its end")]
    EmptyPeriod,
    #[error(transparent)]
    Index(#[from] IndexError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    #[error(transparent)]
    Card(#[from] CardError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl warifu_pages::Explain for AuditError {}

impl AuditError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) | Self::ServedRoster(FactsError::Api(error)) => ErrorKind::of_api(error),
            Self::ServedRoster(FactsError::Unsigned { kind: ErrorKind::Unknown, .. })
            | Self::NobodyHeard(_)
            | Self::CoordinatorOutdated => ErrorKind::Unknown,
            Self::NeedsCluster | Self::EmptyPeriod => ErrorKind::Usage,
            _ => ErrorKind::Refused,
        }
    }
}

fn listed(reasons: &[(NodeId, String)]) -> String {
    let lines: Vec<String> = reasons.iter().map(|(node, reason)| format!("\nnode {node}: {reason}")).collect();
    lines.concat()
}
