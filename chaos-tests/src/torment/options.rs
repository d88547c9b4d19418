//! Command line of `torment`.

use std::path::PathBuf;

use clap::Parser;

use super::nemesis::Nemesis;
use crate::command::ClusterOptions;

/// Inject faults into a cluster of real processes while prescriptions are signed, and then check every invariant across
/// all disks.
///
/// The cluster has five nodes with threshold three and two coordinators, as processes whose traffic passes through this
/// program's proxies. The exit code is 1 if an invariant was violated, if a document was not signed while at most n - t
/// nodes were down, or if a time exceeds three times its goal. The goals are 1 s without a signature, 3 s for a log
/// write, and 5 s from a node's start to its first share. They scale up when documents take longer than 0.1 s without
/// faults. Behind a slow link, a write may also wait for the leader to send one piece of a CRL to its followers,
/// and behind a stalled leader for 5 s. Whenever requests fail for more than 10 s, /readyz must say so and name the part.
#[derive(Debug, Clone, Parser)]
#[command(name = "torment", version)]
#[command(
    after_help = "Examples:\n  chaos torment --seed 7 --minutes 10 --html torment.html\n  chaos torment --only leader-killed --only split --seconds 60 --json"
)]
pub struct Options {
    /// Seed for the faults, their timing and their targets. Default: random, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Minutes during which new rounds start. Every selected kind of fault runs at least once.
    #[arg(long, conflicts_with = "seconds", value_parser = clap::value_parser!(u64).range(1..=600))]
    pub minutes: Option<u64>,
    /// The same duration in seconds. Default: 120.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=36_000))]
    pub seconds: Option<u64>,
    /// Inject only this kind of fault. May be given more than once. Default: all kinds.
    #[arg(long, value_enum)]
    pub only: Vec<Nemesis>,
    /// Documents per second, sent on schedule without waiting for earlier ones.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=200))]
    pub rate: u32,
    /// Milliseconds for which each of the two clients that write to the log rests between its orders.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=10_000))]
    pub write_pause: u64,
    /// Seconds for which a fault lasts. Some kinds last twice or half as long, and those that a light must show
    /// at least 16 s.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub hold: u64,
    /// Seconds without faults at the start, as a baseline.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=120))]
    pub quiet: u64,
    /// Let each fault meet the generation of an RSA key, and wait for that key afterwards. A round then takes minutes,
    /// so select a few kinds with --only.
    #[arg(long)]
    pub generate: bool,
    /// Let each fault meet the switch of the RSA key that signs, and the binding of a card by a handover. Each round
    /// first generates a key, so select a few kinds with --only.
    #[arg(long)]
    pub renew: bool,
    /// Run each node in its own network namespace, with its own address. Needs root and `ip`.
    #[arg(long)]
    pub netns: bool,
    /// Write the report, with a timeline, to this HTML file.
    #[arg(long)]
    pub html: Option<PathBuf>,
    /// Keep the cluster's directory, with all disks and logs.
    #[arg(long)]
    pub keep: bool,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

impl Options {
    /// How long rounds are begun, in seconds.
    pub fn length(&self) -> u64 {
        self.minutes.map(|minutes| minutes * 60).or(self.seconds).unwrap_or(120)
    }
}
