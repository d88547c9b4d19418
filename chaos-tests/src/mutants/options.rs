//! Command line of `mutants`.

use clap::{Parser, ValueEnum};

use warifu_simulator::Focus;

/// Run mutation tests. Disables one check of the product at a time (a weakening) and runs what must detect it:
/// simulator seeds until an invariant is violated, a test that must fail, or both. The same seeds and tests must pass
/// without the weakening.
///
/// The weakenings are applied to a copy of the sources in `target/mutants`. The exit code is 1 if a weakening was not
/// detected.
#[derive(Debug, Clone, Parser)]
#[command(name = "mutants", version)]
#[command(
    after_help = "Examples:\n  cargo run --locked -p warifu-chaos -- mutants\n  chaos mutants --few 6 --rotation 41\n  chaos mutants --only keep-nonce --seeds 200\n  chaos mutants --about stops --seeds 20 --seconds 20"
)]
pub struct Options {
    /// Run only this weakening. May be given more than once.
    #[arg(long, value_name = "NAME")]
    pub only: Vec<String>,
    /// Run only this many weakenings, chosen by --rotation.
    #[arg(long, conflicts_with = "only")]
    pub few: Option<usize>,
    /// Select which subset --few runs.
    #[arg(long, default_value_t = 0, requires = "few")]
    pub rotation: usize,
    /// Run only the seeds or only the tests, and only for the weakenings that they should detect.
    #[arg(long, value_enum)]
    pub by: Option<By>,
    /// Run seeds with this focus for every weakening, to find out which weakenings they detect.
    #[arg(long, value_enum, conflicts_with = "by")]
    pub about: Option<Focus>,
    /// List the weakenings and what should detect each, without running anything.
    #[arg(long)]
    pub list: bool,
    /// As --list, but also write the copy of the sources.
    #[arg(long)]
    pub copy: bool,
    /// Number of seeds within which an invariant must be violated.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// First seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Virtual seconds with faults in each seed.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub seconds: u64,
    /// Number of seeds to run in parallel. Default: one for each processor.
    #[arg(long)]
    pub threads: Option<usize>,
    /// Print the report as one JSON object.
    #[arg(long)]
    pub json: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum By {
    /// Simulator seeds, in which an invariant must be violated.
    Seeds,
    /// Tests, which must fail.
    Tests,
}
