//! Finds the nodes that would give a signature share, and those that would commit a login.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::NodeId;
use warifu_protocol::health::{Cause, KeyAlgorithm, LAG_MILLIS_MAX};

use super::Findings;
use super::probe::{Probe, Report};

/// The nodes as signers for one algorithm, whichever keys they hold.
pub struct Signers {
    pub algorithm: KeyAlgorithm,
    /// Nodes that give shares in the sessions that they know.
    pub giving: BTreeSet<NodeId>,
    /// Those of them that keep up with the log, and so know new sessions.
    pub current: BTreeSet<NodeId>,
    /// The reason why each other node returns no shares.
    absent: BTreeMap<NodeId, String>,
}

impl Signers {
    pub fn of(findings: &Findings<'_>, algorithm: KeyAlgorithm) -> Self {
        let mut signers =
            Self { algorithm, giving: BTreeSet::new(), current: BTreeSet::new(), absent: BTreeMap::new() };
        for node in findings.cluster.node_ids() {
            if let Some(why) = why_absent(findings, node, algorithm) {
                signers.absent.insert(node, why);
                continue;
            }
            signers.giving.insert(node);
            if findings.report(node).and_then(why_behind).is_none() {
                signers.current.insert(node);
            }
        }
        signers
    }

    /// Explains why too few of these share nodes can sign.
    pub fn shortage(&self, findings: &Findings<'_>, share_nodes: &[NodeId]) -> String {
        let why = |node: NodeId| match share_nodes.contains(&node) {
            true => Some(format!("node {node} {}", self.absent.get(&node)?)),
            false => Some(format!("node {node} holds no share")),
        };
        let absent: Vec<String> = findings.cluster.node_ids().into_iter().filter_map(why).collect();
        let (nodes, threshold) = (findings.cluster.nodes.len(), findings.threshold());
        let ready = nodes - absent.len();
        format!("{ready} of {nodes} nodes are ready to sign; a signature needs {threshold}: {}", absent.join(", "))
    }
}

fn why_absent(findings: &Findings<'_>, node: NodeId, algorithm: KeyAlgorithm) -> Option<String> {
    let health = match findings.probes.get(&node) {
        None => return Some("has not been asked yet".to_owned()),
        Some(Probe::Failed(_)) => return Some("does not respond".to_owned()),
        Some(Probe::Answered(report)) => &report.health,
    };
    if let Some(why) = findings.clocks.why_wrong(node, Some(algorithm)) {
        return Some(why);
    }
    if let Some(reason) = health.reason(Cause::LocalStoreFailed).or_else(|| health.reason(Cause::ClockBehindLog)) {
        return Some(format!("reports: {reason}"));
    }
    if !health.status.confirmed {
        return Some("is not confirmed".to_owned());
    }
    let why = match findings.views.get(&node) {
        _ if findings.failing_probes.contains(&node) => "fails its probes; see runbooks/disk-stalled.md",
        Some(view) if view.excluded => "returned an invalid signature share or failed to prove one",
        Some(view) if !view.answering || !view.may_sign => "does not accept signing requests",
        Some(view) if view.usable || algorithm == KeyAlgorithm::Rsa => return None,
        Some(_) | None => "has provided no nonce commitments",
    };
    Some(why.to_owned())
}

/// Describes the node's lag, if it is too long.
pub fn lag(report: &Report) -> Option<String> {
    (report.lag_millis >= LAG_MILLIS_MAX).then(|| format!("lags {} s behind the log", report.lag_millis / 1000))
}

/// Returns the reason why the node does not get new log entries.
pub fn why_behind(report: &Report) -> Option<String> {
    // A node applies no entry that it cannot audit, and a log that is ahead refuses every login as too old.
    let causes = [Cause::LogStopped, Cause::LocalStoreFailed, Cause::ClockBehindLog];
    let reason = causes.into_iter().find_map(|cause| report.health.reason(cause));
    reason.map(|reason| format!("reports: {reason}")).or_else(|| lag(report))
}

/// Returns the number of further nodes that the log can do without, or the reason why nothing is ordered.
///
/// A leader commits when a majority takes its entries. Its own status is no proof: it may be cut off.
pub fn log_reserve(findings: &Findings<'_>) -> Result<usize, String> {
    const CONSEQUENCE: &str = "nobody can log in and no order can be applied";
    let (mut followers, mut unable) = (BTreeMap::<NodeId, usize>::new(), String::new());
    for node in findings.cluster.node_ids() {
        let Some(report) = findings.report(node) else { continue };
        match (findings.clocks.why_wrong(node, None).or_else(|| why_behind(report)), report.health.status.leader) {
            (Some(why), _) => unable += &format!("; node {node} {why}"),
            (None, Some(leader)) => *followers.entry(leader).or_default() += 1,
            (None, None) => {}
        }
    }
    let nodes = findings.cluster.nodes.len();
    let needed = nodes / 2 + 1;
    match followers.into_iter().max_by_key(|(_, followers)| *followers) {
        Some((leader, followers)) if followers >= needed => {
            let stalled = findings.report(leader).map_or(0, |report| report.stalled_millis);
            if stalled < LAG_MILLIS_MAX {
                return Ok(followers - needed);
            }
            let seconds = stalled / 1000;
            Err(format!("a log entry has waited {seconds} s at the leader, node {leader}: {CONSEQUENCE}{unable}"))
        }
        most => {
            let most = most.map_or(0, |(_, followers)| followers);
            Err(format!("{most} of {nodes} nodes follow one leader, but {needed} are needed: {CONSEQUENCE}{unable}"))
        }
    }
}
