//! `raft-lines --link`: times every kind of transfer between nodes over the worst links that the manual allows.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::ValueEnum;
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::{NodeId, OrderCommand};
use warifu_testkit::proxy::{Faults, Mesh, Party, SLOW_BITS_PER_SECOND};
use warifu_trial::cluster::LocalCluster;

use crate::command::{ClusterOptions, Outcome, Progress};
use crate::commands::Commands;
use crate::fixture::{Fixture, NODES};
use crate::site::{bring_large_crl, lose_disk, metric, replace_store};
use crate::torment::lay;

const PROGRESS: Progress = Progress("raft-lines");
/// Time for one transfer: a site accepts a CRL's pieces for no longer.
const DEADLINE: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(200);
/// Entries between snapshots. The CRL that a site misses ends before the first snapshot, even the largest.
const SNAPSHOT_ENTRIES: u64 = 160;

/// A node's network link to all other parties.
#[derive(Debug, Clone, Copy, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Link {
    /// 1 Mbit/s each way, shared by all its connections, behind a queue of 250 ms.
    Slow,
    /// 100 ms each way, and 2 % of all datagrams lost.
    Lossy,
}

/// What was transferred, until the first failure on each link.
#[derive(Debug, Serialize)]
pub struct Report {
    seed: u64,
    crl_bytes: u32,
    transfers: Vec<Transfer>,
}

#[derive(Debug, Serialize)]
struct Transfer {
    link: Link,
    what: &'static str,
    seconds: f64,
    failure: Option<String>,
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        self.transfers.iter().all(|transfer| transfer.failure.is_none())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}, CRLs of {} kB", self.seed, self.crl_bytes / 1_000)?;
        self.transfers.iter().try_for_each(|transfer| write!(f, "\n{transfer}"))
    }
}

impl fmt::Display for Transfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:6} {:6.1} s  {}", format!("{:?}", self.link).to_lowercase(), self.seconds, self.what)?;
        self.failure.iter().try_for_each(|failure| write!(f, ": FAILED: {failure}"))
    }
}

/// Founds a cluster for each link and times the transfers.
pub(crate) async fn run(options: &ClusterOptions, links: &[Link], crl_bytes: u32, seed: u64) -> anyhow::Result<Report> {
    let (program, mut transfers) = (options.program()?, Vec::new());
    for &link in links {
        let directory = options.common.working_directory(PROGRESS)?;
        let mut trial = Trial::start(&directory.path().join("cluster"), &program, link, crl_bytes, seed).await?;
        for (what, step) in STEPS {
            let started = Instant::now();
            let outcome = timeout(DEADLINE, trial.run(step)).await.context("it did not finish in time").flatten();
            let seconds = outcome.as_ref().map_or_else(|_| started.elapsed(), |took| *took).as_secs_f64();
            let transfer = Transfer { link, what, seconds, failure: outcome.err().map(|error| format!("{error:#}")) };
            PROGRESS.tell(&transfer.to_string())?;
            let has_failed = transfer.failure.is_some();
            transfers.push(transfer);
            if has_failed {
                break;
            }
        }
        tokio::task::spawn_blocking(move || trial.fixture.cluster.stop()).await?;
    }
    Ok(Report { seed, crl_bytes, transfers })
}

#[derive(Clone, Copy)]
enum Step {
    Log,
    Dealing,
    Stop,
    Ceremony,
    Majority,
    Snapshot,
    Repair,
    Leader,
}

const STEPS: [(&str, Step); 8] = [
    ("log: the node catches up on a CRL that it missed", Step::Log),
    ("dealing: an RSA key is generated and dealt to all nodes", Step::Dealing),
    ("stop: it reaches the node behind a CRL, without an election", Step::Stop),
    ("ceremony: the node takes part in generating 256 keys", Step::Ceremony),
    ("CRL: it is uploaded while two other nodes are down", Step::Majority),
    ("snapshot: the node starts on an empty store", Step::Snapshot),
    ("repair: it gets all its shares back, those of the RSA key too", Step::Repair),
    ("leader: a CRL is uploaded while the leader is behind the link", Step::Leader),
];

/// A cluster with one site behind the link.
struct Trial {
    fixture: Fixture,
    mesh: Mesh,
    commands: Commands,
    link: Link,
    site: NodeId,
    crl_bytes: u32,
}

impl Trial {
    async fn start(directory: &Path, program: &Path, link: Link, crl_bytes: u32, seed: u64) -> anyhow::Result<Self> {
        let mut cluster = Fixture::found(directory, program, 1).await?;
        let mesh = lay(&mut cluster, 1, None, seed).await?;
        for node in nodes() {
            cluster.configure_node(node, |config| config.raft.snapshot_entries = SNAPSHOT_ENTRIES)?;
        }
        let fixture = Fixture::open(cluster).await?;
        let (commands, leader) = (Commands::of(&fixture.cluster, program), leader(&fixture.cluster).await);
        let site = nodes().find(|node| *node != leader).context("a follower")?;
        let trial = Self { fixture, mesh, commands, link, site, crl_bytes };
        trial.put_behind_link(site);
        Ok(trial)
    }

