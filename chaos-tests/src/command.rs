//! Code shared by the tools: options, progress output and exit codes.

use std::fmt;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use serde::Serialize;
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};
use warifu_measure::outcome::commit;
pub use warifu_measure::outcome::{Outcome, Progress};

/// Hidden command of a program that founds clusters: what follows it goes to the code of `warifu`.
pub(crate) const WARIFU_COMMAND: &str = "__warifu";

/// The working directory and the output format.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct CommonOptions {
    /// Working directory, which must be on a disk and not in memory. The run's files are removed at the end. Default:
    /// the system's temporary directory.
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Print the report as one JSON object.
    #[arg(long)]
    pub json: bool,
}

/// Options for starting a cluster of processes.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ClusterOptions {
    /// The `warifu` binary whose daemons and commands to run. Default: this binary, which includes their code.
    #[arg(long)]
    pub program: Option<PathBuf>,
    /// Directory and output.
    #[command(flatten)]
    pub common: CommonOptions,
}

/// How a run is repeated: with the same options, at the same commit.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Again {
    /// The commit that the working directory stands at, if git says so.
    pub commit: String,
    pub command: String,
}

impl Again {
    /// This run, as it was asked for, with the seed that was drawn if none was given.
    pub(crate) fn new(program: &str, seed: u64) -> Self {
        let mut arguments: Vec<String> = std::env::args().skip(1).skip_while(|argument| argument == program).collect();
        if !arguments.iter().any(|argument| argument.starts_with("--seed")) {
            arguments.push(format!("--seed {seed}"));
        }
        let profile = if cfg!(debug_assertions) { "" } else { " --release" };
        let command = format!("cargo run{profile} --locked -p warifu-chaos -- {program} {}", arguments.join(" "));
        Self { commit: commit(), command }
    }
}

impl fmt::Display for Again {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (commit {})", self.command, self.commit)
    }
}

impl CommonOptions {
    /// A directory for a run; removed when it is dropped.
    pub(crate) fn working_directory(&self, progress: Progress) -> anyhow::Result<TempDir> {
        let prefix = format!("{}-", progress.0);
        let mut builder = tempfile::Builder::new();
        builder.prefix(&prefix);
        let Some(parent) = &self.dir else { return Ok(builder.tempdir()?) };
        std::fs::create_dir_all(parent).with_context(|| format!("cannot create {}", parent.display()))?;
        Ok(builder.tempdir_in(parent)?)
    }
}

impl ClusterOptions {
    pub(crate) fn program(&self) -> anyhow::Result<PathBuf> {
        let Some(program) = &self.program else {
            return std::env::current_exe().context("cannot find the path of this binary");
        };
        // Commands run in other directories. A name that is no file is left to the search in `PATH`.
        Ok(program.canonicalize().unwrap_or_else(|_| program.clone()))
    }
}

/// Returns a value as it is written on the command line.
pub(crate) fn value_name(value: impl clap::ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// Prints what came of a run. The exit code says whether it passes.
pub fn finish(outcome: &impl Outcome, json: bool) -> anyhow::Result<ExitCode> {
    let mut out = std::io::stdout().lock();
    if json {
        serde_json::to_writer_pretty(&mut out, outcome)?;
        writeln!(out)?;
    } else {
        writeln!(out, "{outcome}")?;
    }
    Ok(if outcome.passes() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Waits until somebody wants this program to end.
async fn interrupted() -> anyhow::Result<anyhow::Error> {
    let mut terminated = signal(SignalKind::terminate())?;
    tokio::select! {
        pressed = tokio::signal::ctrl_c() => pressed?,
        _ = terminated.recv() => {}
    }
    Ok(anyhow::anyhow!("interrupted"))
}

/// Runs a tool that founds clusters, and prints its outcome.
pub(crate) fn run_until_interrupted<R: Outcome>(
    common: &CommonOptions,
    run: impl Future<Output = anyhow::Result<R>>,
) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    // Whatever was begun is dropped with the run: processes, directories, namespaces.
    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = run => outcome,
            interrupted = interrupted() => Err(interrupted?),
        }
    })?;
    finish(&outcome, common.json)
}
