//! Reading a daemon's health pages.

use std::net::SocketAddr;

use serde_json::Value;
use warifu_client::error::chain;
use warifu_daemon::probe::{self, ProbeError};

/// Returns a page's text, or why there is none.
pub(super) async fn get(address: SocketAddr, path: &'static str) -> Result<String, String> {
    let reason = match probe::ask(address, path).await {
        // A daemon that is not ready gives its reasons with 503.
        Ok(page) | Err(ProbeError::Failing { status: 503, page, .. }) => return Ok(page + "\n"),
        Err(ProbeError::Failing { status: 404, .. }) => {
            "the daemon has no such page, so it may be an older version".to_owned()
        }
        // Another program's page could name a person.
        Err(ProbeError::Failing { status, .. }) => format!("the response has status {status}"),
        Err(ProbeError::NoAnswer { source, .. }) if source.is_timeout() => {
            format!("it did not respond within {} s: the daemon may hang", probe::DEADLINE.as_secs())
        }
        Err(error) => chain(&error),
    };
    Err(format!("cannot read http://{address}{path}: {reason}"))
}

/// Puts each event of `/logz` on a line. The daemon has already left out all that could name a person.
pub(super) fn log_lines(page: &str) -> Result<String, String> {
    let events: Vec<Value> = serde_json::from_str(page).map_err(|_| "`/logz` is not a list of events".to_owned())?;
    Ok(events.iter().map(|event| event.to_string() + "\n").collect())
}
