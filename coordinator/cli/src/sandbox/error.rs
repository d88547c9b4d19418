//! The errors of the sandbox.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use warifu_agent::AgentError;
use warifu_client::files::FileError;
use warifu_trial::cluster::LocalClusterError;
use warifu_trial::pki::TrialPkiError;

/// The sandbox cannot start or go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SandboxError {
    #[error("`{}` holds other files and no sandbox; name a new or empty directory with `--dir`", path.display())]
    Foreign { path: PathBuf },
    #[error("`{}` is too long for the nodes' sockets; name a path of at most {limit} bytes with `--dir`", path.display())]
    LongPath { path: PathBuf, limit: usize },
    #[error("a sandbox is already running in `{}`; use it, stop it, or name another directory with `--dir`", path.display())]
    Running { path: PathBuf },
    #[error("cannot listen on {address}; stop the program that uses this port, or add `--free-ports`")]
    UsualPortTaken { address: SocketAddr },
    #[error("cannot start the sandbox in `{}` again (mend the cause, or get a new one with another `--dir`)", path.display())]
    Restart { path: PathBuf, source: Box<Self> },
    #[error("the service with the settings in `{part}/` does not start")]
    Service { part: &'static str, source: Box<AgentError> },
    #[error("interrupted: all processes were stopped; run the same command to start again")]
    Interrupted,
    #[error("cannot find the path of the `warifu` binary")]
    Program(#[source] io::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Pki(#[from] TrialPkiError),
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Cluster(Box<LocalClusterError>),
}

impl From<LocalClusterError> for SandboxError {
    fn from(error: LocalClusterError) -> Self {
        Self::Cluster(Box::new(error))
    }
}
