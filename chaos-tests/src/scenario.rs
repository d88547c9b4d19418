//! A sequence of key operations on a real cluster under signing load, as `years` and `custody` run it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep};
use warifu_measure::plot::{Plot, page};
use warifu_measure::{LoadAverage, load_average, write_load_averages};
use warifu_protocol::limits::SESSION_SIGNATURES_MAX;
use warifu_protocol::{CredentialId, Epoch, NodeId, OfficerRole};

use crate::command::{ClusterOptions, Outcome, Progress};
use crate::commands::{Commands, text};
use crate::fixture::{Fixture, NODES, THRESHOLD};
use crate::open_loop::{Attempts, Load, Phase};
use crate::sign_latency::Goal;
use crate::site::Bulk;

/// Each load has sessions for so long, as far as [`SESSIONS_MAX`] go.
const LOAD_SECONDS: u32 = 3_600;
/// Sessions of 10,000 documents: at 50 a second, almost an hour.
const SESSIONS_MAX: u32 = 16;
/// Time for all bulk work of one kind.
const BULK_DEADLINE: Duration = Duration::from_secs(3_600);
/// Signing before the first step and after the last.
const QUIET: Duration = Duration::from_secs(5);
/// Time that one point of the plot stands for.
const SLICE: Duration = Duration::from_secs(2);
/// What is said of a run that was too long for its rate.
pub(crate) const NUMBERS_SPENT: &str = "the sessions ran out of request numbers before the end; use a lower --rate";

/// Documents a second, by the suite of the key that signs them.
#[derive(Clone, Copy)]
pub(crate) struct Rates {
    pub(crate) ed25519: u32,
    pub(crate) rsa: u32,
}

pub(crate) struct Scenario {
    pub(crate) fixture: Fixture,
    pub(crate) commands: Commands,
    pub(crate) program: PathBuf,
    progress: Progress,
    steps: Vec<(Step, Instant, Instant)>,
}

