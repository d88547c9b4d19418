//! As many sites gone as may be.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use warifu_protocol::NodeId;

use super::whole::{SESSIONS, Throughput, throughput};
use crate::scene::{NODES, Scene, THRESHOLD};

/// Until the sites are back: elections and confirmations on a busy machine.
const READY_DEADLINE: Duration = Duration::from_secs(60);

/// The middle one counts: the machine may change its speed within one.
const TURNS: usize = 3;

/// Throughput of the sites that are left.
#[derive(Debug, Clone, Serialize)]
pub struct Away {
    pub throughput: Throughput,
    /// Over that of all sites.
    pub ratio: f64,
}

/// The median of several turns, each of which measures for `time` with sites gone and for as long with all.
pub(super) async fn away(scene: &mut Scene, callers: (u32, u32), time: Duration) -> anyhow::Result<Away> {
    let mut turns = Vec::with_capacity(TURNS);
    for _ in 0..TURNS {
        turns.push(turn(scene, callers, time).await?);
    }
    turns.sort_by(|one, other| one.ratio.total_cmp(&other.ratio));
    Ok(turns.swap_remove(TURNS / 2))
}

/// Kills n - t sites, measures, and starts them again. All sites are measured just before and after.
async fn turn(scene: &mut Scene, callers: (u32, u32), time: Duration) -> anyhow::Result<Away> {
    let with_all = async |scene: &mut Scene| {
        let sessions = scene.log_in_often(SESSIONS / 2).await?;
        anyhow::Ok(throughput(scene, sessions, callers, time / 2).await?.documents_per_second)
    };
    let before = with_all(scene).await?;
    let sessions = scene.log_in_often(SESSIONS / 2).await?;
    let gone: Vec<NodeId> = (THRESHOLD + 1..=NODES).filter_map(NodeId::new).collect();
    gone.iter().for_each(|node| scene.cluster.kill_node(*node));
    let throughput = throughput(scene, sessions, callers, time).await?;
    for node in gone {
        scene.cluster.start_node(node)?;
    }
    scene.cluster.wait_ready(READY_DEADLINE).await?;
    let healthy = f64::midpoint(before, with_all(scene).await?);
    Ok(Away { ratio: throughput.documents_per_second / healthy, throughput })
}

impl fmt::Display for Away {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { throughput: Throughput { documents_per_second, retried, .. }, ratio } = self;
        write!(
            f,
            "{documents_per_second:.0} documents/s, {:.0} % of those with all sites; a second set for {retried}",
            100.0 * ratio
        )
    }
}
