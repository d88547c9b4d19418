//! The statements below the tables: the roster, the backups, signing, logins and keys.

use std::cmp::Ordering;

use warifu_api::{RsaKeysAtSites, StatusAnswer, SuiteReport};
use warifu_core::coordinator_reserve;
use warifu_desk::facts::Assessment;
use warifu_desk::generation::QueueNote;
use warifu_desk::renewal::CountNote;
use warifu_protocol::health::RefreshProgress;

use super::line::Line;
use super::report::Report;
use super::{comparison, nodes};

const KEYS_CANNOT_SIGN: &str = "keys-cannot-sign";

/// Returns the lines for standard output, with at most `remarks_max` of the nodes' own messages.
pub(super) fn lines(report: &Report, remarks_max: usize) -> Vec<Line> {
    let Report { status, roster, .. } = report;
    let mut lines = comparison::lines(&report.coordinators, status.cluster);
    lines.extend(nodes::states(&status.nodes));
    lines.extend(nodes::remarks(&status.nodes, remarks_max));
    if status.nodes.iter().any(|node| node.unreachable.is_some()) {
        lines.push(Line::plain("no RSA key can be enrolled, imported or refreshed until every node responds"));
    }
    let runbook = if roster.is_retired { "recover" } else { "change-roster" };
    lines.extend(roster.refusal.iter().map(|why| Line::finding(format!("THE ROSTER IS REFUSED: {why}"), runbook)));
    if roster.is_retired {
        lines.push(Line::plain("the table shows the nodes before they were shown the plan"));
        return lines;
    }
    lines.extend(kind_of_cluster(roster));
    lines.push(consent_rule(report));
    lines.extend(backups(roster));
    lines.extend(service(status));
    lines.extend(status.rsa_keys.iter().flatten().map(|at| rsa_keys(*at, status.threshold)));
    lines.extend(status.refresh.iter().flat_map(refresh));
    lines.extend(report.keys.iter().flat_map(CountNote::all_of).map(|note| key_count(&note)));
    lines.extend(QueueNote::of_cluster(status, &report.generation, roster).iter().map(queue));
    lines
}

/// Returns the warnings of a missing spare coordinator or officer, which go to standard error.
pub(super) fn reserves(report: &Report) -> Vec<Line> {
    let coordinators = report.roster.coordinators.and_then(coordinator_reserve::warning);
    let officers = report.reserve_warnings.iter().map(|text| Line::finding(text, "officer-key"));
    coordinators.map(|text| Line::finding(text, "new-coordinator")).into_iter().chain(officers).collect()
}

fn kind_of_cluster(roster: &Assessment) -> Vec<Line> {
    let unchecked = roster.unchecked.iter().map(|why| format!("the current roster was not checked: {why}"));
    let mut lines = Vec::from_iter(unchecked.map(Line::of_reason));
    let runbook = if roster.is_strict.is_some() { "upgrade" } else { "change-roster" };
    lines.push(Line::finding_if(roster.is_strict != Some(true), roster.line().en, runbook));
    for step in roster.conversion_steps() {
        lines.push(Line::finding(format!("the conversion still needs: {}", step.en), "upgrade"));
    }
    lines
}

fn consent_rule(Report { status, roster, consent_rule, .. }: &Report) -> Line {
    let holds = if roster.is_strict == Some(true) { Some(true) } else { consent_rule.as_ref().map(|rule| rule.holds) };
    match holds {
        Some(true) => Line::plain(format!("replacing a store needs the consent of {} sites", status.threshold)),
        Some(false) => Line::finding(
            "STORES CAN BE REPLACED WITHOUT CONSENT, so two security officers can collect every key: every site must \
             upgrade its node",
            "upgrade",
        ),
        None => Line::finding("NOT KNOWN whether replacing a store needs consent", "upgrade"),
    }
}

