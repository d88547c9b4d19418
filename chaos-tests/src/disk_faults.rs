//! `disk-faults`: real nodes on disks that lose data that was not fsynced, and that fail on demand. All nodes
//! repeatedly lose power at once. Then one node after another gets a failing, full, torn or slow disk while the others
//! keep signing. This is a run of [`crate::torment`] with disk faults only.
//!
//! The disks are those of a [shim](warifu_testkit::disk), which needs `cc`. Damage to what was fsynced is tested in
//! `node/tests/daemon/damage.rs`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Parser;

use crate::command::{ClusterOptions, Progress};
use crate::torment::{Course, Nemesis, Planned, Report};

/// Test real nodes under disk faults. Cuts the power of all nodes at once and makes one disk after another fail, while
/// the nodes sign documents and apply orders.
///
/// The exit code is 1 if an invariant was violated, if a document was not signed while one disk failed, or if no fault
/// was triggered.
#[derive(Debug, Clone, Parser)]
#[command(name = "disk-faults", version)]
#[command(
    after_help = "Examples:\n  chaos disk-faults --iterations 20 --faults 60 --html disk-faults.html\n  chaos disk-faults --seed 7 --nodes 3 --threshold 2 --iterations 1 --faults 4 --json"
)]
pub struct Options {
    /// Seed for the faults, their timing and the data that a power cut loses. The processes are real, so the same seed
    /// gives a similar run but not an identical one.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Number of power cuts of all nodes.
    #[arg(long, default_value_t = 10)]
    pub iterations: u32,
    /// Number of single-disk faults.
    #[arg(long, default_value_t = 24)]
    pub faults: u32,
    /// Start at this fault and skip the earlier ones.
    #[arg(long, default_value_t = 1)]
    pub first: u32,
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(3..=9))]
    pub nodes: u8,
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(2..=8))]
    pub threshold: u8,
    /// Documents per second, sent on schedule without waiting for earlier ones.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=500))]
    pub rate: u32,
    /// Write the report, with a timeline, to this HTML file.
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
        cluster: cluster.clone(),
        seed: *seed,
        sites: [*nodes, *threshold],
        needs_disks: true,
        length: ROUND * (iterations + faults + 1),
        rate: *rate,
        clients: CLIENTS,
        quiet: HOLD,
        hold: HOLD,
        heal: ROUND,
        html: html.clone(),
        ..Course::default()
    };
    course.run(plan).await
}
