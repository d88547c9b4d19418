//! Why the agent does not start.

use std::io;
use std::net::SocketAddr;

use warifu_api::ApiError;
use warifu_client::cluster::ClusterFileError;
use warifu_client::files::FileError;
use warifu_pki::AnchorError;

/// What is wrong with the agent's configuration, its files or its port.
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
    /// A pinned CA cannot be read.
    #[error("a CA that the cluster pins cannot be read")]
    Anchor(#[from] AnchorError),
    /// The agent must not be reached from elsewhere.
    #[error(
        "the agent listens on this machine alone: `listen` has to be a loopback address such as 127.0.0.1:18750, not {address}"
    )]
    NotLoopback { address: SocketAddr },
    /// A list in the configuration that must have something in it has nothing.
    #[error("the agent's configuration names no {what}")]
    Missing { what: &'static str },
    /// Two entries of one name, or one that names an entry that there is not.
    #[error("the agent's configuration {problem}")]
    Inconsistent { problem: String },
    /// Another agent uses the directory.
    #[error(
        "another agent runs with this state directory: one process for a machine is enough, and all its programs can call it"
    )]
    Running,
    /// The port is taken, or the system refuses it.
    #[error("cannot listen on {address}; if another program has the port, name another one as `listen`")]
    Listen {
        address: SocketAddr,
        /// What the system said.
        #[source]
        source: io::Error,
    },
}
