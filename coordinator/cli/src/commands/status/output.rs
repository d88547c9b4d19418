//! The status as text and as JSON.

use serde::Serialize;
use serde_json::Value;
use warifu_api::{RosterHead, StatusAnswer};
use warifu_protocol::generation::{GenerationStatus, WaitingKeys};
use warifu_protocol::key_directory::KeyCounts;
use warifu_protocol::recovery_status::RecoveryStatus;
use warifu_protocol::{ConsentRule, Name};

use super::coordinators::Coordinator;
use super::line::Line;
use super::report::Report;
use super::{nodes, summary};
use crate::console::table;

/// The most node messages that are shown, so that the output fits on one screen.
const REMARKS_MAX: usize = 8;

#[derive(Serialize)]
pub(super) struct Json<'a> {
    #[serde(flatten)]
    status: &'a StatusAnswer,
    #[serde(skip_serializing_if = "Option::is_none")]
    consent_rule: Option<&'a ConsentRule>,
    /// Absent until the sites are first asked for an RSA key.
    #[serde(skip_serializing_if = "Option::is_none")]
    generation: Option<&'a GenerationStatus>,
    /// An estimate, which is absent while that queue is empty or held up.
    #[serde(skip_serializing_if = "Option::is_none")]
    generation_seconds_left: Option<u64>,
    /// Absent unless the sites show keys that wait for a new approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_keys: Option<WaitingKeys>,
    /// Absent unless this machine has verified it.
    #[serde(skip_serializing_if = "Option::is_none")]
    strict: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    roster_refused: Option<&'a str>,
    recovery: &'a RecoveryStatus,
    /// Absent if the cluster does not tell this client.
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<&'a KeyCounts>,
    coordinators: Vec<CoordinatorView<'a>>,
    findings: Vec<Line>,
}

/// One listed coordinator. What it did not tell is null.
#[derive(Serialize)]
struct CoordinatorView<'a> {
    url: &'a str,
    state: &'static str,
    name: Option<&'a Name>,
    version: Option<&'a str>,
    signers_ready: Option<u64>,
    reasons: Option<&'a [String]>,
    roster: Option<&'a RosterHead>,
    error: Option<&'a str>,
}

impl<'a> Json<'a> {
    pub(super) fn of(report: &'a Report) -> Self {
        let Report { status, roster, .. } = report;
        let lines = summary::lines(report, usize::MAX).into_iter().chain(summary::reserves(report));
        Self {
            status,
            consent_rule: report.consent_rule.as_ref(),
            generation: report.generation.status.as_ref(),
            generation_seconds_left: report.generation.seconds_left,
            waiting_keys: roster.waiting_keys.filter(|keys| keys.count > 0),
            strict: roster.is_strict,
            roster_refused: roster.refusal.as_deref(),
            recovery: &roster.recovery,
            keys: report.keys.as_ref(),
            coordinators: report.coordinators.iter().map(|one| CoordinatorView::of(one, status)).collect(),
            findings: lines.filter(|line| line.runbook.is_some()).collect(),
        }
    }
}

impl<'a> CoordinatorView<'a> {
    fn of(one: &'a Coordinator, reported: &StatusAnswer) -> Self {
        let status = one.status.as_ref().ok();
        let state = match status {
            None => "no-status",
            Some(status) if status.cluster != reported.cluster => "other-cluster",
            Some(_) if one.lacks_recovery => "lacks-recovery",
            Some(_) if one.can_sign() => "ready",
            Some(_) => "not-ready",
        };
        Self {
            url: &one.url,
            state,
            name: status.map(|status| &status.coordinator),
            version: status.map(|status| status.version.as_str()),
            signers_ready: status.map(|status| status.signers_ready),
            reasons: status.map(|status| status.reasons.as_slice()),
            roster: one.roster.as_ref(),
            error: one.status.as_ref().err().map(String::as_str),
        }
    }

    fn row(&self) -> [String; 6] {
        let cell = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
        [
            cell(self.name.map(ToString::to_string)),
            self.url.to_owned(),
            self.state.replace('-', " "),
            cell(self.signers_ready.map(|count| count.to_string())),
            cell(self.roster.map(|head| head.revision.to_string())),
            cell(self.version.map(str::to_owned)),
        ]
    }
}

pub(super) fn json(report: &Report) -> Value {
    serde_json::to_value(Json::of(report)).expect("the status has no map whose keys are not text")
}

pub(super) fn text(report: &Report) -> String {
    let status = &report.status;
    let mut parts = vec![
        format!("cluster {}, as reported by coordinator {} ({})", status.cluster, status.coordinator, status.version),
        nodes::table(&status.nodes),
    ];
    if report.coordinators.len() > 1 {
        let header = ["coordinator", "address", "state", "signers", "roster revision", "version"];
        parts.push(table(header, report.coordinators.iter().map(|one| CoordinatorView::of(one, status).row())));
    }
    // A line break in a node's reason must not begin a line that looks like this program's.
    let lines = summary::lines(report, REMARKS_MAX);
    parts.extend(lines.iter().map(|line| warifu_protocol::printable::line(&line.to_string())));
    parts.join("\n")
}
