//! Throughput with as many nodes down as the threshold allows.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use warifu_protocol::NodeId;

use super::end_to_end::{SESSIONS, Throughput, throughput};
use crate::fixture::{Fixture, NODES, THRESHOLD};

/// Until the sites are back: elections and confirmations on a busy machine.
const READY_DEADLINE: Duration = Duration::from_secs(60);

/// The middle one counts: the machine may change its speed within one.
const TURNS: usize = 3;

/// Throughput of the sites that are left.
#[derive(Debug, Clone, Serialize)]
pub struct NodesDown {
    pub throughput: Throughput,
    /// Over that of all sites.
    pub ratio: f64,
}

/// The median of several turns, each of which measures for `time` with sites gone and for as long with all.
pub(super) async fn away(fixture: &mut Fixture, callers: (u32, u32), time: Duration) -> anyhow::Result<NodesDown> {
    let mut turns = Vec::with_capacity(TURNS);
    for _ in 0..TURNS {
        turns.push(turn(fixture, callers, time).await?);
    }
    turns.sort_by(|one, other| one.ratio.total_cmp(&other.ratio));
    Ok(turns.swap_remove(TURNS / 2))
}

/// Kills n - t sites, measures, and starts them again. All sites are measured just before and after.
async fn turn(fixture: &mut Fixture, callers: (u32, u32), time: Duration) -> anyhow::Result<NodesDown> {
    let with_all = async |fixture: &mut Fixture| {
        let sessions = fixture.log_in_often(SESSIONS / 2).await?;
        anyhow::Ok(throughput(fixture, sessions, callers, time / 2).await?.documents_per_second)
    };
    let before = with_all(fixture).await?;
    let sessions = fixture.log_in_often(SESSIONS / 2).await?;
    let gone: Vec<NodeId> = (THRESHOLD + 1..=NODES).filter_map(NodeId::new).collect();
    gone.iter().for_each(|node| fixture.cluster.kill_node(*node));
    let throughput = throughput(fixture, sessions, callers, time).await?;
    for node in gone {
        fixture.cluster.start_node(node)?;
    }
    fixture.cluster.wait_ready(READY_DEADLINE).await?;
    let healthy = f64::midpoint(before, with_all(fixture).await?);
    Ok(NodesDown { ratio: throughput.documents_per_second / healthy, throughput })
}

impl fmt::Display for NodesDown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { throughput: Throughput { documents_per_second, retried, .. }, ratio } = self;
        write!(
            f,
            "{documents_per_second:.0} documents/s, {:.0} % of the rate with all nodes; {retried} needed a second \
             signer set",
            100.0 * ratio
        )
    }
}