impl Scenario {
    /// Founds a cluster, has so many documents a second signed, and tells the steps meanwhile.
    pub(crate) async fn run(
        progress: Progress,
        options: &ClusterOptions,
        rates: Rates,
        plot: Option<&Path>,
        steps: impl AsyncFnOnce(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<Report> {
        let (before, start) = (load_average(), Instant::now());
        let program = options.program()?;
        let directory = options.common.working_directory(progress)?;
        progress.tell("founding a cluster")?;
        let founding = Fixture::options(&directory.path().join("cluster"), &program, NODES, THRESHOLD);
        let mut fixture = Fixture::open(Fixture::found_with(founding, 1).await?).await?;
        let count = |rate: u32| (rate * LOAD_SECONDS).div_ceil(SESSION_SIGNATURES_MAX).min(SESSIONS_MAX) as usize;
        let sessions = fixture.log_in_often(count(rates.ed25519)).await?;
        if rates.rsa > 0 {
            fixture.take_rsa_doctor().await?;
        }
        let rsa_sessions = fixture.log_in_often(count(rates.rsa)).await?;
        let commands = Commands::of(&fixture.cluster, &program);
        let mut scenario = Self { fixture, commands, program, progress, steps: Vec::new() };
        let loads = [(sessions, rates.ed25519), (rsa_sessions, rates.rsa)].into_iter().filter(|(_, rate)| *rate > 0);
        let loads = loads.map(|(sessions, rate)| Load::start(sessions, rate)).collect::<anyhow::Result<Vec<_>>>()?;
        let started = Instant::now();
        sleep(QUIET).await;
        let told = steps(&mut scenario).await;
        sleep(QUIET).await;
        let (ended, spent) = (Instant::now(), loads.iter().any(Load::is_spent));
        let mut attempts = Attempts::default();
        for load in loads {
            attempts = attempts.and(load.stop().await?);
        }
        let Self { fixture, steps, .. } = scenario;
        if let Some(path) = plot {
            let marks: Vec<_> = steps
                .iter()
                .map(|(step, from, until)| (step.step.as_str(), *from - started, *until - started))
                .collect();
            let plot = Plot { slice: SLICE, slices: &attempts.over_time(started, SLICE), marks: &marks, failures: &[] };
            std::fs::write(path, page(progress.0, &format!("{}{}", plot.legend(), plot.svg())))?;
        }
        let signed = |(step, from, until)| Step { signing: Some(attempts.between(from, until)), ..step };
        let mut steps: Vec<Step> = steps.into_iter().map(signed).collect();
        if let Err(error) = told {
            progress.tell(&format!("FAILED: {error:#}"))?;
        }
        if spent {
            let (step, result) = ("sign throughout".to_owned(), NUMBERS_SPENT.to_owned());
            steps.push(Step { step, seconds: 0.0, result, holds: false, signing: None });
        }
        tokio::task::spawn_blocking(move || fixture.cluster.stop()).await?;
        Ok(Report {
            program: progress.0,
            nodes: NODES,
            threshold: THRESHOLD,
            rate: rates.ed25519 + rates.rsa,
            load_average: [before, load_average()],
            steps,
            goals: Vec::new(),
            signing: attempts.between(started, ended),
            seconds: start.elapsed().as_secs_f64(),
        })
    }

    /// One step; the first that does not hold ends the run.
    pub(crate) async fn step(
        &mut self,
        name: &str,
        work: impl AsyncFnOnce(&mut Self) -> anyhow::Result<String>,
    ) -> anyhow::Result<()> {
        self.progress.tell(name)?;
        let from = Instant::now();
        let outcome = work(self).await.and_then(|result| {
            self.fixture.cluster.check_processes()?;
            Ok(result)
        });
        let until = Instant::now();
        let seconds = (until - from).as_secs_f64();
        let result = outcome.as_ref().map_or_else(|error| format!("{error:#}"), String::clone);
        self.progress.tell(&format!("  {} ({seconds:.1} s)", result.lines().next().unwrap_or_default()))?;
        let step = Step { step: name.to_owned(), seconds, result, holds: outcome.is_ok(), signing: None };
        self.steps.push((step, from, until));
        outcome.map(drop)
    }

    /// Bulk work in ceremonies of so many credentials.
    pub(crate) fn bulk(&self, batch: u32) -> Bulk<'_> {
        self.fixture.bulk(self.progress, batch, BULK_DEADLINE)
    }

    /// A step in which nothing happens but signing.
    pub(crate) async fn quiet(&mut self, time: Duration) -> anyhow::Result<()> {
        let wait = async |_: &mut Self| {
            sleep(time).await;
            Ok("signing alone".to_owned())
        };
        self.step("nothing else", wait).await
    }

    /// Two steps: keys and certificates are put into a directory, and one command imports them all. The holders' names
    /// continue after `first`.
    pub(crate) async fn import_rsa_keys(&mut self, first: u32, count: u32) -> anyhow::Result<()> {
        if count == 0 {
            return Ok(());
        }
        let directory = self.fixture.cluster.directory().join(format!("second-keys-{first}"));
        std::fs::create_dir_all(&directory)?;
        let made = async |scenario: &mut Self| {
            // One after the other, since the cluster signs meanwhile.
            tokio::task::block_in_place(|| {
                for number in first..first + count {
                    scenario.fixture.cluster.deposit_second_key(&directory, &format!("second-{number}"))?;
                }
                anyhow::Ok(())
            })?;
            Ok(format!("{count} keys with certificates in a directory"))
        };
        self.step("holders have RSA keys", made).await?;
        let imported = async |scenario: &mut Self| {
            let start = Instant::now();
            let import = ["credential", "import", "--rsa-key", text(&directory)?];
            scenario.commands.approved(OfficerRole::SecurityOfficer, &import).await?;
            Ok(format!("{count} keys: {:.1} a second", f64::from(count) / start.elapsed().as_secs_f64()))
        };
        self.step("import of RSA keys", imported).await
    }

    /// Waits until a site has all shares again.
    pub(crate) async fn repaired(&self, node: NodeId) -> anyhow::Result<String> {
        let start = Instant::now();
        let count = self.bulk(1).until_repaired(node).await?;
        let rate = f64::from(count) / start.elapsed().as_secs_f64();
        Ok(format!("node {node} holds its shares of all {count} keys: {rate:.1} a second"))
    }

    /// Waits until all these keys have new shares at so many sites.
    pub(crate) async fn refreshed(
        &self,
        epochs: &BTreeMap<CredentialId, Epoch>,
        sites: usize,
    ) -> anyhow::Result<String> {
        let start = Instant::now();
        let count = self.bulk(1).until_refreshed(epochs, sites).await?;
        let rate = f64::from(count) / start.elapsed().as_secs_f64();
        Ok(format!("{count} keys have new shares at {sites} nodes: {rate:.1} a second"))
    }
}

#[derive(Debug, Clone, Serialize)]
pub struct Step {
    pub step: String,
    pub seconds: f64,
    /// What came of it, or why it did not hold.
    pub result: String,
    pub holds: bool,
    pub signing: Option<Phase>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Report {
    pub program: &'static str,
    pub nodes: u8,
    pub threshold: u8,
    /// Documents a second, by schedule.
    pub rate: u32,
    /// Load of the machine before and after.
    pub load_average: [Option<LoadAverage>; 2],
    /// The steps, in order. The run ends with the first that does not hold.
    pub steps: Vec<Step>,
    pub goals: Vec<Goal>,
    /// Signing from the first document to the last.
    pub signing: Phase,
    pub seconds: f64,
}

impl Outcome for Report {
    /// Every step held, and every document was signed.
    fn passes(&self) -> bool {
        self.signing.failed == 0 && self.signing.attempted > 0 && self.steps.iter().all(|step| step.holds)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}: {} of {} nodes and a coordinator on one machine, {} documents/s by schedule",
            self.program, self.threshold, self.nodes, self.rate
        )?;
        write_load_averages(f, &self.load_average)?;
        for step in &self.steps {
            let mark = if step.holds { "ok  " } else { "FAIL" };
            writeln!(f, "  {mark} {:>8.1} s  {}", step.seconds, step.step)?;
            for line in step.result.lines() {
                writeln!(f, "                    {line}")?;
            }
            if let Some(signing) = &step.signing {
                writeln!(f, "                    signing: {signing}")?;
            }
        }
        writeln!(f, "  signing overall: {}", self.signing)?;
        self.goals.iter().try_for_each(|goal| writeln!(f, "  {goal}"))?;
        let verdict = if self.passes() { "PASS: every step succeeded and every document was signed" } else { "FAIL" };
        write!(f, "  {verdict}; {:.1} s", self.seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use warifu_measure::Latencies;

    #[test]
    fn run_passes_only_without_failed_document_or_step() {
        let phase = |attempted, failed| Phase {
            attempted,
            failed,
            retried: 0,
            call: Latencies::default().spread(),
            first_failure: None,
        };
        let step =
            |holds| Step { step: "a step".to_owned(), seconds: 1.0, result: "a word".to_owned(), holds, signing: None };
        let report = |steps: Vec<Step>, signing| Report {
            program: "years",
            nodes: 5,
            threshold: 3,
            rate: 1,
            load_average: [None, None],
            steps,
            goals: Vec::new(),
            signing,
            seconds: 1.0,
        };
        for (case, passes, report) in [
            ("all well", true, report(vec![step(true)], phase(9, 0))),
            ("a document was not signed", false, report(vec![step(true)], phase(9, 1))),
            ("no document came", false, report(vec![step(true)], phase(0, 0))),
            ("a step did not hold", false, report(vec![step(true), step(false)], phase(9, 0))),
        ] {
            assert_eq!(report.passes(), passes, "{case}");
            assert_eq!(report.to_string().contains("PASS"), passes, "{case}");
        }
    }
}