    /// Returns how long the transfer took, without its preparations.
    async fn run(&mut self, step: Step) -> anyhow::Result<Duration> {
        let (site, mut began) = (self.site, Instant::now());
        match step {
            Step::Log => {
                self.fixture.cluster.kill_node(site);
                bring_large_crl(&self.fixture.cluster, self.crl_bytes).await?;
                began = Instant::now();
                self.fixture.cluster.start_node(site)?;
                self.until_confirmed(site).await;
                ensure!(!self.has_installed_snapshot()?, "it was sent a snapshot and not the log");
            }
            Step::Dealing => self.fixture.take_rsa_doctor().await?,
            Step::Stop => self.suspend_behind_crl().await?,
            Step::Ceremony => {
                let keys = CEREMONY_CREDENTIALS_MAX as u32;
                let bulk = self.fixture.bulk(PROGRESS, keys, DEADLINE);
                bulk.enrol(0, keys).await?;
                bulk.until_repaired(site).await?;
                let repaired = metric(&self.fixture.cluster, site, "warifu_node_shares_repaired_total").await;
                ensure!(repaired == Some(0.0), "it was excluded, and got its shares by repair");
            }
            Step::Majority => {
                let leader = leader(&self.fixture.cluster).await;
                let down: Vec<NodeId> = nodes().filter(|node| ![site, leader].contains(node)).take(2).collect();
                down.iter().for_each(|node| self.fixture.cluster.kill_node(*node));
                bring_large_crl(&self.fixture.cluster, self.crl_bytes).await?;
                let took = began.elapsed();
                for node in down {
                    self.fixture.cluster.start_node(node)?;
                    self.until_confirmed(node).await;
                }
                return Ok(took);
            }
            Step::Snapshot => {
                lose_disk(&mut self.fixture.cluster, site)?;
                self.fill_log().await?;
                replace_store(&mut self.fixture.cluster, &self.commands, site).await?;
                began = Instant::now();
                self.until_confirmed(site).await;
                ensure!(self.has_installed_snapshot()?, "it was sent the log and no snapshot");
            }
            Step::Repair => drop(self.fixture.bulk(PROGRESS, 1, DEADLINE).until_repaired(site).await?),
            Step::Leader => {
                self.put_behind_link(leader(&self.fixture.cluster).await);
                bring_large_crl(&self.fixture.cluster, self.crl_bytes).await?;
            }
        }
        Ok(began.elapsed())
    }

    async fn suspend_behind_crl(&self) -> anyhow::Result<()> {
        let (cluster, credential) = (&self.fixture.cluster, self.fixture.credential());
        bring_large_crl(cluster, self.crl_bytes).await?;
        cluster.order(OrderCommand::Suspend { credential }, None).await?;
        cluster.order(OrderCommand::Resume { credential }, None).await?;
        let end = cluster.node_status(leader(cluster).await).await.context("the leader does not respond")?.applied;
        while cluster.node_status(self.site).await.is_none_or(|status| status.applied < end) {
            sleep(POLL).await;
        }
        let replaced = metric(cluster, self.site, "warifu_node_leaders_replaced_total").await;
        ensure!(replaced == Some(0.0), "it replaced the leader because of its own link");
        Ok(())
    }

    fn put_behind_link(&self, node: NodeId) {
        let (link_faults, site) = (self.mesh.link_faults(), Party::Node(node));
        link_faults.clear();
        match self.link {
            Link::Slow => link_faults.throttle(site, SLOW_BITS_PER_SECOND),
            Link::Lossy => {
                self.mesh.parties().into_iter().for_each(|other| link_faults.set_both(site, other, Faults::LOSSY))
            }
        }
    }

    /// Logs entries until the first snapshot has replaced the beginning of the log.
    async fn fill_log(&self) -> anyhow::Result<()> {
        let cluster = &self.fixture.cluster;
        let status = cluster.node_status(leader(cluster).await).await.context("the leader does not respond")?;
        for index in status.applied..SNAPSHOT_ENTRIES + 10 {
            cluster.order(OrderCommand::EnrolFacility { facility: format!("27{index:08}").parse()? }, None).await?;
        }
        Ok(())
    }

    /// A site is confirmed only after it has applied the log up to its own start.
    async fn until_confirmed(&self, node: NodeId) {
        while !self.fixture.cluster.node_status(node).await.is_some_and(|status| status.confirmed) {
            sleep(POLL).await;
        }
    }

    fn has_installed_snapshot(&self) -> anyhow::Result<bool> {
        let log = std::fs::read_to_string(self.fixture.cluster.node_directory(self.site).join("log"))?;
        Ok(log.contains("a snapshot was installed"))
    }
}

fn nodes() -> impl Iterator<Item = NodeId> {
    (1..=NODES).filter_map(NodeId::new)
}

async fn leader(cluster: &LocalCluster) -> NodeId {
    loop {
        for node in nodes() {
            if cluster.node_status(node).await.is_some_and(|status| status.leader == Some(node)) {
                return node;
            }
        }
        sleep(POLL).await;
    }
}
