//! The report of `torment`.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::time::Duration;

use serde::Serialize;
use warifu_measure::plot::{Plot, escaped, page};
use warifu_measure::{LoadAverage, Spread, optional_seconds, write_load_averages};
use warifu_testkit::proxy::Injected;

use super::checker::Checked;
use super::nemesis::{Away, MEANWHILE, NOT_DONE, Nemesis};
use crate::command::{Again, Outcome, value_name};
use crate::load::Phase;

/// Longest time without a signature while at most n - t nodes are away.
const SIGNING_GAP_GOAL: Duration = Duration::from_secs(1);
/// Longest time that one write of the log takes while at most n - t nodes are away.
const WRITE_GOAL: Duration = Duration::from_secs(3);
/// Longest time from a node's start to its first signature share.
const RECOVERY_GOAL: Duration = Duration::from_secs(5);
/// Beyond so many times a goal the run fails.
const GOAL_TIMES_MAX: u32 = 3;
/// p99 of a document without faults where a machine does nothing else. Where the same run had more, all goals are
/// longer by as much.
const QUIET_P99: Duration = Duration::from_millis(100);
/// Goals are never longer by more than this: else a program that became slow itself would be excused for it, and no
/// recovery would be late before the run ends because it never comes.
const SLOWNESS_MAX: f64 = 3.0;
/// Time that one point of the time-line stands for.
pub(super) const SLICE: Duration = Duration::from_secs(1);
const FAILURES_SHOWN: usize = 10;

/// One round: one kind of fault, and what was wrong elsewhere meanwhile, until all nodes serve again.
#[derive(Debug, Clone, Serialize)]
pub struct Round {
    pub title: String,
    pub nemesis: Nemesis,
    /// What was wrong at another node, from before until after.
    pub second: Option<Nemesis>,
    pub untidy: bool,
    pub away: Away,
    pub times: u32,
    /// How often the second was done, if there is one.
    pub second_times: Option<u32>,
    /// When it began and ended, in seconds from the first document.
    pub from: f64,
    /// When all nodes served again.
    pub until: f64,
    /// Documents that came meanwhile.
    pub signing: Phase,
    /// Of those not signed: nobody answered, so they may be signed.
    pub unknown: u64,
    /// Longest time in which no document was signed, in seconds.
    pub longest_gap: f64,
    /// Longest time that a write of the log took, in seconds; absent if none ended meanwhile.
    pub longest_write: Option<f64>,
    /// Seconds that a slow leader's link needs for one entry, or that a stalled leader may wait before it hands over.
    /// The next write must wait for that, so they do not count against the goal.
    pub write_allowance: f64,
    /// Longest time from a node's start on its own disk to its first signature share, in seconds; absent if none was
    /// started.
    pub recovery: Option<f64>,
    /// Longest time from the end of a fault until whoever it had hit served again, in seconds, where that took no such
    /// start. It has no goal: connections are tried again after pauses, and an empty store has its shares repaired
    /// first.
    pub healed: Option<f64>,
    /// Documents signed while fewer than t nodes were there.
    pub signed_in_the_dark: usize,
    /// What the proxies did.
    pub datagrams: Injected,
    /// On whom, and what came of it.
    pub notes: Vec<String>,
}

/// A document that was not signed although enough nodes were there.
#[derive(Debug, Clone, Serialize)]
pub struct Failure {
    /// When it came, in seconds from the first.
    pub at: f64,
    pub reason: String,
}

#[derive(Debug, Clone, Default, Serialize)]
pub struct Report {
    pub program: &'static str,
    /// Whether times have goals; if not, a run must have met a fault.
    pub has_goals: bool,
    pub seed: u64,
    /// The same plan again.
    pub again: Again,
    pub nodes: u8,
    pub threshold: u8,
    /// Documents a second, by schedule.
    pub rate: u32,
    /// Load of the machine before and after.
    pub load_average: [Option<LoadAverage>; 2],
    /// Signing without faults, in the same run.
    pub quiet: Phase,
    /// Longest time in which no document was signed then, in seconds.
    pub quiet_gap: f64,
    /// Writes of the log then.
    pub quiet_writes: Spread,
    pub rounds: Vec<Round>,
    /// Signing from the first document to the last.
    pub signing: Phase,
    /// Writes of the log from the first to the last.
    pub writes: Spread,
    /// Documents that were not signed although enough nodes were there.
    pub failures: Vec<Failure>,
    /// What ended the run early.
    pub stuck: Option<String>,
    /// Kinds of faults that came to nothing, or not to all that was meant, in every round of theirs, with the reason.
    pub not_done: BTreeMap<Nemesis, String>,
    /// How many times longer goals are than on an idle machine: as a document took longer without faults, from 1 to
    /// `SLOWNESS_MAX`.
    pub slowness: f64,
    /// Times beyond three times their goals, and those by how slow the machine is.
    pub times_missed: Vec<String>,
    pub checked: Vec<Checked>,
    pub seconds: f64,
    /// Where the disks are, if they were kept.
    pub kept: Option<String>,
    /// The network namespaces of the nodes, if they have any.
    pub namespaces: Vec<String>,
    #[serde(skip)]
    pub over_time: Vec<Spread>,
}

