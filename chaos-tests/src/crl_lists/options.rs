//! Command line of `crl-lists`.

use clap::Parser;

use crate::command::ClusterOptions;

/// Measure the cost of many CRLs. Uploads one CRL for each of many municipalities in one order, twice, and compares
/// login latency and memory with those of a cluster that has two CRLs.
///
/// Each cluster has five nodes with threshold three and one coordinator, as processes on the loopback interface.
/// The nodes have page caches of 1 MiB, so the memory compared is that which no setting bounds.
#[derive(Debug, Clone, Parser)]
#[command(name = "crl-lists", version)]
pub struct Options {
    /// Number of CRLs, each with its own distribution point.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(1..=9_000))]
    pub lists: u32,
    /// Total number of revoked cards on all CRLs.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(0..=3_000_000))]
    pub revoked: u32,
    /// Number of sequential logins to time in each measurement.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    pub logins: u32,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}
