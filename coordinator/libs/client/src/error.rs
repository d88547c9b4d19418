//! Helpers for the errors of all client crates.

use warifu_api::ApiError;
pub use warifu_pages::chain;
use warifu_protocol::Fault;

/// The meaning of a failure for its caller. The CLI derives its exit code from it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ErrorKind {
    /// The request is invalid or was refused; nothing changed.
    Refused,
    /// The caller's arguments are incomplete or contradictory.
    Usage,
    /// The cluster is unavailable; the request may or may not have been carried out.
    Unknown,
}

impl ErrorKind {
    /// Classifies a failed request to a coordinator.
    #[must_use]
    pub const fn of_api(error: &ApiError) -> Self {
        match error {
            ApiError::Url { .. } => Self::Usage,
            ApiError::Tls { .. } => Self::Refused,
            ApiError::Unreachable { .. } | ApiError::Deadline { .. } | ApiError::Unexpected { .. } => Self::Unknown,
            ApiError::Problem(problem) => Self::of_fault(problem.fault),
        }
    }

    /// A fault that the holder, the platform or the officers can fix is a refusal; any other may be transient.
    #[must_use]
    pub const fn of_fault(fault: Fault) -> Self {
        match fault {
            Fault::Request | Fault::Card | Fault::Order => Self::Refused,
            Fault::Coordinator | Fault::Node | Fault::Cluster => Self::Unknown,
        }
    }
}
