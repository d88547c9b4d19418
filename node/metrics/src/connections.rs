//! The metrics of a daemon's ports.

use prometheus::{IntCounterVec, IntGaugeVec};
use warifu_daemon::connections::{Closed, Port};

use crate::{Registry, whole};

/// The use of each port's slots, and the connections that it has closed.
#[derive(Clone)]
pub struct Connections {
    used: IntGaugeVec,
    closed: IntCounterVec,
}

impl Connections {
    #[must_use]
    pub fn new(registry: &Registry) -> Self {
        Self {
            used: registry.gauges("connections_used_percent", "Use of a port's slots for connections", &["port"]),
            closed: registry.counters(
                "connections_closed_total",
                "Connections that a port has closed: full, silent, half-request or stalled-upload",
                &["port", "reason"],
            ),
        }
    }

    /// Shows these ports by name. Call it inside [`Registry::render`].
    pub fn set<'a>(&self, ports: impl IntoIterator<Item = (&'a str, &'a Port)>) {
        self.closed.reset();
        for (name, port) in ports {
            self.used.with_label_values(&[name]).set(whole(port.used_percent()));
            for (reason, label) in Closed::LABELS {
                self.closed.with_label_values(&[name, label]).inc_by(port.closed(reason));
            }
        }
    }
}
