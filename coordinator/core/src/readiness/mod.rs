//! Judges from the nodes' answers which of them would sign a document or commit a login, and why the others would not.

mod clocks;
mod probe;
mod reach;
mod signers;

use std::collections::BTreeMap;

pub use clocks::Clocks;
pub use probe::{Meters, Probe, Report};
pub use reach::{is_reached, why_cut_off};
pub use signers::{Signers, lag, log_reserve, why_behind};
use warifu_protocol::{ClusterRecord, NodeId};

use crate::NodeView;

/// The latest that a coordinator knows of the nodes.
pub struct Findings<'a> {
    pub cluster: &'a ClusterRecord,
    /// Each node's last status.
    pub probes: &'a BTreeMap<NodeId, Probe>,
    /// Each node's record of answering other calls.
    pub views: &'a BTreeMap<NodeId, NodeView>,
    /// The nodes that fail their probes along the path of a signature.
    pub failing_probes: &'a [NodeId],
    pub clocks: &'a Clocks,
}

impl Findings<'_> {
    pub fn report(&self, node: NodeId) -> Option<&Report> {
        self.probes.get(&node)?.report()
    }

    pub fn threshold(&self) -> usize {
        self.cluster.threshold.0.into()
    }
}
