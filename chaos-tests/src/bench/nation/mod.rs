//! Clusters with many RSA holders, who log in and sign at random through many facilities.
//!
//! Importing so many keys takes hours, so the holders are copies of a few imported ones: see [`population`].

mod clinics;
pub(super) mod commands;
mod desk;
mod names;
mod population;
mod sites;
pub(super) mod work_list;

use std::cell::Cell;

use anyhow::ensure;
use tokio::time::{Instant, sleep};
use warifu_trial::cluster::LocalCluster;

use super::Bench;
use super::measuring::peak_megabytes;
use crate::backups::{back_up, check_recoverable, give_journal};
use crate::nodes::{self, POLL, founders};
use crate::report::Goal::{AtLeast, AtMost};
use crate::report::Report;
use population::Population;

const PEAK_MEGABYTES_MAX: f64 = 2_000.0;

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    ensure!(bench.sizes.size >= 10_000, "--size must be at least 10,000, or the repair ends before it is timed");
    ensure!(bench.nodes() >= 5, "--nodes must be at least 5, because the repair is timed with one of them stopped");
    ensure!(
        bench.sizes.keys >= 128,
        "--keys must be at least 128, because a refresh refuses a batch with one key twice"
    );
    let (mut fixture, population) = Population::found(bench, "nation", bench.sizes.size, |_, _| {}).await?;
    let cluster = &mut fixture.cluster;
    sites::start(cluster, report).await?;
    clinics::measure(bench, cluster, &population, report).await?;
    desk::measure(bench, cluster, report).await?;
    sites::refresh(bench, cluster, report).await?;
    let peak = peak_megabytes(cluster)?;
    sites::replace(cluster, report).await?;
    let peak = peak.max(peak_megabytes(cluster)?);
    sites::repair(bench, cluster, report).await?;
    report.aim("peak memory of a node", peak.max(peak_megabytes(cluster)?), "MB", AtMost(PEAK_MEGABYTES_MAX));
    Ok(())
}

pub(super) async fn capacity(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let (mut fixture, population) = Population::found(bench, "nation", bench.sizes.size, |_, _| {}).await?;
    let cluster = &mut fixture.cluster;
    founders(cluster).into_iter().try_for_each(|site| give_journal(cluster, site))?;
    sites::start(cluster, report).await?;
    clinics::measure(bench, cluster, &population, report).await?;

    report.section("backups");
    let backup = back_up(cluster, bench.nodes()).await?;
    check_recoverable(cluster, bench.nodes())?;
    report.note("a site's backup", backup.seconds, "s");
    let peak = backup.peak_megabytes.max(peak_megabytes(cluster)?);
    sites::replace(cluster, report).await?;
    report.aim("peak memory of a node", peak.max(peak_megabytes(cluster)?), "MB", AtMost(PEAK_MEGABYTES_MAX));
    Ok(())
}

/// Stops a follower during the morning's logins. It must catch up while they go on, and no login may fail.
pub(super) async fn outage(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let (mut fixture, population) = Population::found(bench, "nation", bench.sizes.size, |_, _| {}).await?;
    let cluster = &mut fixture.cluster;
    sites::start_all(cluster).await?;
    let ranked = nodes::leader_first(cluster).await?;
    let (leader, site) = (ranked[0], ranked[1]);
    report.section(format!("node {site} is away"));
    cluster.stop_node(site);
    let (client, logins, rate) = (clinics::client(cluster)?, Cell::new(0), bench.sizes.rate);
    let watch = async {
        sleep(bench.period()).await;
        let reached = f64::from(logins.get()) / bench.period().as_secs_f64();
        report.aim("logins meanwhile", reached.round(), "/s", AtLeast(rate.into()));
        cluster.start_node(site)?;
        let begun = Instant::now();
        nodes::until_confirmed(cluster, site, POLL).await?;
        let is_level = async |cluster: &LocalCluster| {
            let ahead = cluster.node_status(leader).await?.applied;
            sleep(POLL).await;
            (cluster.node_status(site).await?.applied >= ahead).then_some(())
        };
        nodes::until(cluster, "the node has caught up", POLL, is_level).await?;
        report.note("its start, until it has caught up", begun.elapsed().as_secs_f64(), "s");
        Ok(())
    };
    tokio::select! {
        failed = clinics::morning(&client, &population, rate, &logins) => failed,
        watched = watch => watched,
    }
}
