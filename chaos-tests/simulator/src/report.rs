//! The report of many runs, as a table, an HTML page or JSON.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use clap::ValueEnum as _;
use serde::Serialize;
use warifu_measure::outcome::{self, Outcome as _, commit};
use warifu_measure::plot::{escaped, page};
use warifu_protocol::canonical::sha256;

use super::cost::Cost;
use super::counters::Counters;
use super::invariants::Invariants;
use super::plan::{FaultPlan, Focus};
use super::run::Outcome;
use super::timeline::Timeline;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    pub first_seed: u64,
    pub seeds: u64,
    /// Of these, those in which something was signed with an RSA key.
    pub seeds_with_rsa: u64,
    /// Virtual milliseconds with faults, of each.
    pub safety_millis: u64,
    /// What every run was asked to be about.
    pub focus: Option<Focus>,
    /// Real time.
    pub seconds: f64,
    /// The commit that the working directory stands at, if git says so.
    pub commit: String,
    pub counters: Counters,
    /// What went on in the seeds that had each fault.
    pub faults: BTreeMap<&'static str, UnderFault>,
    /// What arithmetic cost, and the whole, in seconds of all processors.
    pub cost: Cost,
    /// Hash over the hashes of all runs, in the order of their seeds: equal for equal seeds and programs.
    pub hash: String,
    pub invariants: Vec<&'static str>,
    pub failures: Vec<Outcome>,
    /// For a seed that was run twice: whether both runs were the same.
    pub same_twice: Option<bool>,
    /// Longest run, in seconds of real time, and its seed.
    pub longest: (f64, u64),
    #[serde(skip)]
    hashes: BTreeMap<u64, String>,
    /// The run that the page draws over virtual time: the first that failed, or the first.
    #[serde(skip)]
    drawn: Option<Drawn>,
}

#[derive(Clone, Debug)]
struct Drawn {
    seed: u64,
    has_failed: bool,
    timeline: Timeline,
}

impl Drawn {
    /// Those that failed come before all others, and otherwise smaller seeds: seeds come in any order.
    const fn rank(&self) -> (bool, u64) {
        (!self.has_failed, self.seed)
    }
}

/// Sums over the seeds that had a fault. Most had others too.
#[derive(Clone, Debug, Default, Serialize)]
pub struct UnderFault {
    /// How often it came.
    pub times: u64,
    /// Seeds that had it.
    pub seeds: u64,
    /// Signatures that were asked for in them.
    pub requests: u64,
    /// Of these, refused or given up with an answer.
    pub failed: u64,
    /// Of these, without an answer.
    pub unknown: u64,
    /// How often invariants looked at what happened.
    pub checks: u64,
    /// Longest time without a signature while faults were on, in virtual milliseconds.
    pub longest_gap_millis: u64,
    /// Longest from the end of faults until all was well, in virtual milliseconds.
    pub healed_after_millis: u64,
}

impl UnderFault {
    const COLUMNS: [&'static str; 8] = [
        "times",
        "seeds",
        "requests",
        "failed",
        "unknown",
        "longest gap ms",
        "longest recovery ms",
        "invariants checked",
    ];

    fn add(&mut self, times: u64, run: &Counters) {
        self.times += times;
        self.seeds += 1;
        self.requests += run.requests;
        self.failed += run.failed;
        self.unknown += run.unknown;
        self.checks += run.checks;
        self.longest_gap_millis = self.longest_gap_millis.max(run.longest_gap_millis);
        self.healed_after_millis = self.healed_after_millis.max(run.healed_after_millis);
    }

    const fn values(&self) -> [u64; 8] {
        let Self { times, seeds, requests, failed, unknown, checks, longest_gap_millis, healed_after_millis } = *self;
        [times, seeds, requests, failed, unknown, longest_gap_millis, healed_after_millis, checks]
    }
}

impl Report {
    pub(super) fn new(safety_millis: u64, focus: Option<Focus>, elapsed: Duration) -> Self {
        let (seconds, mut invariants) = (elapsed.as_secs_f64(), Invariants::names());
        invariants.extend((focus == Some(Focus::Outages)).then_some(crate::outages::LASTING_FAILURES_ARE_SHOWN));
        if focus == Some(Focus::Agent) {
            invariants.extend([crate::agent::ONE_SIGNATURE_PER_ID, crate::agent::DOCUMENTS_GET_SIGNED]);
        }
        Self { safety_millis, focus, seconds, commit: commit(), invariants, ..Self::default() }
    }

