//! The errors of searches and lists.

use warifu_api::ApiError;
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;

/// An error in a search or a list.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error("no holder or credential has the identifier `{id}`")]
    Unknown { id: String },
    #[error("`{text}` is neither a holder's identifier (a-z 0-9 - _ .) nor a credential's (32 hexadecimal digits)")]
    Reference { text: String },
    #[error("the nodes are still building their search index after a start; try again in a minute")]
    Indexing,
    #[error("this coordinator is too old to look up holders: name credentials by their identifiers, or upgrade it")]
    Unsupported,
    #[error("the coordinator's response does not answer the query; report this, and use another coordinator")]
    Unexpected,
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl DirectoryError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Connection(error) => error.kind(),
            Self::Reference { .. } => ErrorKind::Usage,
            Self::Indexing | Self::Unexpected => ErrorKind::Unknown,
            Self::Unknown { .. } | Self::Unsupported => ErrorKind::Refused,
        }
    }
}
