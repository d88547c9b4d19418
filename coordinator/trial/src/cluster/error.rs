//! Errors of the local cluster.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use warifu_api::ApiError;
use warifu_client::card::CardError;
use warifu_client::cluster::ClusterFileError;
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;
use warifu_client::files::FileError;
use warifu_client::keys::{LocalKeyError, OfficerKeyError, PassphraseError};
use warifu_client::terminal::TerminalError;
use warifu_desk::credential::CredentialError;
use warifu_desk::crl::UnreadableCrl;
use warifu_desk::genesis::FoundingError;
use warifu_desk::orders::OrderError;
use warifu_protocol::{CredentialId, GenesisError, NodeId};
use warifu_setup::SetupError;

use crate::card::TrialCardError;
use crate::pki::TrialPkiError;

/// A local cluster cannot be founded, started or used.
#[derive(Debug, thiserror::Error)]
pub enum LocalClusterError {
    #[error("cannot arrange the cluster's files at `{}`", path.display())]
    Layout { path: PathBuf, source: io::Error },
    #[error(transparent)]
    File(#[from] FileError),
    /// The directory holds something already.
    #[error("`{}` is not empty: choose a new directory", path.display())]
    NotEmpty { path: PathBuf },
    #[error("cannot generate the keys of node {node}")]
    NodeKeys { node: NodeId, source: warifu_node::disk::keys::KeysError },
    #[error(transparent)]
    NodeConfig(#[from] warifu_node::disk::config::ConfigError),
    #[error(transparent)]
    Passphrase(#[from] PassphraseError),
    #[error(transparent)]
    OfficerKey(#[from] OfficerKeyError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    #[error(transparent)]
    TrialPki(#[from] TrialPkiError),
    /// A holder's existing key, for a trial import.
    #[error("cannot generate a holder's key")]
    SecondKey(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("cannot create a TLS certificate for {whom}")]
    Certificate { whom: String, source: rcgen::Error },
    /// The founding terms.
    #[error(transparent)]
    Draft(#[from] FoundingError),
    /// The signed genesis.
    #[error("the genesis is invalid")]
    Genesis(#[from] GenesisError),
    #[error("fewer than {wanted} loopback ports are free between {from} and {to}")]
    Ports {
        wanted: usize,
        /// First port tried.
        from: u16,
        /// Last port tried.
        to: u16,
    },
    #[error("cannot listen on {address}; stop the program that uses this port")]
    PortTaken { address: SocketAddr, source: io::Error },
    /// A daemon of an earlier start has not exited.
    #[error("a process of an earlier start still writes to `{}`; stop it, and try again", log.display())]
    StillRunning { log: PathBuf },
    #[error("cannot start `{}` as {process}", program.display())]
    Spawn { process: String, program: PathBuf, source: io::Error },
    #[error("{process} exited unexpectedly ({status}); its log {} ends with:\n{tail}", log.display())]
    Ended {
        process: String,
        status: String,
        log: PathBuf,
        /// The last lines of it.
        tail: String,
    },
    /// The cluster did not become ready in time.
    #[error("the cluster was not ready within {deadline:?}: {reason}; logs are in {}", logs.display())]
    NotReady {
        deadline: Duration,
        /// The last unmet condition.
        reason: String,
        /// The directory of the logs.
        logs: PathBuf,
    },
    #[error("there is no node {node}")]
    NoNode { node: NodeId },
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Order(#[from] OrderError),
    /// The CA's desk.
    #[error(transparent)]
    Credential(#[from] CredentialError),
    #[error(transparent)]
    Crl(#[from] UnreadableCrl),
    /// Creating a trial card.
    #[error(transparent)]
    TrialCard(#[from] TrialCardError),
    /// Using a card.
    #[error(transparent)]
    Card(#[from] CardError),
    #[error(transparent)]
    Terminal(#[from] TerminalError),
    /// A key ceremony did not finish in time.
    #[error("the key ceremony of credential {credential} did not finish within {deadline:?}")]
    Ceremony { credential: CredentialId, deadline: Duration },
    #[error(transparent)]
    Setup(#[from] SetupError),
    #[error(transparent)]
    ClusterFile(#[from] ClusterFileError),
    /// The directory is not that of a complete trial set-up.
    #[error("`{}` holds no trial set-up; name the directory that `warifu setup --trial` wrote", path.display())]
    NoTrial { path: PathBuf },
    /// Another process is signing a sample from the same directory.
    #[error("another command is signing a sample in `{}`; wait until it ends", path.display())]
    Busy { path: PathBuf },
    /// A cluster that somebody else runs did not become ready in time.
    #[error("the cluster was not ready within {deadline:?}: {reason}; start its daemons, or read their logs")]
    Unavailable { deadline: Duration, reason: String },
    /// A signed sample does not verify.
    #[error("the signed prescription `{}` does not verify; `warifu verify` shows why", path.display())]
    Unverified { path: PathBuf },
}

impl LocalClusterError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Unavailable { .. } => ErrorKind::Unknown,
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Connection(error) => error.kind(),
            Self::Order(error) => error.kind(),
            Self::Terminal(error) => error.kind(),
            _ => ErrorKind::Refused,
        }
    }
}
