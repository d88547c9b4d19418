//! Waits for a cluster by its coordinator's status.

use std::time::{Duration, Instant};

use warifu_api::StatusAnswer;
use warifu_client::error::{ErrorKind, chain};

use super::error::LocalClusterError;
use super::local::LocalCluster;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The timeout of one status request.
pub(super) const POLL_DEADLINE: Duration = Duration::from_secs(5);

impl LocalCluster {
    /// Waits until nothing, such as a stale CRL, keeps holders from logging in and signing.
    pub async fn wait_signing(&self, wait: Duration) -> Result<(), LocalClusterError> {
        wait_for(self, (Instant::now() + wait, wait), cannot_sign).await
    }
}

/// Polls the status until `unmet` finds nothing in it.
pub(super) async fn wait_for(
    cluster: &LocalCluster,
    (end, deadline): (Instant, Duration),
    unmet: impl Fn(&StatusAnswer) -> Option<String>,
) -> Result<(), LocalClusterError> {
    let client = cluster.client(LocalCluster::CLIENT_CA, POLL_DEADLINE)?;
    loop {
        let reason = match client.status().await {
            Ok(status) => unmet(&status),
            Err(error) if ErrorKind::of_api(&error) == ErrorKind::Unknown => Some(chain(&error)),
            Err(error) => return Err(error.into()),
        };
        match reason {
            None => return Ok(()),
            Some(reason) if Instant::now() >= end => return Err(LocalClusterError::Unavailable { deadline, reason }),
            Some(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

pub(super) fn lacks_nodes(status: &StatusAnswer, needed: usize) -> Option<String> {
    let nodes = status.nodes.iter().filter_map(|report| report.status.as_ref());
    let confirmed = nodes.filter(|node| node.confirmed && node.leader.is_some()).count();
    (confirmed < needed).then(|| format!("{confirmed} nodes are confirmed, and {needed} are needed"))
}

pub(super) fn cannot_sign(status: &StatusAnswer) -> Option<String> {
    status.reasons.iter().chain(&status.login_reasons).next().cloned()
}
