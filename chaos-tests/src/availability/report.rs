//! The table of `availability`, and the goal of each row.

use std::fmt;
use std::path::PathBuf;

use serde::Serialize;
use tokio::time::Instant;
use warifu_measure::{LoadAverage, optional_seconds, write_load_averages};

use super::clinic::Request;
use super::rows::Fault;
use crate::command::Outcome;

/// The longest that a request may take while a disk hangs or a coordinator is cut off.
const FAULT_SECONDS_MAX: f64 = 10.0;
/// The same while processes are drained and restarted.
const RESTART_SECONDS_MAX: f64 = 2.0;
/// From the return of the clocks to that of signing.
const BACK_SECONDS_MAX: f64 = 10.0;
/// An idle node's processor time, as a multiple of the baseline's.
const IDLE_RATIO_MAX: f64 = 1.1;

#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    /// The directory of the programs, unless they are this one.
    pub(super) programs: Option<PathBuf>,
    /// Documents a second, by schedule.
    pub(super) rate: u32,
    pub(super) fault_seconds: u64,
    /// The time of an fsync, if disks were slow instead of hanging.
    pub(super) slow_millis: Option<u64>,
    pub(super) load_average: [Option<LoadAverage>; 2],
    pub(super) rows: Vec<Measured>,
    pub(super) idle: Option<Idle>,
    /// The rows that have no figures, each with the reason.
    pub(super) unfinished: Vec<String>,
    pub(super) kept: Option<PathBuf>,
}

/// One row, from the beginning of its fault to the end of the aftermath. Times are in seconds.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Measured {
    pub(super) row: String,
    pub(super) documents: Requests,
    pub(super) logins: Requests,
    /// The growth of the Raft term.
    pub(super) elections: u64,
    pub(super) readings: usize,
    /// Readings in which some page was silent or not ready, or denied logins.
    pub(super) red_readings: usize,
    /// From the fault to the first reading that names every faulty part.
    pub(super) named_after: Option<f64>,
    pub(super) complaints: Vec<String>,
    pub(super) backups: Option<Backups>,
    pub(super) notes: Vec<String>,
    /// How the row misses its goal.
    pub(super) missed: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Requests {
    sent: usize,
    failed: usize,
    /// The longest wait for an answer, be it a failure.
    slowest: f64,
    /// From the end of the fault to the first success that no failure follows; absent if the last request failed.
    back_after: Option<f64>,
    first_failure: Option<String>,
}

/// The files of backup points at all sites before the fault.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Backups {
    pub(super) files: usize,
    pub(super) lost: usize,
}

#[derive(Debug, Serialize)]
pub(super) struct Idle {
    pub(super) seconds: u64,
    pub(super) cost: IdleCost,
    pub(super) baseline: Option<IdleCost>,
}

/// The mean of the nodes.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct IdleCost {
    pub(super) processor_millis_per_second: f64,
    /// New entries of the audit log, in the whole time.
    pub(super) audit_entries: f64,
}

impl Requests {
    /// Sums up the requests that had not ended before a fault that lasted `from` one instant `until` another.
    pub(super) fn of(all: &[Request], from: Instant, until: Instant) -> Self {
        let mut requests: Vec<&Request> = all.iter().filter(|request| request.ended >= from).collect();
        requests.sort_by_key(|request| request.scheduled);
        let failures: Vec<&String> = requests.iter().filter_map(|request| request.outcome.as_ref().err()).collect();
        let last_successes = requests.iter().rev().take_while(|request| request.outcome.is_ok());
        let back = last_successes.map(|request| request.ended).min();
        let slowest = requests.iter().map(|request| request.ended - request.scheduled).max();
        Self {
            sent: requests.len(),
            failed: failures.len(),
            slowest: slowest.unwrap_or_default().as_secs_f64(),
            back_after: back.map(|back| back.saturating_duration_since(until).as_secs_f64()),
            first_failure: failures.first().map(|reason| (*reason).clone()),
        }
    }
}

impl Measured {
    pub(super) fn judged(mut self, fault: Fault) -> Self {
        self.missed = match fault {
            Fault::LeaderDisk(_)
            | Fault::FollowerDisk(_)
            | Fault::CoordinatorWithoutNodes
            | Fault::CoordinatorWithoutClients => self.failed_or_slower_than(FAULT_SECONDS_MAX),
            Fault::Restarts => self.failed_or_slower_than(RESTART_SECONDS_MAX),
            Fault::Clocks => self.lasting_harm(),
            Fault::BusyMachine => self.false_alarms(),
        };
        self
    }

