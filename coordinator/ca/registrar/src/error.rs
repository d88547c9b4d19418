//! Errors at the start, and of requests.

use std::net::SocketAddr;
use std::path::PathBuf;

use warifu_api::ProblemCode;
use warifu_application::{Hold, Reason, Refusal, Stage};
use warifu_client::cluster::ClusterFileError;
use warifu_client::connection::ConnectionError;
use warifu_client::error::chain;
use warifu_client::files::FileError;
use warifu_facts::FactsError;
use warifu_facts::applications::Rejection;
use warifu_facts::directory::DirectoryError;
use warifu_protocol::strict::Unconverted;

/// The registrar cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Genesis(#[from] ClusterFileError),
    #[error("the settings in [https] cannot be used")]
    Https(#[from] warifu_https::TlsError),
    #[error("the settings in [coordinator] cannot be used")]
    Coordinator(#[from] ConnectionError),
    /// A setting, or a file that it names, is invalid.
    #[error("{0}")]
    Setting(String),
    #[error("another registrar is running on `{}`", data.display())]
    Running { data: PathBuf },
    #[error("the store `{}` cannot be opened: {reason}", path.display())]
    Store { path: PathBuf, reason: String },
    #[error(
        "the store `{}` is missing or empty, but its sealing key exists: restore the store from a backup. If this \
         registrar never had one, or no backup is left, run `warifu registrar new-store`", path.display()
    )]
    StoreLost { path: PathBuf },
    #[error("no backup was written to `{}`: {reason}", path.display())]
    Backup { path: PathBuf, reason: String },
    #[error("cannot listen on {address}")]
    Listen {
        address: SocketAddr,
        #[source]
        source: std::io::Error,
    },
}

/// A request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The store, a setting, a CRL or an OCSP answer is missing for the moment. The text has no personal data.
    #[error("{0}")]
    Unavailable(String),
    /// The cluster gives no usable answer. The text may have the addresses of coordinators and nodes.
    #[error("{0}")]
    Cluster(String),
    #[error(transparent)]
    Unconverted(#[from] Unconverted),
    /// The client must correct its request.
    #[error("{detail}")]
    Request { status: u16, code: ProblemCode, detail: String },
}

impl Failure {
    pub(crate) fn unavailable(error: impl std::error::Error) -> Self {
        Self::Unavailable(chain(&error))
    }

    pub(crate) fn request(status: u16, code: ProblemCode, detail: impl Into<String>) -> Self {
        Self::Request { status, code, detail: detail.into() }
    }
}

impl From<Reason> for Failure {
    fn from(reason: Reason) -> Self {
        Self::Refused(reason.into())
    }
}

impl From<FactsError> for Failure {
    fn from(error: FactsError) -> Self {
        Self::Cluster(chain(&error))
    }
}

impl From<DirectoryError> for Failure {
    fn from(error: DirectoryError) -> Self {
        Self::Cluster(chain(&error))
    }
}

impl From<rusqlite::Error> for Failure {
    fn from(error: rusqlite::Error) -> Self {
        Self::Unavailable(format!("the registrar's store failed: {error}"))
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        let closed = |detail| Self::request(409, ProblemCode::ApplicationClosed, detail);
        match rejection {
            Rejection::Closed(Stage::Done) => closed("the application is done already"),
            Rejection::Closed(_) => closed("the application is refused already"),
            Rejection::Accepted => closed("an officer has accepted the application; ask the desk to refuse it"),
            Rejection::CheckNeeded => {
                let detail = "a person must check this application; read it again, and state what was checked";
                Self::request(422, ProblemCode::CheckNeeded, detail)
            }
            Rejection::Failed(refusal) => Self::Refused(refusal),
            Rejection::Unchecked(reason) => Self::Unavailable(reason),
        }
    }
}

impl From<Failure> for Hold {
    fn from(failure: Failure) -> Self {
        if let Failure::Refused(refusal) = failure {
            Self::Failed(refusal)
        } else {
            Self::Unchecked(failure.to_string())
        }
    }
}
