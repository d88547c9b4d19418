//! The result of asking one node for its health.

use std::sync::Arc;

use warifu_protocol::health::{LagMeter, NodeHealth, attested_index};
use warifu_protocol::wire::NodeStatus;

use crate::MonotonicMillis;

/// A node's last answer to a call for its health, or why it gave none.
#[derive(Clone, Debug)]
pub enum Probe {
    Answered(Arc<Report>),
    Failed(String),
}

/// A node's health, with what was measured of it here.
#[derive(Clone, Debug)]
pub struct Report {
    pub health: NodeHealth,
    /// The offset by which its clock is ahead of this coordinator's.
    pub clock_offset_millis: i64,
    /// The time for which it has lacked an entry that other nodes have applied.
    pub lag_millis: u64,
    /// The time for which an entry of its own log has waited to be applied.
    pub stalled_millis: u64,
}

impl Probe {
    pub fn report(&self) -> Option<&Report> {
        match self {
            Self::Answered(report) => Some(report),
            Self::Failed(_) => None,
        }
    }

    pub fn status(&self) -> Option<&NodeStatus> {
        self.report().map(|report| &report.health.status)
    }
}

/// Measures for how long one node has lacked entries.
#[derive(Debug, Default)]
pub struct Meters {
    lag: LagMeter,
    stall: LagMeter,
}

impl Meters {
    /// Takes the node's answer. `probes` has the last answers of all nodes.
    pub fn measure<'a>(
        &mut self,
        health: NodeHealth,
        clock_offset_millis: i64,
        probes: impl Iterator<Item = &'a Probe>,
        liars: u8,
        MonotonicMillis(now): MonotonicMillis,
    ) -> Probe {
        if let Some(index) = attested_index(probes.filter_map(Probe::status).map(|status| status.applied), liars) {
            self.lag.expect(index, now);
        }
        self.stall.expect(health.status.last_log, now);
        Probe::Answered(Arc::new(Report {
            clock_offset_millis,
            lag_millis: self.lag.lag_millis(health.status.applied, now),
            stalled_millis: self.stall.lag_millis(health.status.applied, now),
            health,
        }))
    }
}