    fn kinds(&self) -> [(&'static str, &Requests); 2] {
        [("document", &self.documents), ("login", &self.logins)]
    }

    fn failed_or_slower_than(&self, seconds: f64) -> Vec<String> {
        let mut missed = Vec::new();
        for (kind, requests) in self.kinds() {
            if requests.sent == 0 {
                missed.push(format!("no {kind} was sent"));
            }
            if requests.failed > 0 {
                missed.push(format!("{} {kind}(s) failed", requests.failed));
            }
            if requests.slowest > seconds {
                missed.push(format!("a {kind} took over {seconds} s"));
            }
        }
        missed
    }

    fn lasting_harm(&self) -> Vec<String> {
        let mut missed = Vec::new();
        if self.documents.back_after.is_none_or(|seconds| seconds > BACK_SECONDS_MAX) {
            missed.push(format!("signing was not back after {BACK_SECONDS_MAX} s"));
        }
        if self.logins.back_after.is_none() {
            missed.push("logins did not come back".to_owned());
        }
        if let Some(Backups { lost: lost @ 1.., .. }) = self.backups {
            missed.push(format!("{lost} file(s) of backup points were deleted"));
        }
        missed
    }

    fn false_alarms(&self) -> Vec<String> {
        let mut missed = Vec::new();
        if self.elections > 0 {
            missed.push(format!("{} election(s)", self.elections));
        }
        if self.red_readings > 0 {
            missed.push(format!("{} reading(s) with a red light", self.red_readings));
        }
        missed
    }

    pub(super) fn verdict(&self) -> String {
        if self.missed.is_empty() { "met".to_owned() } else { format!("MISSED: {}", self.missed.join("; ")) }
    }

    /// One for each of [`HEADS`].
    fn cells(&self) -> [String; HEADS.len()] {
        let failed = |requests: &Requests| format!("{}/{}", requests.failed, requests.sent);
        [
            self.row.clone(),
            failed(&self.documents),
            format!("{:.2}", self.documents.slowest),
            failed(&self.logins),
            format!("{:.2}", self.logins.slowest),
            self.elections.to_string(),
            format!("{}/{}", self.red_readings, self.readings),
            optional_seconds(self.named_after),
            self.verdict(),
        ]
    }

    fn details(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(Backups { files, lost }) = self.backups {
            for (kind, requests) in self.kinds() {
                lines.push(match requests.back_after {
                    Some(seconds) => format!("{kind}s were back {seconds:.1} s after the clocks"),
                    None => format!("{kind}s still failed at the end"),
                });
            }
            lines.push(format!("{} of {files} files of backup points are still there", files - lost));
        }
        for (kind, requests) in self.kinds() {
            lines.extend(requests.first_failure.iter().map(|reason| format!("the first failed {kind}: {reason}")));
        }
        lines.extend(self.notes.iter().chain(&self.complaints).cloned());
        lines
    }
}

impl Idle {
    /// Without a baseline there is no goal.
    fn meets_goal(&self) -> Option<bool> {
        let (cost, baseline) = (self.cost, self.baseline?);
        let is_cheap = cost.processor_millis_per_second <= IDLE_RATIO_MAX * baseline.processor_millis_per_second;
        Some(is_cheap && cost.audit_entries <= baseline.audit_entries)
    }
}

impl fmt::Display for IdleCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { processor_millis_per_second, audit_entries } = self;
        write!(
            f,
            "{processor_millis_per_second:.2} ms of processor time a second, {audit_entries:.1} new audit entries"
        )
    }
}

impl fmt::Display for Idle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  idle, a node over {} s: {}", self.seconds, self.cost)?;
        let Some(baseline) = self.baseline else { return writeln!(f, "    not judged without --idle-baseline") };
        let ratio = self.cost.processor_millis_per_second / baseline.processor_millis_per_second;
        let verdict = if self.meets_goal() == Some(true) { "met" } else { "MISSED" };
        writeln!(f, "    the baseline: {baseline}")?;
        writeln!(
            f,
            "    {ratio:.2} times its processor time; at most {IDLE_RATIO_MAX}, and no further entry: {verdict}"
        )
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        self.unfinished.is_empty()
            && self.rows.iter().all(|row| row.missed.is_empty())
            && self.idle.as_ref().and_then(Idle::meets_goal) != Some(false)
    }
}

const HEADS: [&str; 9] = [
    "row",
    "failed documents",
    "slowest",
    "failed logins",
    "slowest",
    "elections",
    "red readings",
    "named after",
    "goal",
];

