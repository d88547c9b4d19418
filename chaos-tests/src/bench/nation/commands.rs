//! The commands, routes and pages of `timed-commands.txt`, in a small and a large cluster that run side by side.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use rand::Rng as _;
use tokio::process::Command;
use tokio::time::{sleep, timeout};
use warifu_agent::AgentConfig;
use warifu_client::clock::now;
use warifu_document::sample;
use warifu_measure::median;
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::{TrialRegistrar, free_addresses};

use super::desk::Console;
use super::population::Population;
use super::sites;
use crate::bench::Bench;
use crate::commands::shell;
use crate::fixture::{Fixture, physician};
use crate::report::Report;

const SMALL: u32 = 100;
/// A line is not repeated once it has taken so long in all.
const REPEATED_FOR: Duration = Duration::from_secs(15);
const LINE_DEADLINE: Duration = Duration::from_secs(900);

struct Side {
    console: Console,
    fixture: Fixture,
    population: Population,
    registrar: TrialRegistrar,
}

pub(in crate::bench) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    ensure!(bench.sizes.size > SMALL, "--size must be above {SMALL}");
    let sides = [Side::start(bench, SMALL).await?, Side::start(bench, bench.sizes.size).await?];
    sleep(sites::share_check_time(bench.sizes.size)).await;
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("timed-commands.txt");
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let (functions, lines) = text.split_once("\n---\n").context("the file lacks its line `---`")?;
    // They end when this is dropped.
    let mut daemons = Vec::new();
    for line in lines.lines().filter(|line| !line.is_empty()) {
        if let Some(title) = line.strip_prefix("## ") {
            report.section(format!("{title}, in ms with {SMALL} and {} holders", bench.sizes.size));
            continue;
        }
        if let Some(daemon) = line.strip_prefix("& ") {
            for side in &sides {
                let mut command = side.command(&format!("exec $WARIFU {daemon} 2>> daemons.log"), 0);
                daemons.push(command.stdout(Stdio::null()).spawn()?);
            }
            continue;
        }
        // One line's failure must not cost the others their figures.
        match time_line(&sides, functions, line, bench.sizes.samples).await {
            Ok(Some([small, large])) => report.remark(format!("{small:>7.0} {large:>7.0}  {line}")),
            Ok(None) => {}
            Err(error) => report.check(format!("{line}: {error:#}"), false),
        }
    }
    Ok(())
}

/// Returns the medians of a line, or `None` for one that only prepares others.
async fn time_line(sides: &[Side; 2], functions: &str, line: &str, samples: u32) -> anyhow::Result<Option<[f64; 2]>> {
    let preparation = line.strip_prefix("- ");
    let script = format!("{functions}\n{}", preparation.unwrap_or(line));
    let (begun, mut times) = (Instant::now(), [Vec::new(), Vec::new()]);
    for sample in 1..=samples {
        for (side, times) in sides.iter().zip(&mut times) {
            times.push(side.time(&script, sample).await?);
        }
        // Later lines need what every sample of a line with `$N` has made.
        if !line.contains("$N") && (preparation.is_some() || begun.elapsed() > REPEATED_FOR) {
            break;
        }
    }
    Ok(preparation.is_none().then(|| times.map(|times| median(&times))))
}

impl Side {
    async fn start(bench: &Bench, holders: u32) -> anyhow::Result<Self> {
        let (mut fixture, population) = Population::found(bench, &holders.to_string(), holders, |_, _| {}).await?;
        sites::start_all(&mut fixture.cluster).await?;
        let (cluster, directory) = (&fixture.cluster, fixture.cluster.directory());
        fs::write(directory.join("prescription.xml"), sample::new_prescription_on(now()))?;
        fs::write(directory.join("prescription.csv"), sample::prescription_data())?;
        // With 2048 bits, she would be one holder too many for the list of next keys.
        let doctor = physician(cluster, "at-agent", Some(KeySize::Rsa3072)).await?;
        let agent = cluster.agent_config(directory, &doctor.terminal_file, vec![doctor.at_agent("dr-1", None)]);
        let agent = AgentConfig { listen: free_addresses(1)?[0], ..agent };
        fs::write(directory.join("agent.toml"), toml::to_string(&agent)?)?;
        // The lines write this program and the licence register.
        let registrar = TrialRegistrar::create(cluster, &directory.join("warifu"), "")?;
        Ok(Self { console: Console::start(cluster, None).await?, fixture, population, registrar })
    }

    fn command(&self, script: &str, sample: u32) -> Command {
        let holder = rand::thread_rng().gen_range(0..self.population.holders);
        let mut command = shell(&self.fixture.cluster, script);
        command.env("N", sample.to_string()).env("HOLDER", format!("dr-{holder:06}"));
        command.env("CREDENTIAL", self.population.id(holder).to_string());
        command.env("HOLDERS", self.population.holders.to_string()).env("REGISTRAR", &self.registrar.url);
        command.env("CONSOLE", self.console.address.to_string()).env("COOKIE", &self.console.cookie);
        command
    }

    async fn time(&self, script: &str, sample: u32) -> anyhow::Result<f64> {
        let mut command = self.command(script, sample);
        let begun = Instant::now();
        let output = timeout(LINE_DEADLINE, command.output()).await.context("it did not end")??;
        let millis = 1e3 * begun.elapsed().as_secs_f64();
        let (holders, said) = (self.population.holders, String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success(), "with {holders} holders, it ended with {}: {}", output.status, said.trim());
        Ok(millis)
    }
}
