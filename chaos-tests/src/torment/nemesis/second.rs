//! A second fault at one node, which starts before another fault elsewhere and outlasts it.

use anyhow::Context as _;
use rustix::process::Signal;
use warifu_protocol::NodeId;

use super::disk::{FailingDisk, Kind};
use super::{Injection, Nemesis};
use crate::torment::cluster::Cluster;

#[derive(Debug)]
pub(super) struct Second {
    node: NodeId,
    what: What,
}

#[derive(Debug)]
enum What {
    Killed,
    Paused,
    Disk(FailingDisk),
}

impl Second {
    /// Begins it at a follower: a leader that hangs is replaced, and one that others are to torment must be there.
    pub(super) async fn begin(cluster: &mut Cluster, kind: Nemesis) -> anyhow::Result<Self> {
        let leader = cluster.leader().await?;
        let followers: Vec<NodeId> = cluster.taken.free().into_iter().filter(|node| *node != leader).collect();
        let node = *cluster.dice.pick(&followers).context("there are followers")?;
        let mut disk = |kind| FailingDisk::begin(cluster, node, kind).map(What::Disk);
        let what = match kind {
            Nemesis::DiskFull => disk(Kind::Full)?,
            Nemesis::DiskFails => disk(Kind::Fails)?,
            Nemesis::DiskSlow => disk(Kind::Slow)?,
            Nemesis::Paused => {
                cluster.signal(&[node], Signal::STOP)?;
                What::Paused
            }
            _ => {
                cluster.kill(&[node]);
                What::Killed
            }
        };
        cluster.taken.second = Some(node);
        Ok(Self { node, what })
    }

    /// Takes it back, and waits until the node serves.
    pub(super) async fn end(self, cluster: &mut Cluster) -> anyhow::Result<Injection> {
        let Self { node, what } = self;
        cluster.taken.second = None;
        match what {
            What::Disk(failing) => failing.end(cluster).await,
            What::Paused if cluster.local().node_process(node).is_some() => {
                cluster.signal(&[node], Signal::CONT)?;
                let healed = cluster.until_all_serve().await?;
                Ok(Injection::of(1, format!("node {node} paused")).healed_after(healed))
            }
            // One that was paused is gone where everything was killed.
            What::Paused | What::Killed => {
                Ok(Injection::of(1, format!("node {node} killed")).recovered(cluster.bring_back(&[node]).await?))
            }
        }
    }
}
