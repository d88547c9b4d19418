//! Errors that prevent an agent or a gateway from starting.

use std::io;
use std::net::SocketAddr;

use warifu_api::ApiError;
use warifu_client::cluster::ClusterFileError;
use warifu_client::connection::ConnectionError;
use warifu_client::files::FileError;

/// A problem with a configuration, its files or its ports.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The configuration, or a file that it names.
    #[error(transparent)]
    File(#[from] FileError),
    /// Genesis or roster.
    #[error(transparent)]
    Cluster(#[from] ClusterFileError),
    /// URL, certificates or key for the coordinators.
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error("`listen` must be a loopback address such as 127.0.0.1:18750, not {address}")]
    NotLoopback { address: SocketAddr },
    /// A required list in the configuration is empty.
    #[error("the configuration lists no {what}; add at least one")]
    Missing { what: &'static str },
    /// The configuration has an invalid, duplicate or dangling entry.
    #[error("the configuration {problem}")]
    Inconsistent { problem: String },
    #[error("another agent is already using this state directory; one agent serves all applications on a machine")]
    Running,
    #[error("another gateway is already using this state directory; give each gateway its own")]
    GatewayRunning,
    /// The gateway's certificate or key.
    #[cfg(feature = "gateway")]
    #[error(transparent)]
    Tls(#[from] warifu_https::TlsError),
    #[error(
        "cannot listen on {address} for [adapter]; stop the national adapter, or any other program that has this port"
    )]
    AdapterPort { address: SocketAddr, source: io::Error },
    /// The port is taken, or the system refuses it.
    #[error("cannot listen on {address}; if the port is in use, set `listen` to another port")]
    Listen {
        address: SocketAddr,
        #[source]
        source: io::Error,
    },
}
