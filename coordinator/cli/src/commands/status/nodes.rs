//! The nodes, as one coordinator sees them.

use std::collections::BTreeMap;

use warifu_api::NodeReport;
use warifu_protocol::health::LAG_MILLIS_MAX;
use warifu_protocol::wire::NodeStatus;

use super::line::Line;
use super::runbooks::{CRL_STALE, TRIAGE};
use crate::console;

pub(super) fn table(nodes: &[NodeReport]) -> String {
    let header = [
        "node",
        "state",
        "leader",
        "term",
        "applied",
        "clock",
        "audit entries",
        "shares given",
        "unused nonces",
        "latency",
        "version",
    ];
    console::table(header, nodes.iter().map(row))
}

pub(super) fn row(report: &NodeReport) -> [String; 11] {
    let cell = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
    let told = |value: fn(&NodeStatus) -> String| cell(report.status.as_ref().map(value));
    [
        report.node.to_string(),
        state(report).0,
        told(|node| node.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string())),
        told(|node| node.term.to_string()),
        told(|node| node.applied.to_string()),
        told(|node| node.now.to_string()),
        told(|node| node.audit.size.to_string()),
        told(|node| node.shares_given.to_string()),
        report.commitments.to_string(),
        cell(report.latency_micros.map(|micros| format!("{:.1} ms", micros as f64 / 1000.0))),
        told(|node| node.version.clone()),
    ]
}

/// Returns a node's state, and its runbook. A node's own reasons have their own runbooks.
fn state(report: &NodeReport) -> (String, Option<&'static str>) {
    let Some(node) = &report.status else {
        let why = report.unreachable.as_deref().unwrap_or("no response");
        return (format!("UNREACHABLE: {why}"), Some("node-unconfirmed"));
    };
    let says = |words| node.reasons.iter().any(|reason| reason.contains(words));
    let (state, runbook) = match node {
        _ if report.excluded => ("EXCLUDED: invalid signature share or missing proof", Some("culprit-named")),
        // These come before the states that they cause.
        _ if says("this node doubts its clock") => ("DOUBTS ITS CLOCK", Some("clock-doubted")),
        _ if says("runbooks/disk-stalled.md") => ("A DISK IS STALLED", Some("disk-stalled")),
        _ if says("this node is drained") => ("drained", None),
        _ if report.clock_wrong == Some(true) => ("WRONG CLOCK", Some("clock-behind")),
        _ if report.lag_millis.is_some_and(|lag| lag >= LAG_MILLIS_MAX) => ("LAGS BEHIND THE LOG", Some("no-leader")),
        _ if !node.confirmed => ("NOT CONFIRMED", Some("node-unconfirmed")),
        _ if !report.usable => ("confirmed, but not signing now", node.reasons.is_empty().then_some(TRIAGE)),
        _ if !node.reasons.is_empty() => ("confirmed, but NOT READY", None),
        _ => ("ready", None),
    };
    (state.to_owned(), runbook)
}

/// Lists the nodes whose state has a runbook.
pub(super) fn states(nodes: &[NodeReport]) -> Vec<Line> {
    let line = |report: &NodeReport| {
        let (state, runbook) = state(report);
        Some(Line::finding(format!("node {}: {state}", report.node), runbook?))
    };
    nodes.iter().filter_map(line).collect()
}

/// Lists each distinct health message once, with the nodes that report it, up to `most` of them.
pub(super) fn remarks(nodes: &[NodeReport], most: usize) -> Vec<Line> {
    let mut sites = BTreeMap::<&str, Vec<String>>::new();
    for (report, status) in nodes.iter().filter_map(|report| Some((report, report.status.as_ref()?))) {
        for reason in &status.reasons {
            sites.entry(reason).or_default().push(report.node.to_string());
        }
    }
    let line = |(reason, sites): (&&str, &Vec<String>)| Line::of_reason(format!("node {}: {reason}", sites.join(", ")));
    let mut remarks = Vec::from_iter(sites.iter().map(line));
    // There may be hundreds of these, which must not hide another fault.
    remarks.sort_by_key(|line| line.runbook.as_deref() == Some(CRL_STALE));
    let more = remarks.len().saturating_sub(most);
    remarks.truncate(most);
    if more > 0 {
        remarks.push(Line::plain(format!("and {more} more messages: see the nodes' `/readyz`, or pass `--json`")));
    }
    remarks
}
