//! Errors of the client.

use std::error::Error as _;
use std::time::Duration;

use warifu_agent_core::failover::Severity;
use warifu_protocol::printable::error_chain;

use crate::{PROBLEM_TYPE_PREFIX, Problem, ProblemCode};

/// A request that did not get the expected response.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// The base URL is not `https://host[:port]`.
    #[error("`{url}` is not a base URL like https://host:port")]
    Url {
        /// The configured URL.
        url: String,
    },
    /// The certificates or the key cannot be used.
    #[error("the client's TLS files cannot be used: {reason}")]
    Tls {
        /// The cause.
        reason: String,
    },
    /// The connection failed or was lost. The request may or may not have been executed.
    #[error("the coordinator at {url} cannot be reached: {reason}")]
    Unreachable {
        /// The coordinator's base URL.
        url: String,
        /// The error with all its causes.
        reason: String,
    },
    /// The response did not arrive in time. The request may or may not have been executed.
    #[error("the coordinator at {url} did not respond within {deadline:?}")]
    Deadline {
        /// The coordinator's base URL.
        url: String,
        /// The time that the client waited.
        deadline: Duration,
    },
    /// The coordinator returned a problem document.
    #[error(transparent)]
    Problem(Box<Problem>),
    /// The response is not what this version of the client expects.
    #[error("the coordinator sent an unexpected response with status {status}: {reason}")]
    Unexpected {
        /// HTTP status.
        status: u16,
        /// The defect of the body.
        reason: String,
    },
}

/// Prefix of the reason when no connection was established.
pub(super) const NOT_CONNECTED: &str = "no connection: ";

/// Describes a failed request on one line, with all its causes.
#[must_use]
pub fn describe_failure(error: &reqwest::Error) -> String {
    // The error itself says only that a request failed.
    let causes = error_chain(error.source().unwrap_or(error));
    Vec::from_iter(causes.split(": ").filter(|part| !part.starts_with("client error ("))).join(": ")
}

impl ApiError {
    /// Returns true if nothing could be sent, so that the request was certainly not executed.
    #[must_use]
    pub fn was_never_sent(&self) -> bool {
        matches!(self, Self::Unreachable { reason, .. } if reason.starts_with(NOT_CONNECTED))
    }

    /// Returns true if the request may have been executed: its response was lost, or a server failed on the way.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::Problem(problem) => {
                let is_of_proxy = !problem.kind.starts_with(PROBLEM_TYPE_PREFIX);
                problem.status >= 500
                    && (is_of_proxy || problem.is(ProblemCode::OutcomeUnknown) || problem.is(ProblemCode::Internal))
            }
            Self::Unreachable { .. } => !self.was_never_sent(),
            Self::Deadline { .. } | Self::Unexpected { .. } => true,
            Self::Url { .. } | Self::Tls { .. } => false,
        }
    }

    /// Returns true if the server sent a problem with this code.
    #[must_use]
    pub fn is(&self, code: ProblemCode) -> bool {
        self.problem().is_some_and(|problem| problem.is(code))
    }

    /// Returns true if another coordinator, or the same one later, may succeed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        self.problem().is_none_or(Problem::is_transient)
    }

    /// Returns what this failure shows of its request.
    #[must_use]
    pub fn severity(&self) -> Severity {
        match self {
            _ if self.was_never_sent() => Severity::NeverSent,
            _ if self.is(ProblemCode::OrderReplayed) || self.is(ProblemCode::StatementUsed) => Severity::Replayed,
            _ if !self.is_transient() => Severity::Refused,
            _ if self.is_outcome_unknown() => Severity::Unknown,
            _ => Severity::Unavailable,
        }
    }

    /// Returns the problem document, if the coordinator sent one.
    #[must_use]
    pub const fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Problem(problem) => Some(problem),
            Self::Url { .. }
            | Self::Tls { .. }
            | Self::Unreachable { .. }
            | Self::Deadline { .. }
            | Self::Unexpected { .. } => None,
        }
    }
}
