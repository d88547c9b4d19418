//! Command line of `simulate`.

use std::path::PathBuf;

use clap::Parser;

use super::plan::Focus;

/// Run deterministic simulations of whole clusters. The production cores run on virtual time, network and disks, and
/// every invariant is checked after every event. Each run first injects faults, and then stops them and requires the
/// cluster to recover.
///
/// A run depends only on its seed and the binary. The exit code is 1 if an invariant was violated. The report then
/// gives the seed, the last events, and the command that reproduces the run.
#[derive(Debug, Clone, Parser)]
#[command(name = "simulate", version)]
#[command(
    after_help = "Examples:\n  chaos simulate --iterations 300\n  chaos simulate --seed 1000 --minutes 30 --html report.html\n  chaos simulate --reproduce 4711 --log facts.jsonl"
)]
pub struct Options {
    /// First seed. Default: derived from the clock, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Number of consecutive seeds to run.
    #[arg(long, default_value_t = 100)]
    pub iterations: u64,
    /// Start no new seeds after this many minutes of real time.
    #[arg(long)]
    pub minutes: Option<u64>,
    /// Run this one seed twice, compare the two runs, and show the events.
    #[arg(long, conflicts_with_all = ["seed", "iterations", "minutes"])]
    pub reproduce: Option<u64>,
    /// Virtual seconds with faults. The recovery period comes on top.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub seconds: u64,
    /// The focus of every run. Default: chosen by the seed, usually none.
    #[arg(long, value_enum)]
    pub focus: Option<Focus>,
    /// Number of seeds to run in parallel. Default: one for each processor.
    #[arg(long)]
    pub threads: Option<usize>,
    /// With --reproduce, write every fact (a recorded event) to this file, one JSON object per line.
    #[arg(long, requires = "reproduce")]
    pub log: Option<PathBuf>,
    /// Write the report to this self-contained HTML file.
    #[arg(long)]
    pub html: Option<PathBuf>,
    /// Print the report as one JSON object.
    #[arg(long)]
    pub json: bool,
}
