//! The figures of a run, compared with their goals.

use std::fmt::{self, Write as _};

use serde::Serialize;

use super::report::Report;
use super::steady::Steady;
use crate::open_loop::Phase;

/// One row of the table of ratios. It does not decide the exit code: a shared machine misses goals by chance.
#[derive(Debug, Clone, Serialize)]
pub struct Goal {
    pub what: &'static str,
    pub measured: f64,
    pub bound: Bound,
    pub met: bool,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Goal {
    pub(crate) fn new(what: &'static str, measured: f64, bound: Bound) -> Self {
        let met = match bound {
            Bound::AtLeast(least) => measured >= least,
            Bound::AtMost(most) => measured <= most,
        };
        Self { what, measured, bound, met }
    }

    pub(super) fn all(report: &Report) -> Vec<Self> {
        use Bound::{AtLeast, AtMost};
        let (singles, batches) = (&report.steady.phase, &report.steady_batches.phase);
        let retried = |phase: &Phase| 100.0 * phase.retried as f64 / phase.attempted.max(1) as f64;
        let kept_speed = |steady: &Steady| steady.at_kept_speed.map_or(f64::NAN, |call| call.p99_us / 1e3);
        vec![
            Self::new("saturated, % of the arithmetic limit", 100.0 * report.of_floor, AtLeast(75.0)),
            Self::new("idle, p50 / (arithmetic + a durable write)", report.idle_ratio, AtMost(3.0)),
            Self::new("80 % load of single documents, p99 in ms", singles.call.p99_us / 1e3, AtMost(100.0)),
            Self::new(
                "single documents, while the machine's speed was steady",
                kept_speed(&report.steady),
                AtMost(100.0),
            ),
            Self::new("80 % load of batches of 32, p99 in ms", batches.call.p99_us / 1e3, AtMost(100.0)),
            Self::new(
                "batches of 32, while the machine's speed was steady",
                kept_speed(&report.steady_batches),
                AtMost(100.0),
            ),
            Self::new("80 % load, refused requests", (singles.failed + batches.failed) as f64, AtMost(0.0)),
            Self::new(
                "80 % load, % of requests with a second signer set",
                retried(singles).max(retried(batches)),
                AtMost(1.0),
            ),
            Self::new("logins a second while signing", report.logins.per_second, AtLeast(150.0)),
            Self::new("two nodes down, % of the healthy figure", 100.0 * report.away.ratio, AtLeast(90.0)),
            Self::new("RSA, arithmetic / a signature with an unsplit key", report.rsa.bare.of_whole_key, AtMost(11.0)),
        ]
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = match self.bound {
            Bound::AtLeast(least) => format!("at least {least}"),
            Bound::AtMost(most) => format!("at most {most}"),
        };
        write!(f, "{:<52}{:>7.2}  {bound:<14}{}", self.what, self.measured, if self.met { "met" } else { "MISSED" })
    }
}

/// Each throughput as a bar beside the floor's, in HTML. They were measured minutes apart, so no ratio is written.
pub(super) fn bars(report: &Report) -> String {
    let rows = report
        .throughput
        .iter()
        .map(|one| (format!("{} × {} documents", one.clients, one.batch), one.documents_per_second));
    let mut table = "<table>".to_owned();
    for (what, rate) in rows.chain([("arithmetic alone".to_owned(), report.floor)]) {
        let part = 100.0 * rate / report.floor;
        let bar = format!("<div style='background:#36c;height:1em;width:{:.0}px'></div>", 6.0 * part);
        let _ = write!(table, "<tr><td>{what}<td>{rate:.0}/s<td>{bar}");
    }
    table + "</table>"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goal_is_met_only_when_measured_within_bound() {
        let met = |bound| [2.9, 3.0, 3.1, f64::NAN].map(|measured| Goal::new("a ratio", measured, bound).met);
        assert_eq!(met(Bound::AtMost(3.0)), [true, true, false, false]);
        assert_eq!(met(Bound::AtLeast(3.0)), [false, true, true, false]);
    }
}
