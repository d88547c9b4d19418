//! Command line of `availability`.

use std::path::PathBuf;

use clap::Parser;

use super::rows::Row;
use crate::command::CommonOptions;

/// Measure what a clinic notices when a disk hangs, a coordinator is cut off, every process restarts, or clocks jump.
///
/// Each row gets a new cluster of real processes, at 3 of 5 with two coordinators. One agent signs with an RSA key, and
/// doctors log in at another. The exit code is 1 if a row misses its goal. It needs a C compiler.
#[derive(Debug, Clone, Parser)]
#[command(name = "availability", version)]
#[command(
    after_help = "Examples:\n  chaos availability --programs target/release --dir /var/tmp\n  chaos availability --only leader-data-disk --only clocks --json\n  chaos availability --busy-minutes 60"
)]
pub(crate) struct Options {
    /// Measure only this row. May be given more than once. Default: all rows.
    #[arg(long, value_enum)]
    pub(super) only: Vec<Row>,
    /// The directory with `warifu`, `warifu-node` and `warifu-coordinator`. Default: this binary, which includes their
    /// code.
    #[arg(long, value_name = "DIR")]
    pub(super) programs: Option<PathBuf>,
    /// Seconds for which a fault lasts.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub(super) seconds: u64,
    /// Documents per second, sent on schedule without waiting for earlier ones.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=50))]
    pub(super) rate: u32,
    /// Let each fsync of a faulty disk take so many milliseconds, instead of letting the disk hang.
    #[arg(long, value_name = "MILLIS", value_parser = clap::value_parser!(u64).range(1..=60_000))]
    pub(super) slow: Option<u64>,
    /// Seconds for which the idle cluster is measured.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub(super) idle_seconds: u64,
    /// Run an idle cluster of the programs in this directory at the same time. The idle row has its goal only then.
    #[arg(long, value_name = "DIR")]
    pub(super) idle_baseline: Option<PathBuf>,
    /// Instead of the rows, run the load for so many minutes without a fault, and count elections and red lights.
    #[arg(long, conflicts_with = "only", value_parser = clap::value_parser!(u64).range(1..=600))]
    pub(super) busy_minutes: Option<u64>,
    /// Threads that spin meanwhile, for each core.
    #[arg(long, default_value_t = 4, requires = "busy_minutes", value_parser = clap::value_parser!(u16).range(..=64))]
    pub(super) spinners: u16,
    /// Keep the clusters' directories, with all disks and logs.
    #[arg(long)]
    pub(super) keep: bool,
    #[command(flatten)]
    pub(crate) common: CommonOptions,
}
