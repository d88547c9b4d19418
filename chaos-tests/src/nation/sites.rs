//! The nodes' own work: starting, resting, catching up, refresh and repair.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{Instant, sleep};
use warifu_measure::processor_seconds;
use warifu_node::daemon::admin::{self, AdminRequest};
use warifu_protocol::{NodeId, OfficerRole};
use warifu_testkit::Wait;
use warifu_trial::cluster::LocalCluster;

use super::population::Population;
use super::report::{Aim, Figures};
use super::{PROGRESS, arithmetic, clinics};
use crate::commands::Commands;
use crate::site::{lose_disk, metric, replace_store};

/// Time for any one step with 800,000 keys on a busy machine.
pub(super) const DEADLINE: Duration = Duration::from_secs(1_800);
const POLL: Duration = Duration::from_millis(200);
/// After its start, a node checks all its shares at about this rate. No metric shows when that check ends.
const SHARES_CHECKED_PER_SECOND: u32 = 500;
/// A node has this gauge once its index of holders is complete.
const INDEXED: &str = "warifu_node_holder_certificates_ending{within=\"14d\"}";

pub(super) fn all(cluster: &LocalCluster) -> Vec<NodeId> {
    cluster.genesis().body().nodes.iter().map(|node| node.id).collect()
}

pub(super) fn last(cluster: &LocalCluster) -> NodeId {
    all(cluster).pop().expect("a cluster has nodes")
}

/// Starts the stopped nodes, and waits until they have counted and indexed their keys.
pub(super) async fn start_all(cluster: &mut LocalCluster) -> anyhow::Result<()> {
    let stopped = Vec::from_iter(all(cluster).into_iter().filter(|site| cluster.node_process(*site).is_none()));
    for site in stopped {
        cluster.start_node(site)?;
    }
    for site in all(cluster) {
        until_metric(cluster, site, "warifu_node_shares_missing", |missing| missing == 0.0).await?;
        until_metric(cluster, site, INDEXED, |_| true).await?;
    }
    Ok(cluster.wait_ready(DEADLINE).await?)
}

/// Starts all nodes, and then times one. The first start also makes a snapshot.
pub(super) async fn start(cluster: &mut LocalCluster, figures: &mut Figures) -> anyhow::Result<()> {
    PROGRESS.tell("starting the nodes")?;
    start_all(cluster).await?;
    let site = last(cluster);
    cluster.kill_node(site);
    cluster.start_node(site)?;
    figures.note("start after a kill, until the node signs, s", until_confirmed(cluster, site).await?)?;
    start_all(cluster).await?;
    figures.note("store of shares, MB", megabytes(cluster, site, "local.redb")?)
}

pub(super) async fn rest(
    cluster: &LocalCluster,
    holders: u32,
    window: Duration,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let check = Duration::from_secs(holders.div_ceil(SHARES_CHECKED_PER_SECOND).into());
    PROGRESS.tell(&format!("waiting {check:?} for the nodes to check their shares"))?;
    sleep(check).await;
    let sites = all(cluster);
    let before = processor(cluster, &sites)?;
    sleep(window).await;
    let percent = 100.0 * (processor(cluster, &sites)? - before) / window.as_secs_f64() / sites.len() as f64;
    figures.judge("an idle node, % of a core", percent, Aim::Flat("growth of an idle node's processor time"))
}

