//! Command line of `state-size`.

use std::path::PathBuf;

use clap::{Parser, Subcommand};

use super::generator::CEREMONY;
use crate::command::ClusterOptions;

/// Measure the cost of many credentials. Loads a registry and its shares into one node's stores, and measures memory,
/// disk use, startup and snapshots.
#[derive(Debug, Clone, Parser)]
#[command(name = "state-size", version)]
pub struct Options {
    /// Number of credentials to load.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub credentials: u64,
    /// Minimum number of credentials to load by applying their log entries, which takes milliseconds each. The others
    /// are first copied into the stores.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub applied: u64,
    /// Measure this many credentials first, and report how the costs grow. 0 skips the comparison. Default: a tenth of
    /// the credentials.
    #[arg(long, value_name = "CREDENTIALS", value_parser = clap::value_parser!(u64).range(..=10_000_000))]
    pub compare_with: Option<u64>,
    /// Bind a card to one in this many credentials, or to none if 0. Each card costs two RSA signatures to create.
    #[arg(long, default_value_t = 10)]
    pub bound_every: u64,
    /// Number of reads of random credentials, and of random shares.
    #[arg(long, default_value_t = 20_000)]
    pub reads: u64,
    /// Documents per second to sign before and during snapshots.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub rate: u32,
    /// Seconds of signing before the snapshots.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub seconds: u64,
    #[command(flatten)]
    pub cluster: ClusterOptions,
    /// The phase that this process runs. Used internally.
    #[command(subcommand)]
    pub phase: Option<Phase>,
}

impl Options {
    /// The credentials that are in the stores before the log is applied: whole ceremonies.
    pub(super) const fn copied(&self) -> u64 {
        self.credentials.saturating_sub(self.applied) / CEREMONY * CEREMONY
    }
}

/// The phases of a measurement. Each runs in its own process, so that its memory is measured separately.
#[derive(Debug, Clone, Subcommand)]
pub enum Phase {
    /// Generate and apply the log, then read, then write a snapshot.
    #[command(name = "__load", hide = true)]
    Load {
        /// The working directory.
        directory: PathBuf,
    },
    /// Open the stores and read.
    #[command(name = "__reopen", hide = true)]
    Reopen {
        /// The working directory.
        directory: PathBuf,
    },
    /// Install the snapshot into an empty registry.
    #[command(name = "__install", hide = true)]
    Install {
        /// The working directory.
        directory: PathBuf,
    },
}
