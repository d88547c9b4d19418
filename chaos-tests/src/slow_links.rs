//! `raft-lines --link`: times every kind of transfer between nodes over the worst links that the manual allows.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::ValueEnum;
use tokio::time::{Instant, sleep, timeout};
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::{NodeId, OrderCommand};
use warifu_testkit::proxy::{Faults, Mesh, Party, SLOW_BITS_PER_SECOND};

use crate::command::Progress;
use crate::fixture::{Fixture, NODES};
use crate::nodes::{POLL, leader_first, metric, until_confirmed};
use crate::raft_lines::Options;
use crate::report::Report;
use crate::site::{bring_large_crl, lose_disk, replace_store};
use crate::torment::lay;

const PROGRESS: Progress = Progress("raft-lines");
/// Time for one transfer: a site accepts a CRL's pieces for no longer.
const DEADLINE: Duration = Duration::from_secs(600);
/// Entries between snapshots. The CRL that a site misses ends before the first snapshot, even the largest.
const SNAPSHOT_ENTRIES: u64 = 160;

/// A node's network link to all other parties.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Link {
    /// 1 Mbit/s each way, shared by all its connections, behind a queue of 250 ms.
    Slow,
    /// 100 ms each way, and 2 % of all datagrams lost.
    Lossy,
}

/// Founds a cluster for each link, and times the transfers until the first failure.
pub(crate) async fn run(options: &Options) -> anyhow::Result<Report> {
    let (seed, kilobytes) = (options.seed.unwrap_or_else(rand::random), options.crl_kilobytes);
    let work = async |report: &mut Report| {
        for &link in &options.link {
            report.section(format!("{link:?} link, seed {seed}, CRLs of {kilobytes} kB"));
            let directory = options.common.working_directory(PROGRESS)?;
            let mut trial = Trial::start(directory.path(), link, kilobytes * 1_000, seed).await?;
            for (what, step) in STEPS {
                match timeout(DEADLINE, trial.run(step)).await.context("it did not finish in time").flatten() {
                    Ok(took) => report.note(what, took.as_secs_f64(), "s"),
                    Err(error) => {
                        report.check(format!("{what}: {error:#}"), false);
                        break;
                    }
                }
            }
        }
        Ok(())
    };
    Ok(Report::of(PROGRESS, work).await)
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
    link: Link,
    site: NodeId,
    crl_bytes: u32,
}

impl Trial {
    async fn start(directory: &Path, link: Link, crl_bytes: u32, seed: u64) -> anyhow::Result<Self> {
        let mut cluster = Fixture::found(directory, &std::env::current_exe()?, NODES).await?;
        let mesh = lay(&mut cluster, 1, None, seed).await?;
        cluster.configure_nodes(|config| config.raft.snapshot_entries = SNAPSHOT_ENTRIES)?;
        let mut fixture = Fixture::open(cluster).await?;
        let site = leader_first(&mut fixture.cluster).await?[1];
        let trial = Self { fixture, mesh, link, site, crl_bytes };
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
                until_confirmed(&mut self.fixture.cluster, site, POLL).await?;
                ensure!(!self.has_installed_snapshot()?, "it was sent a snapshot and not the log");
            }
            Step::Dealing => self.fixture.take_rsa_doctor().await?,
            Step::Stop => self.suspend_behind_crl().await?,
            Step::Ceremony => {
                let keys = CEREMONY_CREDENTIALS_MAX as u32;
                let bulk = self.fixture.bulk(PROGRESS, DEADLINE);
                bulk.enrol(keys, keys).await?;
                bulk.until_repaired(site).await?;
                let repaired = metric(&self.fixture.cluster, site, "warifu_node_shares_repaired_total").await;
                ensure!(repaired == Some(0.0), "it was excluded, and got its shares by repair");
            }
            Step::Majority => {
                let followers = leader_first(&mut self.fixture.cluster).await?.into_iter().skip(1);
                let down: Vec<NodeId> = followers.filter(|node| *node != site).take(2).collect();
                down.iter().for_each(|node| self.fixture.cluster.kill_node(*node));
                bring_large_crl(&self.fixture.cluster, self.crl_bytes).await?;
                let took = began.elapsed();
                for node in down {
                    self.fixture.cluster.start_node(node)?;
                    until_confirmed(&mut self.fixture.cluster, node, POLL).await?;
                }
                return Ok(took);
            }
            Step::Snapshot => {
                lose_disk(&mut self.fixture.cluster, site)?;
                self.fill_log().await?;
                replace_store(&mut self.fixture.cluster, site).await?;
                began = Instant::now();
                until_confirmed(&mut self.fixture.cluster, site, POLL).await?;
                ensure!(self.has_installed_snapshot()?, "it was sent the log and no snapshot");
            }
            Step::Repair => drop(self.fixture.bulk(PROGRESS, DEADLINE).until_repaired(site).await?),
            Step::Leader => {
                let leader = leader_first(&mut self.fixture.cluster).await?[0];
                self.put_behind_link(leader);
                bring_large_crl(&self.fixture.cluster, self.crl_bytes).await?;
            }
        }
        Ok(began.elapsed())
    }

    async fn suspend_behind_crl(&mut self) -> anyhow::Result<()> {
        let (cluster, credential) = (&self.fixture.cluster, self.fixture.doctor.credential);
        bring_large_crl(cluster, self.crl_bytes).await?;
        cluster.order(OrderCommand::Suspend { credential }, None).await?;
        cluster.order(OrderCommand::Resume { credential }, None).await?;
        let (end, cluster) = (self.applied_at_leader().await?, &self.fixture.cluster);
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
    async fn fill_log(&mut self) -> anyhow::Result<()> {
        let (applied, cluster) = (self.applied_at_leader().await?, &self.fixture.cluster);
        for index in applied..SNAPSHOT_ENTRIES + 10 {
            cluster.order(OrderCommand::EnrolFacility { facility: format!("27{index:08}").parse()? }, None).await?;
        }
        Ok(())
    }

    async fn applied_at_leader(&mut self) -> anyhow::Result<u64> {
        let leader = leader_first(&mut self.fixture.cluster).await?[0];
        Ok(self.fixture.cluster.node_status(leader).await.context("the leader does not respond")?.applied)
    }

    fn has_installed_snapshot(&self) -> anyhow::Result<bool> {
        let log = std::fs::read_to_string(self.fixture.cluster.node_directory(self.site).join("log"))?;
        Ok(log.contains("a snapshot was installed"))
    }
}
