//! The result of asking one node for its health.

use std::sync::Arc;

use warifu_protocol::health::NodeHealth;
use warifu_protocol::wire::NodeStatus;

/// A node's last answer to a call for its health, or why it gave none.
#[derive(Clone, Debug)]
pub(crate) enum Probe {
    Answered(Arc<Report>),
    Failed(String),
}

/// A node's health, with what was measured of it here.
#[derive(Clone, Debug)]
pub(crate) struct Report {
    pub(crate) health: NodeHealth,
    /// The offset by which its clock is ahead of this coordinator's.
    pub(crate) clock_offset_millis: i64,
    /// The time for which it has lacked an entry that other nodes have applied.
    pub(crate) lag_millis: u64,
    /// The time for which an entry of its own log has waited to be applied.
    pub(crate) stalled_millis: u64,
}

impl Probe {
    pub(crate) fn report(&self) -> Option<&Report> {
        match self {
            Self::Answered(report) => Some(report),
            Self::Failed(_) => None,
        }
    }

    pub(crate) fn status(&self) -> Option<&NodeStatus> {
        self.report().map(|report| &report.health.status)
    }
}