/// Stops a follower during the morning's logins, and waits until it has caught up while they go on.
pub(super) async fn outage(
    cluster: &mut LocalCluster,
    population: &Population,
    time: Duration,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let leader = cluster.node_status(last(cluster)).await.and_then(|status| status.leader).context("no leader")?;
    let site = cluster.running().find(|site| *site != leader).context("a follower")?;
    PROGRESS.tell(&format!("stopping node {site} for {time:?}"))?;
    cluster.stop_node(site);
    let (client, logins) = (clinics::client(cluster)?, AtomicU32::new(0));
    let watch = async {
        sleep(time).await;
        let missed = logins.load(Ordering::Relaxed);
        figures.note("logins that a stopped node missed", missed.into())?;
        figures.judge(
            "logins/s during its outage",
            (f64::from(missed) / time.as_secs_f64()).round(),
            Aim::AtLeast(clinics::LOGIN_RATE.into()),
        )?;
        cluster.start_node(site)?;
        let begun = Instant::now();
        figures.note("its start, until it is confirmed, s", until_confirmed(cluster, site).await?)?;
        let is_level = async |cluster: &LocalCluster| {
            let ahead = cluster.node_status(leader).await?.applied;
            sleep(POLL).await;
            (cluster.node_status(site).await?.applied >= ahead).then_some(())
        };
        until(cluster, "the node to catch up", is_level).await?;
        let seconds = begun.elapsed().as_secs_f64();
        figures.note("its start, until it has caught up, s", seconds)?;
        figures.note("logins/s meanwhile", f64::from(logins.load(Ordering::Relaxed) - missed) / seconds)?;
        let each = 1e3 * processor(cluster, &[site])? / f64::from(logins.load(Ordering::Relaxed));
        figures.note("its processor time for a login, ms", each)?;
        let replayed = metric(cluster, site, "warifu_node_raft_written_entries_total").await;
        figures.note("entries that it received as log, not as a snapshot", replayed.context("its metrics")?)?;
        figures.note("store of the log, MB", megabytes(cluster, leader, "raft/raft.redb")?)
    };
    tokio::select! {
        failed = clinics::morning(&client, population, &logins) => failed,
        watched = watch => watched,
    }
}

/// Times the beginning of a refresh of all keys, which then goes on.
pub(super) async fn refresh(
    cluster: &mut LocalCluster,
    commands: &Commands,
    window: Duration,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let (bare, sites) = (arithmetic::refresh()?, all(cluster));
    commands.approved(OfficerRole::SecurityOfficer, &["credential", "refresh-all"]).await?;
    let Pace { keys, millis, cores } = pace(cluster, "warifu_node_shares_superseded_total", &sites, window).await?;
    figures.note("refresh, keys/s", keys)?;
    figures.note("refresh: cores that the nodes keep busy", cores)?;
    figures.note("a refreshed key: a node's processor, ms", millis)?;
    figures.judge("a refreshed key / its arithmetic", millis / bare, Aim::AtMost(1.5))
}

/// Has these nodes make a snapshot, and waits for it.
async fn snapshot(cluster: &mut LocalCluster, sites: &[NodeId]) -> anyhow::Result<()> {
    let wait = Wait::at_most(DEADLINE).every(POLL);
    let mut before = Vec::new();
    for site in sites {
        before.push((*site, newest_snapshot(cluster, *site)?));
        admin::ask(&cluster.admin_socket(*site), &AdminRequest::Snapshot).await?;
    }
    for (site, old) in before {
        while newest_snapshot(cluster, site)? <= old {
            wait.pause().await.context("a node took too long to make a snapshot")?;
            cluster.check_processes()?;
        }
    }
    Ok(())
}

/// Their names begin with their place in the log.
fn newest_snapshot(cluster: &LocalCluster, site: NodeId) -> anyhow::Result<Option<PathBuf>> {
    let files = fs::read_dir(cluster.node_directory(site).join("data/raft/snapshots"))?.flatten();
    Ok(files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|end| end == "snapshot")).max())
}

/// Gives the last node a new store, and waits for its registry.
pub(super) async fn replace(
    cluster: &mut LocalCluster,
    commands: &Commands,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let site = last(cluster);
    fs::remove_dir_all(lose_disk(cluster, site)?)?;
    // The new store is compared with its snapshot, so little may follow that in the log.
    let others = Vec::from_iter(cluster.running());
    snapshot(cluster, &others).await?;
    let begun = Instant::now();
    replace_store(cluster, commands, site).await?;
    figures.note("the order for a new store, s", begun.elapsed().as_secs_f64())?;
    figures.note("a new store, until it has the registry, s", until_confirmed(cluster, site).await?)?;
    let files = fs::read_dir(cluster.node_directory(site).join("data/raft/snapshots"))?;
    let snapshot =
        files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).max().context("it got no snapshot")? as f64
            / 1e6;
    figures.note("its snapshot, MB", snapshot)?;
    figures.judge("a store / its snapshot", megabytes(cluster, site, "state.redb")? / snapshot, Aim::AtMost(3.0))
}