    /// Takes a run; says how many have failed so far.
    pub(super) fn add(&mut self, mut outcome: Outcome) -> usize {
        if self.seeds == 0 {
            self.first_seed = outcome.seed;
        }
        self.seeds += 1;
        self.seeds_with_rsa += u64::from(outcome.counters.signed_with_rsa > 0);
        self.counters.add(&outcome.counters);
        for (fault, times) in &outcome.counters.faults {
            self.faults.entry(fault).or_default().add(*times, &outcome.counters);
        }
        self.cost.add(&outcome.cost);
        self.hashes.insert(outcome.seed, outcome.hash.clone());
        self.draw(&mut outcome);
        if outcome.seconds > self.longest.0 {
            self.longest = (outcome.seconds, outcome.seed);
        }
        if !outcome.violations.is_empty() {
            outcome.again = Some(self.command(outcome.seed));
            self.failures.push(outcome);
        }
        self.failures.len()
    }

    /// Keeps the run that the page draws.
    fn draw(&mut self, outcome: &mut Outcome) {
        let timeline = std::mem::take(&mut outcome.timeline);
        let run = Drawn { seed: outcome.seed, has_failed: !outcome.violations.is_empty(), timeline };
        if self.drawn.as_ref().is_none_or(|drawn| run.rank() < drawn.rank()) {
            self.drawn = Some(run);
        }
    }

    pub(super) fn close(&mut self) {
        let all: String = self.hashes.values().map(String::as_str).collect();
        self.hash = hex::encode(sha256(all.as_bytes()));
    }

    /// The command that shows a failure again.
    fn command(&self, seed: u64) -> String {
        let seconds = self.safety_millis / 1_000;
        let focus = self.focus.and_then(|focus| focus.to_possible_value());
        let focus = focus.map_or_else(String::new, |focus| format!(" --focus {}", focus.get_name()));
        format!(
            "cargo run --release --locked -p warifu-chaos -- simulate --reproduce {seed} --seconds {seconds}{focus} --log facts.jsonl"
        )
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let Self { seeds, seconds, longest: (longest, longest_seed), counters, .. } = self;
        let Counters { events, messages, entries, requests, signed, failed, unknown, ceremonies, .. } = *counters;
        let Counters { acknowledged, orders_unknown, longest_gap_millis, healed_after_millis, .. } = *counters;
        let virtual_seconds = (counters.virtual_millis / 1_000).max(1);
        let (Cost { threshold, signatures, total }, outside) = (self.cost, 100.0 * self.cost.outside());
        let arithmetic = format!(
            "{threshold:.1} s in threshold keys, about {signatures:.1} s in signatures; outside of both {outside:.0} % of {total:.1} s"
        );
        let ceremonies_a_seed = ceremonies as f64 / self.seeds.max(1) as f64;
        vec![
            ("commit", self.commit.clone()),
            ("seeds", format!("{seeds} from {}", self.first_seed)),
            ("real time", format!("{seconds:.1} s; longest seed {longest_seed} with {longest:.1} s")),
            ("virtual time", format!("{virtual_seconds} s, {} s of each with faults", self.safety_millis / 1_000)),
            ("arithmetic", arithmetic),
            ("hash", self.hash.clone()),
            ("events, messages, log entries", format!("{events}, {messages}, {entries}")),
            ("invariants checked", format!("{} times, {} of them", counters.checks, self.invariants.len())),
            ("signatures asked for", format!("{requests}: {signed} signed, {failed} failed, {unknown} unknown")),
            ("signed with RSA keys", format!("{}, in {} seeds", counters.signed_with_rsa, self.seeds_with_rsa)),
            (
                "refreshes of RSA keys",
                format!("{} attempts, {} switched", counters.rsa_refreshes, counters.rsa_switches),
            ),
            (
                "RSA keys generated",
                format!(
                    "{}, and {} void attempts",
                    counters.rsa_generated,
                    counters.rsa_generations_void.values().sum::<u64>()
                ),
            ),
            ("switches of keys", counters.renewals.get("key-switched").unwrap_or(&0).to_string()),
            ("cards handed over", counters.renewals.get("authenticator-handed-over").unwrap_or(&0).to_string()),
            ("signatures a virtual second", format!("{:.2}", signed as f64 / virtual_seconds as f64)),
            ("signature shares", counters.shares.to_string()),
            (
                "orders and sessions acknowledged",
                format!("{acknowledged}, {orders_unknown} attempts without a response"),
            ),
            ("stops acknowledged", counters.stops.to_string()),
            ("successful ceremonies", format!("{ceremonies}, {ceremonies_a_seed:.1} a seed")),
            ("longest time without a signature", format!("{longest_gap_millis} virtual ms")),
            ("longest time to recover", format!("{healed_after_millis} virtual ms after the last fault")),
        ]
    }

    /// A page that needs nothing else to be shown.
    pub fn html(&self) -> String {
        let drawn = self
            .drawn
            .as_ref()
            .map(|Drawn { seed, timeline, .. }| format!("<h2>Seed {seed} over virtual time</h2>{}", timeline.svg()));
        page("simulate", &format!("{}<pre>{}</pre>", drawn.unwrap_or_default(), escaped(&self.to_string())))
    }

