//! The report of a run: rows of figures and checks, as text or as JSON.

use std::fmt;

use serde::Serialize;
use warifu_measure::{LoadAverage, load_average, write_load_averages};

use crate::command::{Outcome, Progress};

#[derive(Debug, Serialize)]
pub(crate) struct Report {
    #[serde(skip)]
    pub(crate) progress: Progress,
    /// Load of the machine before and after.
    load_average: [Option<LoadAverage>; 2],
    rows: Vec<Row>,
    #[serde(skip)]
    section: String,
}

#[derive(Debug, Default, Serialize)]
struct Row {
    section: String,
    name: String,
    /// A check or a remark has none.
    value: Option<f64>,
    unit: &'static str,
    goal: Option<Goal>,
    verdict: Option<Verdict>,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Goal {
    AtLeast(f64),
    AtMost(f64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Met,
    /// The run passes all the same.
    Missed,
    Failed,
}

impl Report {
    pub(crate) fn new(progress: Progress) -> Self {
        Self { progress, load_average: [load_average(), None], rows: Vec::new(), section: String::new() }
    }

    /// Reports on some work. Its error becomes a failed row, so that the earlier rows are not lost.
    pub(crate) async fn of(progress: Progress, work: impl AsyncFnOnce(&mut Self) -> anyhow::Result<()>) -> Self {
        let mut report = Self::new(progress);
        if let Err(error) = Box::pin(work(&mut report)).await {
            report.check(format!("{error:#}"), false);
        }
        report.load_average[1] = load_average();
        report
    }

    /// Puts the following rows under a title.
    pub(crate) fn section(&mut self, title: impl Into<String>) {
        self.section = title.into();
        self.tell(&self.section);
    }

    pub(crate) fn remark(&mut self, text: impl Into<String>) {
        self.add(Row { name: text.into(), ..Row::default() });
    }

    /// Adds a statement that must hold.
    pub(crate) fn check(&mut self, statement: impl Into<String>, holds: bool) {
        let verdict = if holds { Verdict::Met } else { Verdict::Failed };
        self.add(Row { name: statement.into(), verdict: Some(verdict), ..Row::default() });
    }

    pub(crate) fn note(&mut self, name: &str, value: f64, unit: &'static str) {
        self.require(name, value, unit, None);
    }

    /// Adds a figure whose goal depends on the machine, so that a miss is only shown.
    pub(crate) fn aim(&mut self, name: &str, value: f64, unit: &'static str, goal: Goal) {
        self.add(Row::figure(name, value, unit, Some(goal), Verdict::Missed));
    }

    /// Adds a figure that fails the run if it misses its goal.
    pub(crate) fn require(&mut self, name: &str, value: f64, unit: &'static str, goal: impl Into<Option<Goal>>) {
        self.add(Row::figure(name, value, unit, goal.into(), Verdict::Failed));
    }

    /// Adds a cost in a small and in a large case. The second must be at most `factor` times the first.
    pub(crate) fn require_growth(&mut self, name: &str, [small, large]: [f64; 2], unit: &'static str, factor: f64) {
        self.note(&format!("{name}, small case"), small, unit);
        self.note(&format!("{name}, large case"), large, unit);
        self.require(&format!("{name}, growth"), large / small, "times", Goal::AtMost(factor));
    }

    fn add(&mut self, row: Row) {
        self.tell(&row.to_string());
        self.rows.push(Row { section: self.section.clone(), ..row });
    }

    /// Says how far the run is. A closed standard error does not end it, since the report goes to standard output.
    pub(crate) fn tell(&self, what: &str) {
        let _ = self.progress.tell(what);
    }
}

impl Row {
    fn figure(name: &str, value: f64, unit: &'static str, goal: Option<Goal>, miss: Verdict) -> Self {
        let verdict = goal.map(|goal| match goal {
            Goal::AtLeast(least) if value >= least => Verdict::Met,
            Goal::AtMost(most) if value <= most => Verdict::Met,
            _ => miss,
        });
        Self { section: String::new(), name: name.to_owned(), value: Some(value), unit, goal, verdict }
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        !self.rows.is_empty() && self.rows.iter().all(|row| row.verdict != Some(Verdict::Failed))
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, unit, .. } = self;
        let mark = match self.verdict {
            None => "",
            Some(Verdict::Met) => "ok",
            Some(Verdict::Missed) => "miss",
            Some(Verdict::Failed) => "FAIL",
        };
        let Some(value) = self.value else { return write!(f, "  {mark:4} {}", name.replace('\n', "\n       ")) };
        let decimals = if value.fract() == 0.0 { 0 } else { 2 };
        write!(f, "  {mark:4} {name:<60} {value:>9.decimals$} {unit}")?;
        match self.goal {
            Some(Goal::AtLeast(least)) => write!(f, " (at least {least})"),
            Some(Goal::AtMost(most)) => write!(f, " (at most {most})"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for rows in self.rows.chunk_by(|one, next| one.section == next.section) {
            writeln!(f, "{}", rows[0].section)?;
            rows.iter().try_for_each(|row| writeln!(f, "{row}"))?;
        }
        writeln!(f, "the machine")?;
        write_load_averages(f, &self.load_average)?;
        f.write_str(if self.passes() { "PASS" } else { "FAIL" })
    }
}

/// Whether a report with these rows passes.
#[cfg(test)]
pub(crate) fn passes(add: impl FnOnce(&mut Report)) -> bool {
    let mut report = Report::new(Progress("test"));
    add(&mut report);
    assert_eq!(report.to_string().ends_with("PASS"), report.passes());
    report.passes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_figure_passes_only_within_its_goal() {
        let met = |goal| [2.9, 3.0, 3.1, f64::NAN].map(|value| passes(|it| it.require("a ratio", value, "", goal)));
        assert_eq!(met(Goal::AtMost(3.0)), [true, true, false, false]);
        assert_eq!(met(Goal::AtLeast(3.0)), [false, true, true, false]);
        let grows = |large| passes(|report| report.require_growth("a time", [2.0, large], "s", 1.5));
        assert_eq!([3.0, 3.1].map(grows), [true, false]);
    }

    #[test]
    fn missed_aim_passes() {
        assert!(passes(|report| report.aim("a ratio", 4.0, "", Goal::AtMost(3.0))));
    }

    #[test]
    fn empty_report_fails() {
        assert!(!passes(|_| {}));
    }

    #[tokio::test]
    async fn error_fails_after_the_earlier_rows() {
        let work = async |report: &mut Report| {
            report.check("a step", true);
            anyhow::bail!("no leader")
        };
        let report = Report::of(Progress("test"), work).await;
        assert!(!report.passes());
        assert!(report.to_string().contains("ok   a step\n  FAIL no leader"), "{report}");
    }
}
