//! The nodes' own work: starting, refresh, filling a new store, and repair.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{Instant, sleep};
use warifu_node::daemon::admin::{self, AdminRequest};
use warifu_protocol::{NodeId, OfficerRole};
use warifu_trial::cluster::LocalCluster;

use crate::bench::Bench;
use crate::bench::measuring::disk_megabytes;
use crate::commands::approved;
use crate::nodes::{POLL, STEP_DEADLINE, founders, start_stopped, until, until_confirmed, until_metric};
use crate::report::Goal::AtMost;
use crate::report::Report;
use crate::site::{lose_disk, replace_store};

/// After its start, a node checks all its shares at about this rate. No metric shows when that check ends.
const SHARES_CHECKED_PER_SECOND: u32 = 500;
/// A node has this gauge once its index of holders is complete.
const INDEXED: &str = "warifu_node_holder_certificates_ending{within=\"14d\"}";

/// The node that is measured.
fn last(cluster: &LocalCluster) -> NodeId {
    founders(cluster).pop().expect("a cluster has nodes")
}

pub(super) fn share_check_time(holders: u32) -> Duration {
    Duration::from_secs(holders.div_ceil(SHARES_CHECKED_PER_SECOND).into())
}

/// Starts the stopped nodes, and waits until they have counted and indexed their keys.
pub(super) async fn start_all(cluster: &mut LocalCluster) -> anyhow::Result<()> {
    start_stopped(cluster).await?;
    for site in founders(cluster) {
        until_metric(cluster, site, "warifu_node_shares_missing", |missing| missing == 0.0).await?;
        until_metric(cluster, site, INDEXED, |_| true).await?;
    }
    Ok(cluster.wait_ready(STEP_DEADLINE).await?)
}

/// Starts all nodes, and then times one. The first start also makes a snapshot.
pub(super) async fn start(cluster: &mut LocalCluster, report: &mut Report) -> anyhow::Result<()> {
    report.section("a node");
    start_all(cluster).await?;
    let site = last(cluster);
    cluster.kill_node(site);
    cluster.start_node(site)?;
    report.note("its start after a crash, until it signs", until_confirmed(cluster, site, POLL).await?, "s");
    start_all(cluster).await?;
    report.note("its stores", disk_megabytes(&cluster.node_directory(site), ".redb")?, "MB");
    Ok(())
}

/// Times the beginning of a refresh of all keys, which then goes on.
pub(super) async fn refresh(bench: &Bench, cluster: &mut LocalCluster, report: &mut Report) -> anyhow::Result<()> {
    report.section("a refresh, once the nodes have checked their shares");
    sleep(share_check_time(bench.sizes.size)).await;
    approved(cluster, OfficerRole::SecurityOfficer, "credential refresh-all").await?;
    report.note("keys refreshed", pace(cluster, "warifu_node_shares_superseded_total", bench.period()).await?, "/s");
    Ok(())
}

/// Gives the last node a new store, and waits for its registry.
pub(super) async fn replace(cluster: &mut LocalCluster, report: &mut Report) -> anyhow::Result<()> {
    report.section("a new store");
    let site = last(cluster);
    fs::remove_dir_all(lose_disk(cluster, site)?)?;
    // The new store is compared with its snapshot, so little may follow that in the log.
    let mut others = Vec::new();
    for other in cluster.running() {
        others.push((other, newest_snapshot(cluster, other)));
        admin::ask(&cluster.admin_socket(other), &AdminRequest::Snapshot).await?;
    }
    for (other, old) in others {
        let look = async |cluster: &LocalCluster| (newest_snapshot(cluster, other) > old).then_some(());
        until(cluster, "a node makes a snapshot", POLL, look).await?;
    }
    replace_store(cluster, site).await?;
    report.note("until it has the registry", until_confirmed(cluster, site, POLL).await?, "s");
    let snapshot = newest_snapshot(cluster, site).context("it got no snapshot")?.metadata()?.len() as f64 / 1e6;
    report.note("its snapshot", snapshot, "MB");
    let store = disk_megabytes(&cluster.node_directory(site), "state.redb")?;
    report.aim("its registry, relative to the snapshot", store / snapshot, "times", AtMost(3.0));
    Ok(())
}

/// Their names begin with their place in the log.
fn newest_snapshot(cluster: &LocalCluster, site: NodeId) -> Option<PathBuf> {
    let files = fs::read_dir(cluster.node_directory(site).join("data/raft/snapshots")).ok()?.flatten();
    files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|end| end == "snapshot")).max()
}

/// Times the repair of the new store. Another node is stopped, because a refresh would otherwise run beside it.
pub(super) async fn repair(bench: &Bench, cluster: &mut LocalCluster, report: &mut Report) -> anyhow::Result<()> {
    cluster.stop_node(founders(cluster)[0]);
    // The node first builds its index, and waits once for the stopped one.
    sleep(Duration::from_secs(10)).await;
    report.note("keys repaired", pace(cluster, "warifu_node_shares_found_total", bench.period()).await?, "/s");
    Ok(())
}

/// Returns the growth per second of a counter of the last node, from one of its increases to another.
async fn pace(cluster: &mut LocalCluster, counter: &str, period: Duration) -> anyhow::Result<f64> {
    let site = last(cluster);
    let mut next_increase = async || {
        let before = until_metric(cluster, site, counter, |_| true).await?;
        anyhow::Ok((until_metric(cluster, site, counter, |keys| keys > before).await?, Instant::now()))
    };
    let (first, from) = next_increase().await?;
    sleep(period).await;
    let (second, until) = next_increase().await?;
    Ok((second - first) / (until - from).as_secs_f64())
}
