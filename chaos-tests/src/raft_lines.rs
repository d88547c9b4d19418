//! `raft-lines`: clients write into the log while one fault on the lines and under the sites follows the other, healed
//! or not; then everything must heal, and all logs and states must be one. It is a course of [`crate::torment`] over
//! lines and disks.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use serde::Serialize;

use crate::command::{ClusterOptions, CommonOptions, Outcome, Progress};
use crate::fixture::{NODES, THRESHOLD};
use crate::slow_links;
use crate::torment::{Course, Nemesis, Report, plan};

/// Has clients write into the log of five nodes while lines and disks between and under them fail, and checks that
/// nothing that was acknowledged is lost, doubled, or different anywhere.
///
/// Exit code 1 if a promise was broken, or if the nodes did not come to one state, and every client to an
/// acknowledgement, once the faults were over.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-lines", version)]
#[command(
    after_help = "Examples:\n  raft-lines --seed 7 --seconds 300 --html raft-lines.html\n  raft-lines --rounds 3 --json\n  raft-lines --link slow --link lossy"
)]
pub struct Options {
    /// Which faults, when, on whom. Default: drawn, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// How long faults are on, in seconds: rounds are begun until then.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=36_000))]
    pub seconds: u64,
    /// At most so many rounds. Default: as many as there is time for.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub rounds: Option<u64>,
    /// Longest time of one round, in milliseconds; the shortest is a quarter of it.
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u64).range(200..=60_000))]
    pub round_millis: u64,
    /// Clients that write at the same time, each its next order when it knows what became of its last.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub clients: u8,
    /// Time for everything to heal, in seconds.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(5..=600))]
    pub heal: u64,
    /// Writes the report with a time-line to this file, as HTML.
    #[arg(long)]
    pub html: Option<PathBuf>,
    /// Keeps the directory, with all disks and logs.
    #[arg(long)]
    pub keep: bool,
    /// Instead of faults: times each kind of transfer to a site behind this link. May be given twice.
    #[arg(long, value_enum, conflicts_with_all = ["seconds", "rounds", "round_millis", "clients", "heal", "html", "keep"])]
    pub link: Vec<slow_links::Link>,
    /// Size of the CRLs that cross that link, in kilobytes.
    #[arg(long, default_value_t = 2_000, requires = "link", value_parser = clap::value_parser!(u32).range(1..=16_000))]
    pub crl_kilobytes: u32,
    /// Directory and output.
    #[command(flatten)]
    pub common: CommonOptions,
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

/// The report of either kind of run.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum Ran {
    Faults(Report),
    Links(slow_links::Report),
}

impl fmt::Display for Ran {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Faults(report) => report.fmt(f),
            Self::Links(report) => report.fmt(f),
        }
    }
}

impl Outcome for Ran {
    fn passes(&self) -> bool {
        match self {
            Self::Faults(report) => report.passes(),
            Self::Links(report) => report.passes(),
        }
    }
}

/// Founds, has clients write under faults, heals, checks; or times transfers, if links are named.
pub async fn run(options: &Options) -> anyhow::Result<Ran> {
    let seed = options.seed.unwrap_or_else(rand::random);
    let cluster = &ClusterOptions { program: None, common: options.common.clone() };
    if !options.link.is_empty() {
        return slow_links::run(cluster, &options.link, options.crl_kilobytes * 1_000, seed).await.map(Ran::Links);
    }
    let (length, heal) = (Duration::from_secs(options.seconds), Duration::from_secs(options.heal));
    let rounds = usize::try_from(options.rounds.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
    let course = Course {
        progress: Progress("raft-lines"),
        cluster,
        seed,
        sites: [NODES, THRESHOLD],
        plan: Box::new(plan(KINDS.to_vec(), seed, length, 0).take(rounds)),
        needs_disks: true,
        length: length + heal,
        rate: RATE,
        clients: options.clients,
        quiet: Duration::from_secs(1),
        hold: Duration::from_millis(options.round_millis / 2),
        heal,
        is_restless: true,
        has_goals: false,
        netns: false,
        keep: options.keep,
        html: options.html.as_deref(),
    };
    course.run().await.map(Ran::Faults)
}