/// The first line is the verdict, and the others are its details.
fn backups(Assessment { recovery, .. }: &Assessment) -> Vec<Line> {
    let now = warifu_client::clock::now();
    let needs_attention = !recovery.is_green(now) || !recovery.lacking.is_empty();
    let lines = recovery.lines(now).into_iter().enumerate();
    let line = |(place, text): (usize, warifu_pages::Text)| {
        let is_finding = if place == 0 { !recovery.is_green(now) } else { needs_attention };
        Line::finding_if(is_finding, text.en, "restore")
    };
    lines.map(line).collect()
}

fn service(status: &StatusAnswer) -> Vec<Line> {
    let (ready, needed) = (status.signers_ready, status.threshold);
    let signing = match status.reasons.as_slice() {
        [] if ready < u64::from(needed) => Line::finding(
            format!(
                "signing is possible in sessions that are already open; for new sessions, {ready} nodes are ready and \
                 {needed} are needed"
            ),
            "no-leader",
        ),
        [] => Line::plain(format!("signing is possible: {ready} nodes are ready, {needed} are needed")),
        reasons => Line::of_reason(format!("SIGNING IS NOT POSSIBLE: {}", reasons.join("; "))),
    };
    let logins = match status.login_reasons.as_slice() {
        [] => Line::plain("logins are possible"),
        reasons if *reasons == status.reasons => Line::plain("LOGINS ARE NOT POSSIBLE, for the same reason"),
        reasons => Line::of_reason(format!("LOGINS ARE NOT POSSIBLE: {}", reasons.join("; "))),
    };
    let mut lines = vec![signing, logins];
    lines.extend(status.suites.iter().map(|report| suite(report, status)));
    lines.extend(status.warnings.iter().map(|text| Line::of_reason(format!("WARNING: {text}"))));
    lines
        .extend(status.refused_to_some.iter().map(|text| Line::of_reason(format!("SOME HOLDERS ARE REFUSED: {text}"))));
    lines
}

/// A suite is no finding of its own if it has no keys, or if nothing can be signed at all.
fn suite(suite: &SuiteReport, status: &StatusAnswer) -> Line {
    let is_at_risk = !suite.reasons.is_empty() || suite.keys_unable > 0 || suite.reserve == 0;
    let is_finding = is_at_risk && suite.keys != Some(0) && status.reasons.is_empty();
    Line::finding_if(is_finding, suite.to_string(), KEYS_CANNOT_SIGN)
}

fn rsa_keys(RsaKeysAtSites { sites, keys }: RsaKeysAtSites, threshold: u8) -> Line {
    let few = match sites.cmp(&threshold) {
        Ordering::Less => ": TOO FEW, these keys cannot sign",
        Ordering::Equal => ": no further node may be lost",
        Ordering::Greater => "",
    };
    let text = format!("{keys} RSA keys are held by {sites} nodes, {threshold} are needed to sign{few}");
    Line::finding_if(sites <= threshold, text, KEYS_CANNOT_SIGN)
}

fn refresh(RefreshProgress { due, rsa_due, waits_for }: &RefreshProgress) -> Vec<Line> {
    let mut lines = Vec::new();
    if *due > 0 {
        lines.push(Line::plain(format!("keys due for a refresh: {due} (RSA: {rsa_due})")));
    }
    if !waits_for.is_empty() {
        let sites = Vec::from_iter(waits_for.iter().map(ToString::to_string)).join(", ");
        let text = format!("THE REFRESH OF RSA KEYS WAITS FOR node {sites}: see the runbook rsa-refresh-stalled");
        lines.push(Line::of_reason(text));
    }
    lines
}

fn key_count(note: &CountNote) -> Line {
    let warning =
        |command, runbook| Line::finding(format!("WARNING: {note}; see `warifu credential {command}`"), runbook);
    match note {
        CountNote::Past2030 { .. } => warning("find --past-2030", "holder-certificates-ending"),
        CountNote::Revocations { .. } => warning("revocations", "end-a-key"),
        CountNote::Suites { .. } | CountNote::Next { .. } => Line::plain(note.to_string()),
    }
}

fn queue(note: &QueueNote) -> Line {
    if note.is_warning() {
        Line::finding(format!("WARNING: {note}; see the runbook key-generation"), "key-generation")
    } else {
        Line::plain(note.to_string())
    }
}
