//! Command line of `sign-latency`.

use clap::Parser;

use crate::command::ClusterOptions;

/// Measures one signature on an idle machine: bare cryptography, the whole path, and throughput.
///
/// The cluster is five nodes with threshold three and one coordinator, each a process, on loopback.
#[derive(Debug, Clone, Parser)]
#[command(name = "sign-latency", version)]
pub struct Options {
    /// Single documents, one after the other.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=9_000))]
    pub documents: u32,
    /// Signatures of the bare arithmetic.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub bare: u32,
    /// Seconds of each measurement of throughput.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub seconds: u64,
    /// Turns of saturation and of 80 % of it, some three seconds each.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=100))]
    pub turns: u64,
    /// Logins of each of 128 physicians.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub logins: u32,
    /// Leaves out the agent and RSA keys, which a --program of the first release cannot serve.
    #[arg(long)]
    pub basic: bool,
    /// Writes a page with the figures and plots to this file.
    #[arg(long)]
    pub html: Option<std::path::PathBuf>,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}
