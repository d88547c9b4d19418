//! One node's disk is full, fails, tears a write, is slow, or loses its power at an fsync, while the node works or as
//! it starts. The node must say so, or end; the others sign on.

use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{Instant, sleep};
use warifu_protocol::NodeId;
use warifu_testkit::disk::{Fault, Loss, Occasion};

use super::Injection;
use crate::nodes::node_page;
use crate::torment::cluster::Cluster;

/// How long an fsync takes on a slow disk, in milliseconds: longer than an election, shorter than what anybody would
/// call dead.
const SLOW_MILLIS: u64 = 5_000;
/// So much of what the node says is told.
const SAID_MAX: usize = 100;
/// It begins at most so many fsyncs of the node later.
const SYNCS_MAX: u64 = 5;
/// Of a thousand faults, so many come as the node starts.
const AT_START_PERMILLE: u32 = 333;
/// Time for a node to say what it makes of it, and how often it is looked at.
const WORD_DEADLINE: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(100);
/// How a node says that a store or consensus has stopped for good, on `/readyz` or as its last words.
const WORDS: [&str; 5] = ["has failed", "consensus has stopped", "os error 5", "os error 28", "the store failed"];
/// How a node that is ready begins its answer.
const READY: &str = "HTTP/1.1 200";
/// The stores, as parts of their paths, and any.
const FILES: [Option<&str>; 4] = [Some("local.redb"), Some("state.redb"), Some("raft.redb"), None];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// ENOSPC for every write.
    Full,
    /// EIO for one fsync or write, or no power after it; what was not durable is lost, or there, or half of it.
    Fails,
    /// Every fsync takes five seconds.
    Slow,
}

pub(super) async fn strike(cluster: &mut Cluster, kind: Kind) -> anyhow::Result<Injection> {
    let node = cluster.draw_one()?;
    let at_start = cluster.dice.permille(AT_START_PERMILLE);
    if at_start {
        cluster.kill(&[node]);
    }
    let failing = FailingDisk::begin(cluster, node, kind)?;
    if at_start {
        cluster.start(&[node])?;
    }
    sleep(cluster.hold * 2).await;
    failing.end(cluster).await
}

#[derive(Debug)]
pub(super) struct FailingDisk {
    node: NodeId,
    fault: Fault,
    file: Option<&'static str>,
    /// Faults that were met before.
    before: u64,
}

impl FailingDisk {
    /// Has it fail from now on, or soon.
    pub(super) fn begin(cluster: &mut Cluster, node: NodeId, kind: Kind) -> anyhow::Result<Self> {
        let fault = *cluster.dice.pick(kind.faults()).context("there are kinds")?;
        let file = *cluster.dice.pick(&FILES).context("there are files")?;
        let nth = cluster.dice.between(1, SYNCS_MAX);
        let disk = &cluster.disks[&node];
        let before = disk.counts()?.fired;
        disk.arm(fault, &Occasion { nth, file, lasting: kind != Kind::Fails })?;
        Ok(Self { node, fault, file, before })
    }

    /// Ends it as people would: the machine is turned off, the disk mended, the machine turned on.
    pub(super) async fn end(self, cluster: &mut Cluster) -> anyhow::Result<Injection> {
        let Self { node, fault, file, before } = self;
        let disk = &cluster.disks[&node];
        let fired = disk.counts()?.fired - before;
        if fault.pause().is_some() {
            disk.disarm()?;
        }
        let said = if fired > 0 { self.word(cluster).await } else { "the fault was not triggered".to_owned() };
        cluster.kill(&[node]);
        let loss = Loss::Pieces(cluster.dice.below(u64::MAX));
        let disk = &cluster.disks[&node];
        disk.disarm()?;
        disk.cut_power(loss)?;
        let recoveries = cluster.bring_back(&[node]).await?;
        let note = format!("{fault:?} of {} at node {node}: {said}", file.unwrap_or("any store"));
        Ok(Injection::of(u32::try_from(fired)?, note).recovered(recoveries))
    }

    /// What the node makes of it. A promise is broken if it is not clear: a slow disk is served from, one without power
    /// ends the process, and of any other fault the node speaks, on its page or as its last words.
    async fn word(&self, cluster: &mut Cluster) -> String {
        let Self { node, fault, .. } = *self;
        if cluster.local().node_process(node).is_none() {
            return "it was killed with all others".to_owned();
        }
        let (end, mut said) = (Instant::now() + WORD_DEADLINE, String::new());
        let is_clear = loop {
            let ended = cluster.local().check_node(node).err().map(|ended| ended.to_string());
            let is_over = ended.is_some() || Instant::now() >= end;
            let page = if ended.is_some() { ended } else { node_page(&cluster.fixture.cluster, node, "/readyz").await };
            said = page.unwrap_or(said);
            let is_clear = match fault {
                Fault::CutBeforeSync | Fault::CutAfterSync => said.contains("SIGKILL"),
                Fault::SyncSlow(_) => said.starts_with(READY),
                _ => WORDS.iter().any(|word| said.contains(word)),
            };
            if is_clear || is_over {
                break is_clear;
            }
            sleep(POLL).await;
        };
        let counts_it = |line: &str| line.strip_prefix("warifu_node_stores_failed ").is_some_and(|count| count != "0");
        if said.contains("has failed")
            && let Some(metrics) = node_page(&cluster.fixture.cluster, node, "/metrics").await
            && !metrics.lines().any(counts_it)
        {
            cluster.told.violations.push(format!("node {node} reports {fault:?}, but its metrics do not"));
        }
        let word: String = said.lines().last().unwrap_or_default().chars().take(SAID_MAX).collect();
        cluster.told.look(is_clear, || format!("node {node} does not clearly report {fault:?}: {word}"));
        word
    }
}

impl Kind {
    const fn faults(self) -> &'static [Fault] {
        match self {
            Self::Full => &[Fault::WriteFull],
            Self::Fails => &[
                Fault::SyncFails,
                Fault::SyncFailsKept,
                Fault::WriteFails,
                Fault::WriteTorn,
                Fault::CutBeforeSync,
                Fault::CutAfterSync,
            ],
            Self::Slow => &[Fault::SyncSlow(SLOW_MILLIS)],
        }
    }
}
