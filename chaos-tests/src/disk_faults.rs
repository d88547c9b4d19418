//! `disk-faults`: real nodes on disks that forget what was not fsynced and that fail on purpose. All lose their power
//! at once, again and again; then one after the other meets a failing, full, torn or slow disk while the others sign
//! on. It is a course of [`crate::torment`] through disks alone.
//!
//! The disks are those of a [shim](crate::preload), which needs `cc`. Damage to what was fsynced is tested in
//! `node/tests/daemon/damage.rs`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Parser;

use crate::command::{ClusterOptions, Progress};
use crate::torment::{Course, Nemesis, Planned, Report};

/// Cuts the power of all nodes at once, and has one disk after the other fail, under real nodes that sign and carry out
/// orders.
///
/// Exit code 1 if a promise was broken, if a document was not signed while one disk failed, or if no fault came about.
#[derive(Debug, Clone, Parser)]
#[command(name = "disk-faults", version)]
#[command(
    after_help = "Examples:\n  disk-faults --iterations 20 --faults 60 --html disk-faults.html\n  disk-faults --seed 7 --nodes 3 --threshold 2 --iterations 1 --faults 4 --json"
)]
pub struct Options {
    /// What is drawn follows from it: instants, faults, what a power cut takes. Real processes run between, so that a
    /// seed gives a like run, not the same.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Power cuts of all nodes.
    #[arg(long, default_value_t = 10)]
    pub iterations: u32,
    /// Faults of one node's disk each.
    #[arg(long, default_value_t = 24)]
    pub faults: u32,
    /// The first of them that is played; those before it are left out.
    #[arg(long, default_value_t = 1)]
    pub first: u32,
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(3..=9))]
    pub nodes: u8,
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(2..=8))]
    pub threshold: u8,
    /// Documents a second, each at its own instant whether or not those before are signed.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=500))]
    pub rate: u32,
    /// Writes the report with a time-line to this file, as HTML.
    #[arg(long)]
    pub html: Option<PathBuf>,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// A disk that fails has more ways to than one that is full or slow.
const KINDS: [Nemesis; 4] = [Nemesis::DiskFails, Nemesis::DiskFull, Nemesis::DiskFails, Nemesis::DiskSlow];
const CLIENTS: u8 = 2;
const HOLD: Duration = Duration::from_secs(2);
/// Longest time of one round, with the node's start.
const ROUND: Duration = Duration::from_secs(30);

/// Founds a cluster on disks that forget, and has them forget and fail.
pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let Options { seed, iterations, faults, first, nodes, threshold, rate, html, cluster } = options;
    ensure!(threshold < nodes, "t must be below n");
    let cuts = (0..*iterations).map(|_| Nemesis::PowerCut);
    let singles = KINDS.iter().copied().cycle().take(*faults as usize);
    let all =
        (0..).zip(cuts.chain(singles)).filter(|(number, _)| *number < *iterations || number + 1 >= iterations + first);
    let plan = all.map(|(number, nemesis)| (number.into(), Planned { nemesis, second: None, untidy: false }));
    let course = Course {
        progress: Progress("disk-faults"),
        cluster,
        seed: *seed,
        sites: [*nodes, *threshold],
        plan: Box::new(plan),
        needs_disks: true,
        length: ROUND * (iterations + faults + 1),
        rate: *rate,
        clients: CLIENTS,
        quiet: HOLD,
        hold: HOLD,
        heal: ROUND,
        is_restless: false,
        has_goals: false,
        netns: false,
        keep: false,
        html: html.as_deref(),
    };
    course.run().await
}
