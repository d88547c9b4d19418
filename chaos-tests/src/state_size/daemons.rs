//! Real daemons on the loaded stores: their startup time, and the effect of a snapshot on signing.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use warifu_node::admin::{self, AdminRequest};
use warifu_protocol::NodeId;
use warifu_testkit::{Wait, node};
use warifu_trial::cluster::LocalCluster;

use super::holder::{copy_registry, deal_to};
use super::options::Options;
use super::run::PROGRESS;
use crate::fixture::Fixture;
use crate::open_loop::{Load, Phase};
use crate::site::peak_bytes_of;

/// Time for any one step. The longest is a snapshot on its way to another site, which a leader gives ten minutes.
const DEADLINE: Duration = Duration::from_secs(1_800);
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// The least time that counts as beside a snapshot, so that there are documents in it.
const BESIDE_MIN: Duration = Duration::from_secs(1);

/// Four sites of five; the last stays away, which spares its room on the disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Daemons {
    /// From the start of a site that was killed until it may sign.
    pub ready_seconds: f64,
    /// The same for one that has missed the whole load, and is sent a snapshot.
    pub catching_up_seconds: f64,
    /// Until three sites have each made a snapshot, at the same time.
    pub snapshot_seconds: f64,
    /// Documents before that.
    pub alone: Phase,
    /// Documents meanwhile. Each needs all three sites.
    pub beside_snapshot: Phase,
    /// The most that one daemon ever had resident.
    pub peak_bytes: u64,
}

/// Measures a cluster whose sites are all down, and whose first site has the load.
pub(super) async fn measure(fixture: &mut Fixture, options: &Options) -> anyhow::Result<Daemons> {
    let (directory, loaded, late) = (fixture.cluster.directory().to_owned(), [1, 2, 3].map(node), node(4));
    PROGRESS.tell("giving the other nodes their shares, and two of them the registry")?;
    for site in [2, 3, 4].map(node) {
        deal_to(&directory, site, options.credentials).await?;
    }
    block_in_place(|| loaded[1..].iter().try_for_each(|site| copy_registry(&directory, *site)))?;
    // Each has more state than log, so this first start makes a snapshot, and is not the one that is measured.
    PROGRESS.tell("starting three nodes")?;
    start(&mut fixture.cluster, &loaded).await?;
    let mut peak_bytes = peak_bytes_of(&fixture.cluster)?;
    fixture.cluster.kill_node(loaded[0]);
    let ready_seconds = start(&mut fixture.cluster, &loaded[..1]).await?;
    PROGRESS.tell(&format!("a killed node is ready after {ready_seconds:.1} s; signing"))?;

    let sessions = fixture.log_in_often(2).await?;
    let (load, cluster) = (Load::start(sessions, options.rate)?, &mut fixture.cluster);
    let begun = Instant::now();
    sleep(Duration::from_secs(options.seconds)).await;
    let asked = Instant::now();
    snapshot(cluster, &loaded).await?;
    let snapshot_seconds = asked.elapsed().as_secs_f64();
    tokio::time::sleep_until(asked + BESIDE_MIN).await;
    ensure!(!load.is_spent(), "the sessions were used up before the snapshots were finished; use a lower --rate");
    let attempts = load.stop().await?;
    let (alone, beside_snapshot) = (attempts.between(begun, asked), attempts.between(asked, Instant::now()));
    PROGRESS
        .tell(&format!("during snapshots of {snapshot_seconds:.1} s: {beside_snapshot}; a fourth node catches up"))?;

    let catching_up_seconds = start(cluster, &[late]).await?;
    peak_bytes = peak_bytes.max(peak_bytes_of(cluster)?);
    Ok(Daemons { ready_seconds, catching_up_seconds, snapshot_seconds, alone, beside_snapshot, peak_bytes })
}

/// Starts sites, and gives the seconds until all of them say that they may sign.
async fn start(cluster: &mut LocalCluster, sites: &[NodeId]) -> anyhow::Result<f64> {
    let wait = Wait::at_most(DEADLINE).every(LOOK_EVERY);
    for site in sites {
        cluster.start_node(*site)?;
    }
    for site in sites {
        while !cluster.node_status(*site).await.is_some_and(|status| status.confirmed) {
            wait.pause().await.context("a node took too long to be confirmed")?;
            cluster.check_processes()?;
        }
    }
    let seconds = wait.elapsed().as_secs_f64();
    cluster.wait_ready(DEADLINE).await?;
    Ok(seconds)
}

/// Has these nodes make a snapshot, and waits for it.
pub(crate) async fn snapshot(cluster: &mut LocalCluster, sites: &[NodeId]) -> anyhow::Result<()> {
    let wait = Wait::at_most(DEADLINE).every(LOOK_EVERY);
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
    let files = std::fs::read_dir(cluster.node_directory(site).join("data/raft/snapshots"))?.flatten();
    Ok(files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|end| end == "snapshot")).max())
}

impl fmt::Display for Daemons {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { ready_seconds, catching_up_seconds, snapshot_seconds, alone, beside_snapshot, peak_bytes } = self;
        writeln!(
            f,
            "  a daemon is ready    {ready_seconds:.1} s after a kill, {catching_up_seconds:.1} s by a snapshot"
        )?;
        writeln!(f, "  its peak memory      {:.1} MB", *peak_bytes as f64 / 1e6)?;
        writeln!(f, "  signing              {alone}")?;
        write!(f, "  during 3 snapshots   {beside_snapshot}, for {snapshot_seconds:.1} s")
    }
}
