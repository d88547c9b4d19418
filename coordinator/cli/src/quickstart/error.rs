//! The errors of the quickstart.

use std::path::PathBuf;

use warifu_agent::{AgentError, ErrorBody};
use warifu_api::ApiError;
use warifu_client::error::ErrorKind;
use warifu_client::files::FileError;
use warifu_desk::audit::AuditError;
use warifu_desk::audit::evidence::ProveError;
use warifu_desk::audit::report::ReportError;
use warifu_document::DocumentError;
use warifu_protocol::{DocumentKind, NodeId};
use warifu_trial::cluster::LocalClusterError;

/// A failure of the quickstart.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QuickstartError {
    /// The number of nodes or the threshold is out of range.
    #[error("{reason}")]
    Size { reason: String },
    /// The program cannot find itself.
    #[error("cannot find the path of the `warifu` binary")]
    Program(#[source] std::io::Error),
    #[error(transparent)]
    File(#[from] FileError),
    /// The document to sign.
    #[error("`{}` cannot be signed as a prescription", path.display())]
    Document {
        path: PathBuf,
        #[source]
        source: DocumentError,
    },
    /// The dispensing cannot be made around the signed prescription.
    #[error("cannot create a dispensing record from the signed prescription")]
    Dispensing(#[source] DocumentError),
    /// A signed document that can be given no id.
    #[error("the signed {kind} has no place for the id of the national service")]
    Unregistered {
        kind: DocumentKind,
        #[source]
        source: DocumentError,
    },
    #[error(transparent)]
    Cluster(Box<LocalClusterError>),
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The agent does not start.
    #[error(transparent)]
    Agent(#[from] AgentError),
    /// A console does not start.
    #[error(transparent)]
    Console(#[from] warifu_console::ConsoleError),
    /// A login at the agent failed.
    #[error(transparent)]
    ErrorBody(#[from] Box<ErrorBody>),
    /// A signed document that does not verify.
    #[error("the signed {kind} does not verify: {problem}")]
    Invalid { kind: DocumentKind, problem: String },
    #[error(transparent)]
    Audit(#[from] AuditError),
    #[error(transparent)]
    Prove(#[from] ProveError),
    /// The evidence for the prescription is incomplete or refuted.
    #[error("the evidence does not prove the prescription: {reason}")]
    Unproved { reason: String },
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error(transparent)]
    Card(#[from] warifu_client::card::CardError),
    #[error(transparent)]
    RegistrarStart(#[from] warifu_registrar::StartError),
    #[error(transparent)]
    Registrar(#[from] warifu_application::RegistrarError),
    #[error(transparent)]
    Application(#[from] warifu_desk::applications::ApplicationError),
    /// The dentist's application did not reach its end.
    #[error("the dentist's application is not done: {state}")]
    NotAccepted { state: String },
    /// No leader to kill.
    #[error("no node reports a leader")]
    NoLeader,
    /// Documents that were not signed while nodes were down.
    #[error("{failed} of {attempted} documents were not signed; the first: {first}")]
    LoadFailed {
        failed: u64,
        attempted: u64,
        /// The error of the first failed document.
        first: String,
    },
    /// Nothing was signed during the outage.
    #[error("no document was signed while nodes were down")]
    NothingSigned,
    /// A node does not come back.
    #[error("node {node} was restarted but gave no signature share again: {state}")]
    NotBack {
        node: NodeId,
        /// The node's last reported state.
        state: String,
    },
    /// The user interrupted the run.
    #[error("interrupted: all processes were stopped")]
    Interrupted,
}

impl From<LocalClusterError> for QuickstartError {
    fn from(error: LocalClusterError) -> Self {
        Self::Cluster(Box::new(error))
    }
}

impl QuickstartError {
    /// Classifies the error.
    #[must_use]
    pub(crate) const fn kind(&self) -> ErrorKind {
        match self {
            Self::Size { .. } => ErrorKind::Usage,
            _ => ErrorKind::Refused,
        }
    }
}