    fn describe(&self, failure: &Outcome, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\nSEED {} FAILED (commit {})", failure.seed, self.commit)?;
        for violation in &failure.violations {
            writeln!(f, "BROKEN {}: {}", violation.invariant, violation.what)?;
        }
        let FaultPlan { nodes, threshold, liars, coordinators, holders, corrupt, faults, .. } = &failure.plan;
        write!(f, "n = {nodes}, t = {threshold}, f = {liars}, ")?;
        writeln!(f, "{coordinators} coordinators, {holders} holders, corrupt {corrupt:?}")?;
        writeln!(f, "{faults:?}\nlast events:")?;
        failure.last.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
        writeln!(f, "again: {}", self.command(failure.seed))
    }
}

impl outcome::Outcome for Report {
    fn passes(&self) -> bool {
        self.failures.is_empty() && self.same_twice != Some(false)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (what, value) in self.lines() {
            writeln!(f, "{what:<34} {value}")?;
        }
        write!(f, "{:<34}", "faults")?;
        UnderFault::COLUMNS.iter().try_for_each(|column| write!(f, " {column:>8}"))?;
        writeln!(f)?;
        for (fault, under) in &self.faults {
            write!(f, "  {fault:<32}")?;
            for (value, column) in under.values().into_iter().zip(UnderFault::COLUMNS) {
                write!(f, " {value:>width$}", width = column.len().max(8))?;
            }
            writeln!(f)?;
        }
        if let Some(same) = self.same_twice {
            let facts = if same { "the same facts" } else { "DIFFERENT FACTS: the run is not determined by its seed" };
            writeln!(f, "run twice: {facts}")?;
        }
        self.failures.iter().try_for_each(|failure| self.describe(failure, f))?;
        if self.passes() {
            write!(f, "no invariant was violated")
        } else {
            write!(f, "{} seeds failed", self.failures.len())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::invariants::Violation;
    use super::super::run::run_with;
    use super::super::world::COMES_TO_REST;
    use super::*;

    #[test]
    fn page_draws_first_failed_seed_or_else_first() {
        let add = |report: &mut Report, seed, has_failed: bool| {
            let mut outcome = run_with(seed, 1, None, None, |_| {}).expect("a run can be set up");
            outcome.timeline.mark(if has_failed { "broken" } else { "whole" }, seed * 1_000);
            if has_failed {
                outcome.violations.push(Violation { invariant: "one", what: String::new() });
            }
            report.add(outcome);
        };
        let mut report = Report::new(1, None, Duration::ZERO);
        add(&mut report, 5, false);
        add(&mut report, 3, false);
        let page = report.html();
        assert!(page.contains("Seed 3 over virtual time") && page.contains(">whole</text>"), "{page}");
        assert!(page.contains(&report.commit), "{page}");
        add(&mut report, 9, true);
        add(&mut report, 7, true);
        add(&mut report, 1, false);
        let page = report.html();
        assert!(page.contains("Seed 7 over virtual time") && page.contains(">broken</text>"), "{page}");
        assert!(!page.contains("http"), "it needs nothing from elsewhere");
    }

    #[test]
    fn a_seed_that_only_fails_to_come_to_rest_fails_the_whole() {
        let mut report = Report::new(1, None, Duration::ZERO);
        let mut outcome = run_with(1, 1, None, None, |_| {}).expect("a run can be set up");
        report.add(outcome.clone());
        assert!(report.passes());
        outcome.seed = 2;
        outcome.violations = vec![Violation { invariant: COMES_TO_REST, what: String::new() }];
        report.add(outcome);
        assert!(!report.passes());
    }

    #[test]
    fn fault_row_counts_only_seeds_with_that_fault() {
        let outcome = |seed, faults: &[(&'static str, u64)], (requests, failed, unknown, gap, healed)| {
            let mut outcome = run_with(seed, 1, None, None, |_| {}).expect("a run can be set up");
            let faults = faults.iter().copied().collect();
            let (longest_gap_millis, healed_after_millis) = (gap, healed);
            outcome.counters = Counters {
                requests,
                failed,
                unknown,
                checks: 3,
                longest_gap_millis,
                healed_after_millis,
                faults,
                ..Counters::default()
            };
            outcome
        };
        let mut report = Report::new(1, None, Duration::ZERO);
        report.add(outcome(1, &[("fire", 2), ("flood", 1)], (10, 3, 2, 500, 9)));
        report.add(outcome(2, &[("fire", 5)], (20, 1, 1, 40, 700)));
        report.add(outcome(3, &[], (7_000, 70, 7, 7_777, 7_777)));
        let text = report.to_string();
        let row = |fault: &str| {
            let line = text.lines().find(|line| line.trim_start().starts_with(fault)).expect("a row");
            line.split_whitespace().skip(1).map(|value| value.parse().expect("a number")).collect::<Vec<u64>>()
        };
        assert_eq!(row("fire"), [7, 2, 30, 4, 3, 500, 700, 6]);
        assert_eq!(row("flood"), [1, 1, 10, 3, 2, 500, 9, 3]);
    }
}