fn write_row(f: &mut fmt::Formatter<'_>, cells: [impl fmt::Display; HEADS.len()]) -> fmt::Result {
    let [row, documents, slowest_document, logins, slowest_login, elections, red, named, goal] = cells;
    write!(f, "  {row:<28} {documents:>16} {slowest_document:>7} {logins:>13} {slowest_login:>7}")?;
    writeln!(f, " {elections:>9} {red:>12} {named:>11}  {goal}")
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rate, fault_seconds, .. } = self;
        writeln!(f, "availability: 3 of 5 nodes, two coordinators, {rate} documents/s, faults of {fault_seconds} s")?;
        if let Some(programs) = &self.programs {
            writeln!(f, "  programs: {}", programs.display())?;
        }
        if let Some(millis) = self.slow_millis {
            writeln!(f, "  a faulty disk takes {millis} ms for each fsync")?;
        }
        write_load_averages(f, &self.load_average)?;
        if !self.rows.is_empty() {
            write_row(f, HEADS)?;
        }
        self.rows.iter().try_for_each(|row| write_row(f, row.cells()))?;
        self.idle.iter().try_for_each(|idle| idle.fmt(f))?;
        for row in &self.rows {
            row.details().iter().try_for_each(|line| writeln!(f, "  {}: {line}", row.row))?;
        }
        self.unfinished.iter().try_for_each(|reason| writeln!(f, "  UNFINISHED {reason}"))?;
        if let Some(kept) = &self.kept {
            writeln!(f, "  disks and logs: {}", kept.display())?;
        }
        write!(f, "  {}", if self.passes() { "PASS" } else { "FAIL" })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Sums up requests, given by their first and last second and their success, for a fault from second 10 to 40.
    fn requests(calls: &[(u64, u64, bool)]) -> Requests {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let request = |&(sent, ended, succeeds): &(u64, u64, bool)| Request {
            scheduled: at(sent),
            ended: at(ended),
            outcome: if succeeds { Ok(()) } else { Err(format!("no at {sent}")) },
        };
        Requests::of(&Vec::from_iter(calls.iter().map(request)), at(10), at(40))
    }

    fn sound() -> Measured {
        let quick = requests(&[(20, 21, true)]);
        let backups = Some(Backups { files: 10, lost: 0 });
        Measured { documents: quick.clone(), logins: quick, backups, ..Measured::default() }
    }

    #[test]
    fn a_request_counts_if_it_was_on_its_way_when_the_fault_began() {
        let summed = requests(&[(1, 2, false), (20, 21, false), (9, 25, false), (30, 31, true)]);
        assert_eq!((summed.sent, summed.failed, summed.slowest), (3, 2, 16.0));
        assert_eq!(summed.first_failure.as_deref(), Some("no at 9"));
    }

    #[test]
    fn signing_is_back_only_when_no_failure_follows() {
        assert_eq!(requests(&[(41, 42, true), (43, 44, false), (45, 47, true)]).back_after, Some(7.0));
        assert_eq!(requests(&[(41, 42, true), (43, 44, false)]).back_after, None);
    }

    #[test]
    fn each_row_misses_its_own_goal() {
        let (cut_off, with_logins) = (Fault::CoordinatorWithoutNodes, |logins| Measured { logins, ..sound() });
        let with_documents = |documents| Measured { documents, ..sound() };
        let cases = [
            (cut_off, with_documents(requests(&[(20, 30, true)])), true),
            (cut_off, with_documents(requests(&[(20, 31, true)])), false),
            (cut_off, with_logins(requests(&[(20, 21, false)])), false),
            (cut_off, with_logins(requests(&[])), false),
            (Fault::Restarts, with_logins(requests(&[(20, 22, true)])), true),
            (Fault::Restarts, with_logins(requests(&[(20, 23, true)])), false),
            (Fault::Clocks, with_documents(requests(&[(20, 21, false), (49, 50, true)])), true),
            (Fault::Clocks, with_documents(requests(&[(20, 21, false), (50, 51, true)])), false),
            (Fault::Clocks, with_logins(requests(&[(60, 61, false)])), false),
            (Fault::Clocks, Measured { backups: Some(Backups { files: 10, lost: 1 }), ..sound() }, false),
            (Fault::BusyMachine, sound(), true),
            (Fault::BusyMachine, Measured { elections: 1, ..sound() }, false),
            (Fault::BusyMachine, Measured { red_readings: 1, ..sound() }, false),
        ];
        for (place, (fault, measured, passes)) in cases.into_iter().enumerate() {
            assert_eq!(Report { rows: vec![measured.judged(fault)], ..Report::default() }.passes(), passes, "{place}");
        }
        assert!(!Report { unfinished: vec!["clocks: no leader".to_owned()], ..Report::default() }.passes());
    }

    #[test]
    fn idle_node_cost_is_bounded_by_baseline() {
        let cost = |processor_millis_per_second, audit_entries| IdleCost { processor_millis_per_second, audit_entries };
        let judge = |own| Idle { seconds: 60, cost: own, baseline: Some(cost(10.0, 2.0)) }.meets_goal();
        assert_eq!([cost(10.9, 2.0), cost(11.1, 2.0), cost(10.0, 2.2)].map(judge), [true, false, false].map(Some));
    }
}
