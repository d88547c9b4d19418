//! Command line of `sign-latency`.

use clap::Parser;

use crate::command::ClusterOptions;

/// Measure signing on an idle machine: the cryptography alone, end-to-end latency, and throughput.
///
/// The cluster has five nodes with threshold three and one coordinator, as processes on the loopback interface.
#[derive(Debug, Clone, Parser)]
#[command(name = "sign-latency", version)]
pub struct Options {
    /// Number of single documents to sign sequentially.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=9_000))]
    pub documents: u32,
    /// Number of signatures for measuring the cryptography alone.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub bare: u32,
    /// Seconds for each throughput measurement.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub seconds: u64,
    /// Number of rounds that alternate saturation with 80 % load, about three seconds each.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=100))]
    pub turns: u64,
    /// Number of logins for each of 128 physicians.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub logins: u32,
    /// Add this round trip, in milliseconds, between all daemons, and measure only latency and throughput.
    ///
    /// The client stays beside the coordinator. `--round-trip 40 --documents 200 --seconds 3` takes about a minute.
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u32).range(0..=200))]
    #[arg(conflicts_with_all = ["bare", "turns", "logins", "html"])]
    pub round_trip: Option<u32>,
    /// Write the figures and plots to this HTML file.
    #[arg(long)]
    pub html: Option<std::path::PathBuf>,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}
