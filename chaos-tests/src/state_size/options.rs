//! Command line of `state-size`.

use std::path::PathBuf;

use clap::{Parser, Subcommand};

use super::generator::CEREMONY;
use crate::command::ClusterOptions;

/// Loads a registry and its shares as one node holds them, and measures memory, disk, starts and snapshots.
#[derive(Debug, Clone, Parser)]
#[command(name = "state-size", version)]
pub struct Options {
    /// Credentials to load.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub credentials: u64,
    /// The log of at least so many is applied, after the others were copied into the stores. Each takes milliseconds.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub applied: u64,
    /// Measures so many credentials first, and says how costs grew; 0 for no comparison. Default: a tenth.
    #[arg(long, value_name = "CREDENTIALS", value_parser = clap::value_parser!(u64).range(..=10_000_000))]
    pub compare_with: Option<u64>,
    /// Binds a card to one of so many credentials; 0 for none. Each costs two RSA signatures to make.
    #[arg(long, default_value_t = 10)]
    pub bound_every: u64,
    /// Reads of credentials, and of shares, by random ids.
    #[arg(long, default_value_t = 20_000)]
    pub reads: u64,
    /// Documents a second that are signed before and beside snapshots.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub rate: u32,
    /// Seconds of signing before the snapshots.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub seconds: u64,
    #[command(flatten)]
    pub cluster: ClusterOptions,
    /// What this process is; set by the program itself.
    #[command(subcommand)]
    pub phase: Option<Phase>,
}

impl Options {
    /// The credentials that are in the stores before the log is applied: whole ceremonies.
    pub(super) const fn copied(&self) -> u64 {
        self.credentials.saturating_sub(self.applied) / CEREMONY * CEREMONY
    }
}

/// What a measured process does. Each is a process of its own, so that its memory is its own.
#[derive(Debug, Clone, Subcommand)]
pub enum Phase {
    /// Makes the log and applies it, then reads, then writes a snapshot.
    #[command(name = "__load", hide = true)]
    Load {
        /// Directory of everything.
        directory: PathBuf,
    },
    /// Opens the stores and reads.
    #[command(name = "__reopen", hide = true)]
    Reopen {
        /// Directory of everything.
        directory: PathBuf,
    },
    /// Installs the snapshot into an empty registry.
    #[command(name = "__install", hide = true)]
    Install {
        /// Directory of everything.
        directory: PathBuf,
    },
}
