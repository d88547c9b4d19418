//! Errors of sessions and signing at a terminal.

use std::path::PathBuf;

use warifu_api::{ApiError, Problem};
use warifu_document::DocumentError;
use warifu_document::signature::PrescriptionProblem;
use warifu_pki::{AnchorError, CertificateError, PathError};
use warifu_protocol::handover::HandoverObstacle;
use warifu_protocol::{ClusterId, SessionId, UnixMillis};

use crate::card::CardError;
use crate::error::{ErrorKind, chain};
use crate::files::FileError;
use crate::keys::LocalKeyError;

/// A session cannot be opened, or a document cannot be signed.
#[derive(Debug, thiserror::Error)]
pub enum TerminalError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    #[error(transparent)]
    Card(#[from] CardError),
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The nodes would refuse every signing time from this machine's clock.
    #[error(
        "this machine's clock is {} s {} the nodes' clocks: synchronize it (with Windows or NTP), then log in again. \
         The card was not asked to sign",
        ahead_millis.unsigned_abs().div_ceil(1000),
        if *ahead_millis > 0 { "ahead of" } else { "behind" }
    )]
    Clock {
        /// Negative when it is behind.
        ahead_millis: i64,
    },
    /// The document cannot be signed.
    #[error("the document cannot be signed")]
    Document(#[from] DocumentError),
    /// The doctor's signature on the prescription in a dispensing does not verify.
    #[error("the dispensing is not signed: {}. Ask for the prescription exactly as it was signed", chain(problem))]
    Prescription { problem: PrescriptionProblem },
    /// The output file already exists.
    #[error(
        "`{}` {}",
        path.display(),
        if *is_signed { "already holds this document, signed: use that file" }
        else { "already exists and was not overwritten: choose another output file" }
    )]
    OutputExists {
        path: PathBuf,
        /// True if it holds the same document with its signature.
        is_signed: bool,
    },
    /// The cluster does not sign this document.
    #[error("the document is not signed: {}", problem.detail)]
    Refused { problem: Box<Problem> },
    /// The session has expired.
    #[error("session {session} expired at {not_after}; log in again")]
    SessionEnded { session: SessionId, not_after: UnixMillis },
    /// The session has used all its sequence numbers.
    #[error("session {session} has reached its limit of {max} documents; log in again")]
    SessionSpent { session: SessionId, max: u32 },
    /// Too few nodes have confirmed that the session is closed, and the closing is not in the log.
    #[error(
        "session {session} is not closed yet and may still sign: too few nodes have confirmed that it is closed. \
         Nothing is lost; close it again"
    )]
    SessionNotClosed { session: SessionId },
    /// A login would overwrite the key of another open session.
    #[error(
        "`{}` holds the key of session {session}, which is open until {not_after}: log out of that session, or choose \
         another session file",
        path.display()
    )]
    SessionThere { path: PathBuf, session: SessionId, not_after: UnixMillis },
    /// Not among the holder's open sessions.
    #[error("session {session} is not one of the holder's open sessions; no session was ended")]
    SessionNotOpen { session: SessionId },
    /// Another process uses the session file.
    #[error("the session file is in use by another process: try again when it is done")]
    SessionBusy,
    /// The coordinator opened a different session from the one that the terminal requested.
    #[error(
        "the coordinator is faulty: it responded for session {found} instead of {expected}; the session was discarded"
    )]
    SessionMismatch { found: SessionId, expected: SessionId },
    /// The response failed verification.
    #[error("the coordinator's response is invalid: {reason}; the coordinator is at fault, and nothing was written")]
    Answer { reason: String },
    /// The certificate in the response cannot be parsed.
    #[error("the certificate in the coordinator's response is invalid; nothing was written")]
    Certificate(#[from] CertificateError),
    /// The genesis belongs to another cluster.
    #[error("session {session} belongs to cluster {expected}, but the genesis is for cluster {found}")]
    WrongCluster { session: SessionId, expected: ClusterId, found: ClusterId },
    /// A pinned CA cannot be read.
    #[error("a CA that the cluster pins cannot be read")]
    Anchor(#[from] AnchorError),
    /// The certificate in the response does not chain to a pinned CA.
    #[error(
        "the certificate in the coordinator's response does not chain to any pinned CA that this terminal knows; \
         nothing was written. The terminal needs the current roster, or the nodes a new CRL of the intermediate CA"
    )]
    Path(#[from] PathError),
    #[error(transparent)]
    Handover(#[from] HandoverObstacle),
    /// Too few nodes signed that the handover is as the card asked.
    #[error("the nodes did not confirm the state of the handover ({reason}); try again")]
    HandoverUnconfirmed { reason: String },
}

impl TerminalError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Refused { problem } => ErrorKind::of_fault(problem.fault),
            Self::SessionNotClosed { .. } | Self::HandoverUnconfirmed { .. } => ErrorKind::Unknown,
            _ => ErrorKind::Refused,
        }
    }

    /// Returns whether the cluster definitely refused this request. After any other error, such as a lost or invalid
    /// response, the request may have been signed or may still be.
    #[must_use]
    pub fn is_definite(&self) -> bool {
        matches!(self, Self::Refused { problem } if !problem.is_transient())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use warifu_protocol::Fault;

    use super::*;

    #[test]
    fn only_a_refusal_of_the_request_itself_is_definite() {
        let problem = |status| Box::new(Problem::new(status, "code", Fault::Request, "detail"));
        let url = || "https://coordinator".to_owned();
        let rows = [
            (true, TerminalError::Refused { problem: problem(409) }),
            (false, TerminalError::Refused { problem: problem(503) }),
            // A call that is turned away as a whole says nothing of what an earlier one with the same request did.
            (false, ApiError::Problem(problem(429)).into()),
            (false, ApiError::Problem(problem(503)).into()),
            (false, ApiError::Unreachable { url: url(), reason: "lost".to_owned() }.into()),
            (false, ApiError::Deadline { url: url(), deadline: Duration::from_secs(1) }.into()),
            (false, ApiError::Unexpected { status: 200, reason: "half a body".to_owned() }.into()),
            (false, TerminalError::Answer { reason: "another document".to_owned() }),
        ];
        for (definite, error) in rows {
            assert_eq!(error.is_definite(), definite, "{error:?}");
        }
    }
}
