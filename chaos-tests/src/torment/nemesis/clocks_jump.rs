//! The wall clocks of a majority, with the leader's, jump by a year and return, as they would with one bad time source.
//! Nothing may be signed meanwhile, and everything afterwards.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use warifu_protocol::NodeId;

use super::{Injection, lasting, named};
use crate::half_faults::{Part, YEAR_MILLIS};
use crate::torment::checker::Culprit;
use crate::torment::cluster::Cluster;

/// A node looks at its clock twice a second, and until then signs by the clock from before the jump.
const NOTICED_WITHIN: Duration = Duration::from_millis(1_500);

pub(super) async fn strike(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let leader = cluster.leader().await?;
    let nodes = cluster.draw(cluster.taken.all.len() / 2 + 1, Some(leader));
    let note = format!("{} a year ahead, and later a year behind", named(&nodes));
    let mut injection = Injection::of(2, note);
    for offset in [YEAR_MILLIS, -YEAR_MILLIS] {
        set_clocks(cluster, &nodes, offset)?;
        let from = Instant::now();
        sleep(lasting(cluster)).await;
        let until = Instant::now();
        set_clocks(cluster, &nodes, 0)?;
        injection = injection.healed_after(cluster.until_all_serve().await?);
        injection.dark.push((from + NOTICED_WITHIN, until));
        injection.excused.push((from, Instant::now()));
        injection.culprits.extend(nodes.iter().map(|node| Culprit { part: Part::Clock(*node), from, until }));
        // The next jump must meet a cluster that works.
        sleep(cluster.hold).await;
    }
    Ok(injection)
}

fn set_clocks(cluster: &Cluster, nodes: &[NodeId], offset_millis: i64) -> anyhow::Result<()> {
    nodes.iter().try_for_each(|node| cluster.machines[node].set_clock(offset_millis))
}
