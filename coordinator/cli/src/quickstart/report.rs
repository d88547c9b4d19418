//! The report of the quickstart.

use std::path::PathBuf;
use std::time::Instant;

use serde::Serialize;
use warifu_trial::cluster::LoadSummary;
use warifu_trial::cluster::rounded;

use super::shell::word;
use crate::console::{Console, table};

/// One step.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub(crate) struct Step {
    /// The step's name.
    pub(crate) step: String,
    /// The duration in seconds.
    pub(crate) seconds: f64,
    /// The step's result.
    pub(crate) result: String,
}

/// The whole run. Its JSON form is the output of `warifu quickstart --json`.
#[derive(Clone, PartialEq, Debug, Default, Serialize)]
pub(crate) struct QuickstartReport {
    /// True if every step succeeded.
    pub(crate) success: bool,
    /// The reason for a failure.
    pub(crate) problem: Option<String>,
    /// The steps, in order.
    pub(crate) steps: Vec<Step>,
    /// The load and the outage, once they were run.
    pub(crate) outage: Option<LoadSummary>,
    /// The total duration in seconds.
    pub(crate) seconds: f64,
    /// The signed prescription.
    pub(crate) prescription: Option<PathBuf>,
    /// The signed dispensing.
    pub(crate) dispensing: Option<PathBuf>,
    /// The CA that both chain to.
    pub(crate) trust: Option<PathBuf>,
    /// The evidence for the prescription.
    pub(crate) evidence: Option<PathBuf>,
    /// The genesis that verifies the evidence.
    pub(crate) genesis: Option<PathBuf>,
    /// The lines that verifying the evidence gives.
    pub(crate) story: Vec<String>,
    /// The assessor's report.
    pub(crate) report: Option<PathBuf>,
    /// The directory of the keys, stores and logs, if they were kept.
    pub(crate) directory: Option<PathBuf>,
}

/// Records the steps as they run.
#[derive(Debug)]
pub(super) struct Recorder {
    console: Console,
    start: Instant,
    pub(super) report: QuickstartReport,
}

impl Recorder {
    pub(super) fn new(console: Console) -> Self {
        Self { console, start: Instant::now(), report: QuickstartReport::default() }
    }

    /// Runs a step under a spinner. `result` describes its outcome.
    pub(super) async fn step<T, E: std::fmt::Display>(
        &mut self,
        name: &str,
        work: impl Future<Output = Result<T, E>>,
        result: impl FnOnce(&T) -> String,
    ) -> Result<T, E> {
        Console::spin(Some(name));
        let start = Instant::now();
        let outcome = work.await;
        Console::spin(None);
        let text = match &outcome {
            Ok(value) => result(value),
            Err(_) => "FAILED".to_owned(),
        };
        self.report.steps.push(Step { step: name.to_owned(), seconds: rounded(start.elapsed()), result: text });
        outcome
    }

    /// Ends the run and shows it.
    pub(super) fn finish(mut self, problem: Option<String>) -> QuickstartReport {
        self.report.seconds = rounded(self.start.elapsed());
        self.report.success = problem.is_none();
        self.report.problem = problem;
        self.console.data(&self.report, || text(&self.report));
        self.report
    }
}

fn text(report: &QuickstartReport) -> String {
    let mut text = table(["step", "time", "result"], report.steps.iter().flat_map(rows));
    if !report.story.is_empty() {
        text.push_str(&format!("\n\nThe evidence for the prescription:\n{}\n", report.story.join("\n")));
    }
    let mut line = |label: &str, value: String| {
        text.push('\n');
        text.push_str(&format!("{label:<14}{value}"));
    };
    line("total time", format!("{:.1} s", report.seconds));
    for (label, path) in [
        ("prescription", &report.prescription),
        ("dispensing", &report.dispensing),
        ("trusted CA", &report.trust),
        ("evidence", &report.evidence),
        ("report", &report.report),
    ] {
        if let Some(path) = path {
            line(label, path.display().to_string());
        }
    }
    // After `cargo run`, the program is not on the PATH.
    let program = word(&PathBuf::from(std::env::args_os().next().unwrap_or_else(|| "warifu".into())));
    if let (Some(dispensing), Some(trust)) = (&report.dispensing, &report.trust) {
        line("verify with", format!("{program} verify {} {}", word(dispensing), trust_options(trust)));
    }
    if let (Some(evidence), Some(document), Some(genesis)) = (&report.evidence, &report.prescription, &report.genesis) {
        let [evidence, document, genesis] = [evidence, document, genesis].map(|path| word(path));
        line("", format!("{program} audit verify {evidence} --document {document} --genesis {genesis}"));
    }
    if let Some(directory) = &report.directory {
        line("files", directory.display().to_string());
    }
    text
}

/// One row for each line of a step's result, because a table escapes line breaks in its cells.
fn rows(step: &Step) -> impl Iterator<Item = [String; 3]> {
    let mut head = Some((step.step.clone(), format!("{:.1} s", step.seconds)));
    step.result.split('\n').map(move |line| {
        let (name, time) = head.take().unwrap_or_default();
        [name, time, line.to_owned()]
    })
}

/// Returns the options with which `warifu verify` finds the trial's documents valid.
pub(super) fn trust_options(ca: &std::path::Path) -> String {
    format!("--trust {} --crl {} --policy 1.2.392.100495.1.5.1.1.0.1", word(ca), word(&ca.with_extension("crl")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_of_several_lines_is_shown_in_several_rows() {
        let step = Step { step: "sign".to_owned(), seconds: 1.0, result: "first\nsecond".to_owned() };
        let shown = text(&QuickstartReport { steps: vec![step], ..QuickstartReport::default() });
        let row = |part: &str| shown.lines().position(|line| line.contains(part)).expect("a row");
        assert_eq!((row("sign"), row("second")), (row("first"), row("first") + 1), "{shown}");
    }
}
