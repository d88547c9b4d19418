//! The figures of `availability`, and the goal of each row.

use tokio::time::Instant;

use super::clinic::Request;
use super::rows::Fault;
use crate::report::Goal::{AtLeast, AtMost};
use crate::report::Report;

/// The longest that a request may take while a disk hangs or a coordinator is cut off.
const FAULT_SECONDS_MAX: f64 = 10.0;
/// The same while processes are drained and restarted.
const RESTART_SECONDS_MAX: f64 = 2.0;
/// From the return of the clocks to that of signing.
const BACK_SECONDS_MAX: f64 = 10.0;
/// An idle node's processor time, as a multiple of the baseline's.
const IDLE_RATIO_MAX: f64 = 1.1;

/// One row, from the beginning of its fault to the end of the aftermath.
#[derive(Debug, Default)]
pub(super) struct Measured {
    pub(super) documents: Requests,
    pub(super) logins: Requests,
    /// The growth of the Raft term.
    pub(super) elections: u64,
    /// Readings in which some page was silent or not ready, or denied logins.
    pub(super) red_readings: usize,
    pub(super) lost_backups: usize,
}

/// Times are in seconds.
#[derive(Debug, Clone, Default)]
pub(super) struct Requests {
    sent: usize,
    failed: usize,
    /// The longest wait for an answer, be it a failure.
    slowest: f64,
    /// From the end of the fault to the first success that no failure follows; absent if the last request failed.
    back_after: Option<f64>,
    first_failure: Option<String>,
}

/// The mean of the nodes.
#[derive(Debug, Clone, Copy)]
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
    pub(super) fn judge(&self, fault: Fault, report: &mut Report) {
        // Where requests have no limit of time, they may also fail.
        let seconds_max = match fault {
            Fault::LeaderDisk(_)
            | Fault::FollowerDisk(_)
            | Fault::CoordinatorWithoutNodes
            | Fault::CoordinatorWithoutClients => Some(FAULT_SECONDS_MAX),
            Fault::Restarts => Some(RESTART_SECONDS_MAX),
            Fault::Clocks | Fault::BusyMachine => None,
        };
        for (kind, requests) in [("document", &self.documents), ("login", &self.logins)] {
            report.require(&format!("{kind}s sent"), requests.sent as f64, "", seconds_max.and(Some(AtLeast(1.0))));
            report.require(&format!("{kind}s failed"), requests.failed as f64, "", seconds_max.and(Some(AtMost(0.0))));
            report.require(&format!("slowest {kind}"), requests.slowest, "s", seconds_max.map(AtMost));
            if let Some(reason) = &requests.first_failure {
                report.remark(format!("the first failed {kind}: {reason}"));
            }
        }
        let no_false_alarm = (fault == Fault::BusyMachine).then_some(AtMost(0.0));
        report.require("elections", self.elections as f64, "", no_false_alarm);
        report.require("readings with a red light", self.red_readings as f64, "", no_false_alarm);
        if fault == Fault::Clocks {
            let back_after = |requests: &Requests| requests.back_after.unwrap_or(f64::INFINITY);
            report.require("signing is back after", back_after(&self.documents), "s", AtMost(BACK_SECONDS_MAX));
            report.note("logins are back after", back_after(&self.logins), "s");
            report.check("logins come back", self.logins.back_after.is_some());
            report.require("deleted files of backup points", self.lost_backups as f64, "", AtMost(0.0));
        }
    }
}

impl IdleCost {
    /// Without a baseline there is no goal.
    pub(super) fn judge(self, baseline: Option<Self>, report: &mut Report) {
        let millis = self.processor_millis_per_second;
        report.note("a node's processor time", millis, "ms/s");
        report.require("its new audit entries", self.audit_entries, "", baseline.map(|it| AtMost(it.audit_entries)));
        if let Some(baseline) = baseline {
            let ratio = millis / baseline.processor_millis_per_second;
            report.require("its processor time, relative to the baseline", ratio, "times", AtMost(IDLE_RATIO_MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::report::passes;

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
        Measured { documents: quick.clone(), logins: quick, ..Measured::default() }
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
            (Fault::Clocks, Measured { lost_backups: 1, ..sound() }, false),
            (Fault::BusyMachine, sound(), true),
            (Fault::BusyMachine, Measured { elections: 1, ..sound() }, false),
            (Fault::BusyMachine, Measured { red_readings: 1, ..sound() }, false),
        ];
        for (place, (fault, measured, expected)) in cases.into_iter().enumerate() {
            assert_eq!(passes(|report| measured.judge(fault, report)), expected, "{place}");
        }
    }

    #[test]
    fn idle_node_cost_is_bounded_by_baseline() {
        let cost = |processor_millis_per_second, audit_entries| IdleCost { processor_millis_per_second, audit_entries };
        let judge = |own: IdleCost| passes(|report| own.judge(Some(cost(10.0, 2.0)), report));
        assert_eq!([cost(10.9, 2.0), cost(11.1, 2.0), cost(10.0, 2.2)].map(judge), [true, false, false]);
    }
}
