//! Judges the keys of each suite by the nodes that hold their shares.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use warifu_api::SuiteReport;
use warifu_coordinator_core::readiness::{Findings, Signers, why_behind};
use warifu_protocol::NodeId;
use warifu_protocol::health::{KeyAlgorithm, KeyGroup};

use super::decide::Readiness;

/// The keys of one suite by one count of them.
struct Tally {
    /// `None` if they are not counted.
    keys: Option<u64>,
    /// Keys with fewer than t holders that give shares.
    unable: u64,
    /// The holders of the keys that are worst off; all nodes where there are no keys.
    weakest: Vec<NodeId>,
    /// The number of these that keep up with the log and return shares.
    current: usize,
    /// True if no key can sign. Without keys, true if a key held by all nodes could not sign.
    is_stopped: bool,
}

/// Adds a report for each suite. `readiness.no_signature` must have the causes that stop all suites.
///
/// The national service takes only RSA, so that suite decides whether the coordinator is ready once there are RSA keys.
pub(super) fn judge(findings: &Findings<'_>, rsa: &Signers, ed25519: &Signers, readiness: &mut Readiness) {
    let common = readiness.no_signature.clone();
    let tallies = [rsa, ed25519].map(|signers| (signers, tally(findings, signers)));
    let has_rsa_keys = tallies[0].1.keys.is_some_and(|keys| keys > 0);
    let deciding = if has_rsa_keys { KeyAlgorithm::Rsa } else { KeyAlgorithm::Ed25519 };
    for (signers, Tally { keys, unable, weakest, current, is_stopped }) in tallies {
        let (algorithm, threshold) = (signers.algorithm, findings.threshold());
        let mut reasons = common.clone();
        let shortage = || signers.shortage(findings, &weakest);
        if common.is_empty() {
            if is_stopped {
                reasons.push(shortage());
                let text = format!("{algorithm} keys cannot sign: {}", shortage());
                if algorithm == deciding {
                    readiness.no_signature.push(text);
                } else if keys != Some(0) {
                    readiness.refused_to_some.push(text);
                }
            } else if let (Some(keys), 1..) = (keys, unable) {
                readiness
                    .refused_to_some
                    .push(format!("{unable} of {keys} {algorithm} keys cannot sign: {}", shortage()));
            } else if current < threshold && (algorithm == deciding || keys != Some(0)) {
                readiness.refused_to_some.push(format!(
                    "{algorithm} keys may fail, at least in new sessions: {current} of the nodes that hold their \
                     shares are known to be ready and up to date with the log; a signature needs {threshold}"
                ));
            }
        }
        readiness.suites.push(SuiteReport {
            suite: algorithm.label().to_owned(),
            keys,
            keys_unable: if reasons.is_empty() { unable } else { keys.unwrap_or(0) },
            reserve: if reasons.is_empty() { current.saturating_sub(threshold) as u64 } else { 0 },
            reasons,
        });
    }
}

/// Takes the worst count after the f worst, so that Byzantine nodes can neither hide trouble nor invent it.
fn tally(findings: &Findings<'_>, signers: &Signers) -> Tally {
    let reports = findings.cluster.node_ids().into_iter().filter_map(|node| findings.report(node));
    let fresh = reports.filter(|report| report.health.status.confirmed && why_behind(report).is_none());
    let mut tallies: Vec<Tally> =
        fresh.filter_map(|report| Some(by_groups(findings, signers, report.health.keys.as_ref()?))).collect();
    tallies.sort_by_key(|tally| (tally.is_stopped, tally.unable, Reverse(tally.current), tally.keys));
    // While the nodes still count, a suite is called stopped only when that is certain.
    let uncounted = || Tally { keys: None, ..by_groups(findings, signers, &[]) };
    tallies.into_iter().nth_back(findings.cluster.liars.into()).unwrap_or_else(uncounted)
}

fn by_groups(findings: &Findings<'_>, signers: &Signers, groups: &[KeyGroup]) -> Tally {
    let among =
        |nodes: &BTreeSet<NodeId>, holders: &[NodeId]| nodes.iter().filter(|node| holders.contains(node)).count();
    let signs = |holders: &[NodeId]| among(&signers.giving, holders) >= findings.threshold();
    let groups = || groups.iter().filter(|group| group.algorithm == signers.algorithm && group.keys > 0);
    let sum = |keys: u64, group: &KeyGroup| keys.saturating_add(group.keys);
    let weakest = groups().min_by_key(|group| (signs(&group.holders), among(&signers.current, &group.holders)));
    let weakest = weakest.map_or_else(|| findings.cluster.node_ids(), |group| group.holders.clone());
    Tally {
        keys: Some(groups().fold(0, sum)),
        unable: groups().filter(|group| !signs(&group.holders)).fold(0, sum),
        current: among(&signers.current, &weakest),
        is_stopped: !signs(&weakest) && !groups().any(|group| signs(&group.holders)),
        weakest,
    }
}