impl Report {
    pub fn violations(&self) -> impl Iterator<Item = &String> {
        self.checked.iter().flat_map(|checked| &checked.violations)
    }

    /// Whether every promise was kept and every document signed that had to be. A check that looked at nothing says
    /// nothing of its promise.
    pub fn keeps_promises(&self) -> bool {
        let is_looked_at = !self.checked.is_empty() && self.checked.iter().all(|checked| checked.looked_at > 0);
        self.stuck.is_none()
            && self.violations().next().is_none()
            && is_looked_at
            && self.failures.is_empty()
            && self.rounds.iter().all(|round| round.signed_in_the_dark == 0)
    }

    /// With what follows from the rounds.
    pub(super) fn judged(mut self) -> Self {
        self.not_done = not_done(&self.rounds);
        self.slowness = (self.quiet.call.p99_us / QUIET_P99.as_micros() as f64).clamp(1.0, SLOWNESS_MAX);
        self.times_missed = if self.has_goals { times_missed(&self.rounds, self.slowness) } else { Vec::new() };
        self
    }

    /// One page with the time-line and the tables.
    pub fn html(&self) -> String {
        let seconds = Duration::from_secs_f64;
        let marks: Vec<_> =
            self.rounds.iter().map(|round| (round.title.as_str(), seconds(round.from), seconds(round.until))).collect();
        let failures: Vec<Duration> = self.failures.iter().map(|failure| seconds(failure.at)).collect();
        let plot = Plot { slice: SLICE, slices: &self.over_time, marks: &marks, failures: &failures };
        page(
            &format!("{}, seed {}", self.program, self.seed),
            &format!("{}{}{}<pre>{}</pre>", plot.legend(), plot.svg(), self.table(), escaped(&self.to_string())),
        )
    }

    fn table(&self) -> String {
        let mut table = format!("<table><tr><th>{}</tr>", HEADS.join("<th>"));
        for round in &self.rounds {
            let _ = write!(table, "<tr><td>{}</tr>", round.cells().map(|cell| escaped(&cell)).join("<td>"));
        }
        let _ = writeln!(table, "</table>\n<p>{}</p>", invariants(&self.checked));
        table
    }
}

/// Kinds of faults of which every round says that something was not done, be it as the first or the second of it, with
/// the reason.
fn not_done(rounds: &[Round]) -> BTreeMap<Nemesis, String> {
    let mut reasons = BTreeMap::<Nemesis, Vec<Option<&str>>>::new();
    for round in rounds {
        let reason = |second: bool| {
            let said = |note: &&str| note.ends_with(NOT_DONE) && note.starts_with(MEANWHILE) == second;
            round.notes.iter().map(String::as_str).find(said).map(|note| note.trim_start_matches(MEANWHILE))
        };
        reasons.entry(round.nemesis).or_default().push(reason(false));
        if let Some(second) = round.second {
            reasons.entry(second).or_default().push(reason(true));
        }
    }
    let never = |(nemesis, reasons): (Nemesis, Vec<Option<&str>>)| {
        Some((nemesis, reasons.into_iter().min().flatten()?.to_owned()))
    };
    reasons.into_iter().filter_map(never).collect()
}

/// How many promises were checked and what came of it, for below the table.
fn invariants(checked: &[Checked]) -> String {
    let held = checked.iter().filter(|checked| checked.looked_at > 0 && checked.violations.is_empty()).count();
    let looked_at: u64 = checked.iter().map(|checked| checked.looked_at).sum();
    format!("invariants checked: {}, of which {held} hold; {looked_at} items examined", checked.len())
}

fn times_missed(rounds: &[Round], slowness: f64) -> Vec<String> {
    let mut missed = Vec::new();
    let mut look = |what: &str, round: &Round, seconds: f64, goal: Duration| {
        if seconds > (goal * GOAL_TIMES_MAX).as_secs_f64() * slowness {
            missed.push(format!("{what} of {seconds:.1} s in {}", round.title));
        }
    };
    for round in rounds {
        if round.away == Away::Spare {
            look("a time without a signature", round, round.longest_gap, SIGNING_GAP_GOAL);
            let write = round.longest_write.unwrap_or_default() - round.write_allowance;
            look("a write of the log", round, write, WRITE_GOAL);
        }
        look("a recovery", round, round.recovery.unwrap_or_default(), RECOVERY_GOAL);
    }
    missed
}

