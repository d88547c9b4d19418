//! `raft-lines`: clients write to the log while link and disk faults follow each other, with or without time to heal.
//! Afterwards the cluster must recover, and all logs and states must agree. This is a run of [`crate::torment`] with
//! link and disk faults.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;

use crate::command::{ClusterOptions, CommonOptions, Progress};
use crate::fixture::{NODES, THRESHOLD};
use crate::slow_links;
use crate::torment::{Course, Nemesis, Report, plan};

/// Test consensus under faults. Clients write to the log of five nodes while network links and disks fail. Afterwards,
/// checks that no acknowledged write is lost, duplicated or different on any node.
///
/// The exit code is 1 if an invariant was violated, or if after the faults the nodes did not converge or a client got
/// no acknowledgement.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-lines", version)]
#[command(
    after_help = "Examples:\n  chaos raft-lines --seed 7 --seconds 300 --html raft-lines.html\n  chaos raft-lines --rounds 3 --json\n  chaos raft-lines --link slow --link lossy"
)]
pub(crate) struct Options {
    /// Seed for the faults, their timing and their targets. Default: random, and printed.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Seconds during which new rounds of faults start.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=36_000))]
    pub(crate) seconds: u64,
    /// Maximum number of rounds. Default: as many as fit into the time.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) rounds: Option<u64>,
    /// Longest duration of a round, in milliseconds. The shortest is a quarter of it.
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u64).range(200..=60_000))]
    pub(crate) round_millis: u64,
    /// Number of concurrent clients. Each sends its next order once it knows the result of the previous one.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub(crate) clients: u8,
    /// Seconds allowed for recovery after the faults.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(5..=600))]
    pub(crate) heal: u64,
    /// Write the report, with a timeline, to this HTML file.
    #[arg(long)]
    pub(crate) html: Option<PathBuf>,
    /// Keep the working directory, with all disks and logs.
    #[arg(long)]
    pub(crate) keep: bool,
    /// Inject no faults, and instead time each kind of transfer to a node behind this link. May be given twice.
    #[arg(long, value_enum, conflicts_with_all = ["seconds", "rounds", "round_millis", "clients", "heal", "html", "keep"])]
    pub(crate) link: Vec<slow_links::Link>,
    /// Size of the CRLs that cross that link, in kilobytes.
    #[arg(long, default_value_t = 2_000, requires = "link", value_parser = clap::value_parser!(u32).range(1..=16_000))]
    pub(crate) crl_kilobytes: u32,
    /// Directory and output.
    #[command(flatten)]
    pub(crate) common: CommonOptions,
}

/// Everything that lines do, and what may be wrong at one site meanwhile.
const KINDS: [Nemesis; 15] = [
    Nemesis::Storm,
    Nemesis::OneWay,
    Nemesis::Untidy,
    Nemesis::WideArea,
    Nemesis::SlowSites,
    Nemesis::SlowLink,
    Nemesis::Split,
    Nemesis::Deaf,
    Nemesis::Flapping,
    Nemesis::LeaderIsolated,
    Nemesis::Killed,
    Nemesis::Paused,
    Nemesis::DiskFull,
    Nemesis::DiskFails,
    Nemesis::DiskSlow,
];
/// Documents a second: they show which sites are there.
const RATE: u32 = 5;

/// Founds, has clients write under faults, heals, checks.
pub(crate) async fn run(options: &Options) -> anyhow::Result<Report> {
    let seed = options.seed.unwrap_or_else(rand::random);
    let (length, heal) = (Duration::from_secs(options.seconds), Duration::from_secs(options.heal));
    let rounds = usize::try_from(options.rounds.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
    let course = Course {
        progress: Progress("raft-lines"),
        cluster: ClusterOptions { program: None, common: options.common.clone() },
        seed,
        sites: [NODES, THRESHOLD],
        needs_disks: true,
        length: length + heal,
        rate: RATE,
        clients: options.clients,
        quiet: Duration::from_secs(1),
        hold: Duration::from_millis(options.round_millis / 2),
        heal,
        is_restless: true,
        keep: options.keep,
        html: options.html.clone(),
        ..Course::default()
    };
    course.run(plan(KINDS.to_vec(), seed, length, 0).take(rounds)).await
}
