//! What can go wrong while a cluster is founded.

use std::path::PathBuf;

use warifu_client::files::FileError;
use warifu_client::keys::LocalKeyError;
#[cfg(feature = "coordinator-identity")]
use warifu_protocol::transport::IdentityError;
use warifu_protocol::{GenesisError, Name};

/// Why a genesis cannot be written or signed.
#[derive(Debug, thiserror::Error)]
pub enum FoundingError {
    #[error(transparent)]
    File(#[from] FileError),
    /// What the founders put together cannot be a cluster.
    #[error("the founding members and terms cannot be a cluster")]
    Draft {
        #[source]
        source: GenesisError,
    },
    /// The genesis in a file is refused.
    #[error("the genesis `{}` is refused", path.display())]
    Refused {
        path: PathBuf,
        #[source]
        source: GenesisError,
    },
    /// A CA's certificate that is no anchor.
    #[error("`{}` cannot be a trust anchor", path.display())]
    Anchor {
        path: PathBuf,
        #[source]
        source: warifu_pki::AnchorError,
    },
    /// The genesis does not name this officer with this key.
    #[error("the genesis does not name officer {officer} with this key and role")]
    OfficerUnknown { officer: Name },
    /// The officer has signed it already.
    #[error("officer {officer} has signed this genesis already")]
    SignedAlready { officer: Name },
    /// A coordinator's TLS identity.
    #[cfg(feature = "coordinator-identity")]
    #[error("the coordinator's identity cannot be made")]
    Identity(#[from] IdentityError),
    /// Signing.
    #[error(transparent)]
    Key(#[from] LocalKeyError),
}