/// The columns in which rounds are told; times in seconds.
const HEADS: [&str; 10] =
    ["fault", "times", "requests", "failed", "unknown", "gap", "write", "recovery", "datagrams", "on whom"];

impl Round {
    /// One for each of [`HEADS`].
    fn cells(&self) -> [String; HEADS.len()] {
        [
            self.title.clone(),
            (self.times + self.second_times.unwrap_or_default()).to_string(),
            self.signing.attempted.to_string(),
            (self.signing.failed - self.unknown).to_string(),
            self.unknown.to_string(),
            format!("{:.2}", self.longest_gap),
            optional_seconds(self.longest_write),
            optional_seconds(self.recovery.or(self.healed)),
            self.datagrams.faults().to_string(),
            self.notes.join("; "),
        ]
    }
}

fn write_row(f: &mut fmt::Formatter<'_>, cells: [impl fmt::Display; HEADS.len()]) -> fmt::Result {
    let [title, times, requests, failed, unknown, gap, write, recovery, datagrams, whom] = cells;
    writeln!(
        f,
        "  {title:<38} {times:>5} {requests:>8} {failed:>6} {unknown:>7} {gap:>7} {write:>7} {recovery:>8} {datagrams:>9}  {whom}"
    )
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        let has_done = self.has_goals || self.rounds.iter().any(|round| round.times > 0);
        self.keeps_promises() && self.times_missed.is_empty() && has_done
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}: seed {}, {} of {} nodes and two coordinators, {} documents/s by schedule, {:.0} s",
            self.program, self.seed, self.threshold, self.nodes, self.rate, self.seconds
        )?;
        if !self.namespaces.is_empty() {
            writeln!(f, "  each node in its own network namespace, with its own address")?;
        }
        write_load_averages(f, &self.load_average)?;
        writeln!(f, "  without faults: {}; longest gap {:.2} s", self.quiet, self.quiet_gap)?;
        writeln!(f, "                  writes of the log: {}", self.quiet_writes)?;
        write_row(f, HEADS)?;
        for round in &self.rounds {
            write_row(f, round.cells())?;
            if let signed @ 1.. = round.signed_in_the_dark {
                writeln!(f, "    BROKEN: {signed} documents signed while fewer than t nodes were up")?;
            }
        }
        // Disks are read once, when they have been through all rounds.
        writeln!(f, "  {}", invariants(&self.checked))?;
        writeln!(f, "  in all: {}", self.signing)?;
        writeln!(f, "          writes of the log: {}", self.writes)?;
        for checked in &self.checked {
            write!(f, "{checked}")?;
        }
        for failure in self.failures.iter().take(FAILURES_SHOWN) {
            writeln!(f, "  NOT SIGNED, at {:.2} s: {}", failure.at, failure.reason)?;
        }
        if let Some(stuck) = &self.stuck {
            writeln!(f, "  STUCK: {stuck}")?;
        }
        for missed in &self.times_missed {
            writeln!(
                f,
                "  LATE, beyond {GOAL_TIMES_MAX} times the goal, which is scaled by {:.1} on this machine: {missed}",
                self.slowness
            )?;
        }
        for (nemesis, reason) in &self.not_done {
            writeln!(f, "  {}: {reason}", value_name(*nemesis))?;
        }
        if let Some(kept) = &self.kept {
            writeln!(f, "  disks and logs: {kept}")?;
        }
        let pass = "PASS: every invariant held, and every document was signed while at most n - t nodes were down";
        writeln!(f, "  {}", if self.passes() { pass } else { "FAIL" })?;
        write!(f, "  to repeat this plan: {}", self.again)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        let round = Round {
            title: "killed + disk-slow + untidy".to_owned(),
            nemesis: Nemesis::Killed,
            second: Some(Nemesis::DiskSlow),
            untidy: true,
            away: Away::Spare,
            times: 2,
            second_times: Some(1),
            from: 1.0,
            until: 9.0,
            signing: Phase { attempted: 10, failed: 2, ..Phase::default() },
            unknown: 1,
            longest_gap: 0.5,
            longest_write: None,
            write_allowance: 0.0,
            recovery: Some(4.0),
            healed: None,
            signed_in_the_dark: 0,
            datagrams: Injected::default(),
            notes: vec!["nodes 1, 2".to_owned()],
        };
        Report {
            has_goals: true,
            again: Again { commit: "abc".to_owned(), command: "torment --seed 7".to_owned() },
            rounds: vec![round],
            checked: vec![Checked { invariant: "nonce_used_at_most_once", looked_at: 30, violations: Vec::new() }],
            ..Report::default()
        }
    }

    #[test]
    fn run_fails_exactly_for_listed_reasons() {
        assert!(report().passes());
        let spoilt: [fn(&mut Report); 9] = [
            |report| report.stuck = Some("no leader".to_owned()),
            |report| report.checked[0].violations.push("twice".to_owned()),
            |report| report.checked[0].looked_at = 0,
            |report| report.checked.clear(),
            |report| report.failures.push(Failure { at: 1.0, reason: "no".to_owned() }),
            |report| report.rounds[0].signed_in_the_dark = 1,
            |report| report.rounds[0].longest_gap = 3.1,
            |report| report.rounds[0].longest_write = Some(9.1),
            |report| report.rounds[0].recovery = Some(15.1),
        ];
        for (place, spoil) in spoilt.iter().enumerate() {
            let mut report = report();
            spoil(&mut report);
            let report = report.judged();
            assert!(!report.passes(), "{place}");
            assert_eq!(report.keeps_promises(), place >= 6, "{place}");
            assert!(report.to_string().contains("to repeat this plan: torment --seed 7 (commit abc)"));
        }
        let mut idle = Report { has_goals: false, ..report() };
        assert!(idle.passes());
        idle.rounds[0].times = 0;
        assert!(!idle.passes(), "no fault came about");
        for (write, passes) in [(16.9, true), (17.1, false)] {
            let mut slow = report();
            (slow.rounds[0].write_allowance, slow.rounds[0].longest_write) = (8.0, Some(write));
            assert_eq!(slow.judged().passes(), passes, "{write} s behind a slow link");
        }
        let mut dark = report();
        dark.rounds[0].away = Away::TooMany;
        dark.rounds[0].longest_gap = 60.0;
        let dark = dark.judged();
        assert!(dark.passes(), "nothing can be signed then");
        for (case, p99_us, gap_max) in [("twice as slow", 200_000.0, 6.0), ("three times at most", 2_000_000.0, 9.0)] {
            for (gap, passes) in [(gap_max - 0.1, true), (gap_max + 0.1, false)] {
                let mut busy = report();
                (busy.quiet.call.p99_us, busy.rounds[0].longest_gap) = (p99_us, gap);
                assert_eq!(busy.judged().passes(), passes, "{case}: {gap} s");
            }
        }
    }

    #[test]
    fn recovery_without_restart_has_no_goal() {
        let mut report = report();
        report.rounds[0].healed = Some(50.0);
        assert_eq!(report.rounds[0].cells()[7], "4.00", "a start has a goal, and comes first");
        report.rounds[0].recovery = None;
        assert_eq!(report.rounds[0].cells()[7], "50.00");
        assert!(report.judged().passes());
    }

    #[test]
    fn unexercised_fault_kind_is_reported() {
        let with = |nemesis, notes: &[&str]| {
            let notes = notes.iter().map(|note| (*note).to_owned()).collect();
            Round { nemesis, second: Some(Nemesis::DiskFull), notes, ..report().rounds[0].clone() }
        };
        let mut report = report();
        report.rounds = vec![
            with(Nemesis::ClockSkew, &["no library: not done"]),
            with(Nemesis::Killed, &["node 1", "meanwhile no shim: not done"]),
        ];
        let report = report.judged();
        assert_eq!(
            report.not_done,
            BTreeMap::from([(Nemesis::ClockSkew, "no library: not done".to_owned())]),
            "the disk was full in one of two"
        );
        assert!(report.to_string().contains("clock-skew: no library: not done"));
        let json = serde_json::to_value(&report).expect("it is data");
        assert_eq!(json["not_done"]["clock-skew"], "no library: not done");
        let mut again = report;
        again.rounds.push(with(Nemesis::ClockSkew, &["node 1", "meanwhile no shim: not done"]));
        again.rounds.remove(0);
        let again = again.judged();
        assert_eq!(again.not_done, BTreeMap::from([(Nemesis::DiskFull, "no shim: not done".to_owned())]));
    }

    #[test]
    fn page_shows_timeline_with_each_round() {
        let html = report().html();
        assert!(
            html.contains("<svg") && html.contains("killed + disk-slow + untidy</text>") && html.contains("nodes 1, 2"),
            "{html}"
        );
        assert!(html.contains("<p>invariants checked: 1, of which 1 hold; 30 items examined</p>"), "{html}");
    }
}
