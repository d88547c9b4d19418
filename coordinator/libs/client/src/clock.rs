//! The time of this machine.

use std::time::{SystemTime, UNIX_EPOCH};

use warifu_protocol::UnixMillis;

/// Returns the current time. A clock before 1970 reads as 1970, and the cluster then refuses every request.
#[must_use]
pub fn now() -> UnixMillis {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    UnixMillis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
