//! The header that keeps a client which knows a recovery away from the cluster that it has retired.

use http::HeaderMap;
use warifu_protocol::Fault;

use crate::{Problem, ProblemCode};

/// In a request, the revision of the roster at the last recovery that the client knows. In a response, the
/// coordinator's revision.
pub const ROSTER_REVISION_HEADER: &str = "warifu-roster-revision";

/// Reads [`ROSTER_REVISION_HEADER`].
#[must_use]
pub fn roster_revision(headers: &HeaderMap) -> Option<u64> {
    headers.get(ROSTER_REVISION_HEADER)?.to_str().ok()?.parse().ok()
}

/// Refuses a cluster whose roster ends before a recovery. The status makes a client try its next coordinator.
pub fn check_recovery(served: u64, recovery: u64) -> Result<(), Problem> {
    if served >= recovery {
        return Ok(());
    }
    let detail = format!(
        "this coordinator has roster revision {served}, and so lacks the recovery at revision {recovery}: its operator \
         must stop it and the retired nodes behind it (runbook recover)"
    );
    Err(Problem::of(503, ProblemCode::SignersUnavailable, Fault::Coordinator, detail))
}
