//! The options, and the order of the measurements.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use clap::Parser;

use super::population::{self, Population};
use super::report::{Aim, Figures, Report};
use super::{PROGRESS, clinics, desk, sites, work_list};
use crate::command::ClusterOptions;
use crate::commands::Commands;
use crate::fixture::NODES;
use crate::recovery::{back_up, give_journal};
use crate::site::peak_bytes_of;

/// Measure a cluster with many RSA holders, and compare it with one that has a tenth of them.
///
/// The holders are copies of a few imported keys. A failed login, document or step ends the run with exit code 1; a missed
/// goal is only reported.
#[derive(Debug, Parser)]
#[command(
    name = "nation",
    version,
    after_help = "Examples:\n  chaos nation --dir /var/tmp\n  chaos nation --dir /var/tmp --capacity --holders 800000"
)]
pub struct Options {
    /// Number of holders. A quarter as many facilities are enrolled.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(10_000..=2_000_000))]
    pub holders: u32,
    /// Only start three nodes, sign, back up and fill a new store, at this one size.
    #[arg(long)]
    pub capacity: bool,
    /// Only time the console's work list, on three nodes.
    #[arg(long, conflicts_with_all = ["capacity", "keys", "seconds", "outage_seconds"])]
    pub work_list: bool,
    /// Number of keys in each timed import.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(128..=10_000))]
    pub keys: u32,
    /// Seconds for which rest, refresh and repair are each measured.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(5..=3_600))]
    pub seconds: u64,
    /// Also stop a node for this many seconds under 110 logins a second, and time its catching up.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub outage_seconds: Option<u64>,
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

pub async fn run(options: &Options) -> anyhow::Result<Report> {
    if options.work_list {
        return work_list::run(&options.cluster, options.holders).await;
    }
    if options.capacity {
        return Ok(Report::new(None, measure(options, options.holders).await?));
    }
    let few = measure(options, options.holders / 10).await?;
    Ok(Report::new(Some(few), measure(options, options.holders).await?))
}

async fn measure(options: &Options, holders: u32) -> anyhow::Result<Figures> {
    let (nodes, is_largest) = (if options.capacity { 3 } else { NODES }, holders == options.holders);
    let (mut figures, window) = (Figures::new(holders, nodes), Duration::from_secs(options.seconds));

    PROGRESS.tell(&format!("{holders} holders on {nodes} nodes"))?;
    let (directory, program) = (options.cluster.common.working_directory(PROGRESS)?, options.cluster.program()?);
    let mut fixture = population::found(directory.path(), &program, nodes).await?;
    let commands = Commands::of(&fixture.cluster, &program);
    let rate = desk::import(&fixture.cluster, &commands, "original", options.keys).await?;
    figures.note("import into an empty cluster, keys/s", rate)?;
    let population = Population::copy(&mut fixture, holders, |_, _| {}).await?;
    if options.capacity {
        sites::all(&fixture.cluster)
            .into_iter()
            .try_for_each(|site| give_journal(&fixture.cluster.node_directory(site)))?;
    }
    sites::start(&mut fixture.cluster, &mut figures).await?;

    clinics::sign(&mut fixture, &population, &mut figures).await?;

    let cluster = &mut fixture.cluster;
    let mut peaks = vec![peak_bytes_of(cluster)?];
    if options.capacity {
        let backup = back_up(cluster, &program, nodes).await?;
        let last = fs::read(cluster.node_directory(sites::last(cluster)).join("backup.json"))?;
        let last: serde_json::Value = serde_json::from_slice(&last)?;
        ensure!(!last["recoverable_from"].is_null(), "the backups allow no recovery: {last}");
        figures.note("backups of all sites, one after the other, s", backup.seconds * f64::from(nodes))?;
        peaks.push(backup.peak_bytes);
    } else {
        desk::measure(cluster, &commands, options.keys, &mut figures).await?;
        sites::rest(cluster, holders, window, &mut figures).await?;
    }
    if let Some(seconds) = options.outage_seconds.filter(|_| is_largest) {
        sites::outage(cluster, &population, Duration::from_secs(seconds), &mut figures).await?;
    }
    if is_largest && !options.capacity {
        sites::refresh(cluster, &commands, window, &mut figures).await?;
    }
    peaks.push(peak_bytes_of(cluster)?);
    sites::replace(cluster, &commands, &mut figures).await?;
    peaks.push(peak_bytes_of(cluster)?);
    if is_largest && !options.capacity {
        sites::repair(cluster, window, &mut figures).await?;
    }
    let peak = peaks.into_iter().fold(peak_bytes_of(cluster)?, u64::max);
    figures.judge("peak memory of a node, MB", peak as f64 / 1e6, Aim::AtMost(2_000.0))?;
    Ok(figures)
}