/// Times the repair of the new store. Another node is stopped, because a refresh would otherwise run beside it.
pub(super) async fn repair(cluster: &mut LocalCluster, window: Duration, figures: &mut Figures) -> anyhow::Result<()> {
    let site = last(cluster);
    cluster.stop_node(all(cluster)[0]);
    // The node first builds its index, and waits once for the stopped one.
    sleep(Duration::from_secs(10)).await;
    let Pace { keys, millis, cores } = pace(cluster, "warifu_node_shares_found_total", &[site], window).await?;
    figures.note("repair, keys/s", keys)?;
    figures.note("repair: cores that the nodes keep busy", cores)?;
    figures.note("a repaired key: the node's processor, ms", millis)?;
    figures.judge("a repaired key / its arithmetic", millis / arithmetic::repair()?, Aim::AtMost(1.5))
}

/// The speed of bulk work.
struct Pace {
    /// In a second.
    keys: f64,
    /// A working node's processor time for a key.
    millis: f64,
    /// The processor time of all nodes in a second. Below 1, they wait for something.
    cores: f64,
}

/// Follows a counter of the last node from one of its increases to another.
async fn pace(cluster: &mut LocalCluster, counter: &str, working: &[NodeId], window: Duration) -> anyhow::Result<Pace> {
    let (site, running, begun) = (last(cluster), Vec::from_iter(cluster.running()), Instant::now());
    let mut sample = async || {
        let before = until_metric(cluster, site, counter, |_| true).await?;
        let keys = until_metric(cluster, site, counter, |keys| keys > before).await?;
        anyhow::Ok([keys, begun.elapsed().as_secs_f64(), processor(cluster, working)?, processor(cluster, &running)?])
    };
    let first = sample().await?;
    sleep(window).await;
    let second = sample().await?;
    let [keys, seconds, own, all] = std::array::from_fn(|place| second[place] - first[place]);
    Ok(Pace { keys: keys / seconds, millis: 1e3 * own / keys / working.len() as f64, cores: all / seconds })
}

fn processor(cluster: &LocalCluster, sites: &[NodeId]) -> anyhow::Result<f64> {
    sites.iter().map(|site| cluster.node_process(*site).and_then(processor_seconds).context("a node has ended")).sum()
}

/// Returns the disk space of a store. Its file is longer, because redb grows it ahead of need without writing.
fn megabytes(cluster: &LocalCluster, site: NodeId, store: &str) -> anyhow::Result<f64> {
    Ok(cluster.node_directory(site).join("data").join(store).metadata()?.blocks() as f64 * 512.0 / 1e6)
}

/// Returns the seconds until a node may sign.
async fn until_confirmed(cluster: &mut LocalCluster, site: NodeId) -> anyhow::Result<f64> {
    let begun = Instant::now();
    until_metric(cluster, site, "warifu_node_confirmed", |confirmed| confirmed == 1.0).await?;
    Ok(begun.elapsed().as_secs_f64())
}

async fn until_metric(
    cluster: &mut LocalCluster,
    site: NodeId,
    name: &str,
    is_reached: impl Fn(f64) -> bool,
) -> anyhow::Result<f64> {
    let look = async |cluster: &LocalCluster| metric(cluster, site, name).await.filter(|value| is_reached(*value));
    until(cluster, &format!("{name} at node {site}"), look).await
}

async fn until<T>(
    cluster: &mut LocalCluster,
    what: &str,
    look: impl AsyncFn(&LocalCluster) -> Option<T>,
) -> anyhow::Result<T> {
    let wait = Wait::at_most(DEADLINE).every(POLL);
    loop {
        if let Some(found) = look(cluster).await {
            return Ok(found);
        }
        cluster.check_processes()?;
        wait.pause().await.with_context(|| format!("not in time: {what}"))?;
    }
}
