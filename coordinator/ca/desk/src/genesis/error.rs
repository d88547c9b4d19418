//! The errors of founding a cluster.

use std::path::PathBuf;

use warifu_client::files::FileError;
use warifu_client::keys::LocalKeyError;
#[cfg(feature = "coordinator-identity")]
use warifu_protocol::transport::IdentityError;
use warifu_protocol::{GenesisError, Name};

/// An error in writing or signing a genesis.
#[derive(Debug, thiserror::Error)]
pub enum FoundingError {
    #[error(transparent)]
    File(#[from] FileError),
    /// A genesis of format 1 lacks a signature, so no cluster has been founded with it.
    #[error(
        "`{}` is the draft of a legacy cluster, which can no longer be founded; remove it, and have `warifu setup` write \
         a new one for every officer to sign",
        path.display()
    )]
    LegacyDraft { path: PathBuf },
    /// The genesis in a file is refused.
    #[error("the genesis `{}` is invalid", path.display())]
    Refused {
        path: PathBuf,
        #[source]
        source: GenesisError,
    },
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
    #[cfg(feature = "coordinator-identity")]
    #[error("cannot create the coordinator's TLS identity")]
    Identity(#[from] IdentityError),
    #[error("cannot create the officer's client certificate")]
    ClientCertificate(#[from] rcgen::Error),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
}
