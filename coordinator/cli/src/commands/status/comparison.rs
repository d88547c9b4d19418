//! The findings that come from comparing the coordinators with each other and with this machine.

use std::collections::BTreeSet;

use warifu_api::{NodeReport, StatusAnswer};
use warifu_protocol::limits::RSA_REQUEST_AHEAD_MILLIS_MAX;
use warifu_protocol::{ClusterId, NodeId};

use super::coordinators::Coordinator;
use super::line::Line;

const COORDINATOR_DOWN: &str = "coordinator-down";
/// The nodes refuse a document from a clock that is further ahead. The age of a status is well below it.
const CLOCK_OFFSET_MILLIS_MAX: u64 = RSA_REQUEST_AHEAD_MILLIS_MAX;

/// A coordinator of the current cluster, with its status.
type Current<'a> = (&'a Coordinator, &'a StatusAnswer);

/// `cluster` is the one that the status reports on.
pub(super) fn lines(all: &[Coordinator], cluster: ClusterId) -> Vec<Line> {
    let (mut lines, mut current) = (Vec::new(), Vec::new());
    for one in all {
        match &one.status {
            Err(reason) => lines.push(about(one, &format!("gives no status: {reason}"), COORDINATOR_DOWN)),
            Ok(status) if status.cluster != cluster => {
                lines.push(about(one, &format!("serves another cluster, {}", status.cluster), COORDINATOR_DOWN));
            }
            Ok(_) if one.lacks_recovery => {
                let text = "LACKS A RECOVERY, so it may serve retired machines: its operator must stop it";
                lines.push(about(one, text, "recover"));
            }
            Ok(status) => current.push((one, status)),
        }
    }
    if current.len() > 1 {
        lines.extend(rosters(&current));
        lines.extend(current.iter().filter_map(|one| signers(*one, &current)));
        lines.extend(current.iter().filter_map(|one| clocks(*one, &current)));
    }
    lines.extend(own_clock(&current));
    lines
}

fn about(coordinator: &Coordinator, text: &str, runbook: &str) -> Line {
    Line::finding(format!("the coordinator at {} {text}", coordinator.url), runbook)
}

fn rosters(current: &[Current<'_>]) -> Vec<Line> {
    let (mut lines, mut chains, mut revisions) = (Vec::new(), BTreeSet::new(), Vec::new());
    for (one, _) in current {
        let Some(head) = &one.roster else {
            lines.push(about(one, "was NOT COMPARED with the others: it does not tell its roster", COORDINATOR_DOWN));
            continue;
        };
        chains.insert(head.chain);
        revisions.push(format!("{} has revision {} ({})", one.url, head.revision, head.chain));
    }
    if chains.len() > 1 {
        let text = format!("the coordinators' rosters differ: {}", revisions.join(", "));
        lines.push(Line::finding(text, "change-roster"));
    }
    lines
}

/// Reports a coordinator that is worse off than another. What all of them lack is the cluster's fault.
fn signers((one, status): Current<'_>, current: &[Current<'_>]) -> Option<Line> {
    if !one.can_sign() && current.iter().any(|(other, _)| other.can_sign()) {
        let text = format!("cannot sign, although another one can: {}", status.reasons.join("; "));
        return Some(about(one, &text, COORDINATOR_DOWN));
    }
    let is_signer = |report: &NodeReport| report.usable && report.status.is_some();
    let nodes = disputed(status, |report| !is_signer(report), current, is_signer)?;
    Some(about(one, &format!("cannot use node {nodes}, which another one can"), COORDINATOR_DOWN))
}

/// A status does not have the coordinator's time, but each coordinator judges the nodes' clocks by its own.
fn clocks((one, status): Current<'_>, current: &[Current<'_>]) -> Option<Line> {
    let nodes = disputed(
        status,
        |report| report.clock_wrong == Some(true),
        current,
        |report| report.clock_wrong == Some(false),
    )?;
    let text =
        format!("finds the clock of node {nodes} wrong, and another one does not: check the coordinators' clocks");
    Some(about(one, &text, "clock-behind"))
}

/// Lists the nodes that are bad in this status and good in another, if there are any.
fn disputed(
    status: &StatusAnswer,
    is_bad: impl Fn(&NodeReport) -> bool,
    current: &[Current<'_>],
    is_good: impl Fn(&NodeReport) -> bool,
) -> Option<String> {
    let reports = current.iter().flat_map(|(_, other)| &other.nodes);
    let good: BTreeSet<NodeId> = reports.filter(|report| is_good(report)).map(|report| report.node).collect();
    let nodes = status.nodes.iter().filter(|report| is_bad(report) && good.contains(&report.node));
    let numbers = Vec::from_iter(nodes.map(|report| report.node.to_string()));
    (!numbers.is_empty()).then(|| numbers.join(", "))
}

/// Goes by the least offset, because an old status makes this machine's clock look ahead.
fn own_clock(current: &[Current<'_>]) -> Option<Line> {
    let ahead =
        current.iter().filter_map(|(one, _)| one.clock_ahead_millis).min_by_key(|ahead| ahead.unsigned_abs())?;
    let (seconds, side) = (ahead.unsigned_abs() / 1000, if ahead > 0 { "ahead of" } else { "behind" });
    let text = format!("this machine's clock is {seconds} s {side} the nodes' clocks");
    (ahead.unsigned_abs() > CLOCK_OFFSET_MILLIS_MAX).then(|| Line::finding(text, "clock-behind"))
}
