//! Decides whether a coordinator is cut off from the nodes.

use warifu_protocol::ClusterRecord;

use super::Probe;
use crate::MonotonicMillis;

/// A node that fails its status request, and has answered no other call for this long, is not reached. It is longer than
/// the interval of probes, and short enough for a client to finish at another coordinator within ten seconds.
const UNREACHED_MILLIS: u64 = 3_500;

/// A node that is only slow is reached, and so is one that has not been asked yet. `heard` is its last response of any kind.
pub fn is_reached(probe: Option<&Probe>, heard: Option<MonotonicMillis>, now: MonotonicMillis) -> bool {
    !matches!(probe, Some(Probe::Failed(_))) || heard.is_some_and(|at| now.since(at) <= UNREACHED_MILLIS)
}

/// Says so if a coordinator reaches too few nodes for a signature.
pub fn why_cut_off(reached: usize, cluster: &ClusterRecord) -> Option<String> {
    let (nodes, threshold) = (cluster.nodes.len(), cluster.threshold.0);
    (reached < threshold.into()).then(|| {
        format!(
            "this coordinator reaches only {reached} of {nodes} nodes, and a signature needs {threshold}; use another \
             one. If none reaches more, the nodes are down; see runbooks/coordinator-down.md"
        )
    })
}
