//! Faults of node processes. Links and disks are not touched.

use std::time::Duration;

use rustix::process::Signal;
use tokio::time::{Instant, sleep};
use warifu_protocol::{NodeId, versions};

use super::{Injection, end_darkness, named};
use crate::torment::cluster::Cluster;

/// Leaders that are killed in one round.
const LEADERS: u32 = 3;

/// SIGKILL of nodes that may be away.
pub(super) async fn killed(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let nodes = cluster.draw_spare();
    away_for(cluster, &nodes, cluster.hold).await
}

/// As many nodes as may be away are, the leader among them.
pub(super) async fn site_loss(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let leader = cluster.leader().await?;
    let nodes = cluster.draw(cluster.taken.spare(), Some(leader));
    away_for(cluster, &nodes, cluster.hold * 2).await
}

async fn away_for(cluster: &mut Cluster, nodes: &[NodeId], time: Duration) -> anyhow::Result<Injection> {
    cluster.kill(nodes);
    sleep(time).await;
    Ok(Injection::of(nodes.len() as u32, named(nodes)).recovered(cluster.bring_back(nodes).await?))
}

/// SIGSTOP and SIGCONT: a machine that stands still and goes on as if nothing had been.
pub(super) async fn paused(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let nodes = cluster.draw_spare();
    cluster.signal(&nodes, Signal::STOP)?;
    sleep(cluster.hold).await;
    cluster.signal(&nodes, Signal::CONT)?;
    let healed = cluster.until_all_serve().await?;
    Ok(Injection::of(nodes.len() as u32, named(&nodes)).healed_after(healed))
}

/// The leader is killed again and again, each time as soon as the one before it serves again.
pub(super) async fn leader_killed(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let (mut killed, mut recoveries) = (Vec::new(), Vec::new());
    for _ in 0..LEADERS {
        let leader = cluster.leader().await?;
        killed.push(leader.to_string());
        recoveries.extend(away_for(cluster, &[leader], cluster.hold / 2).await?.recoveries);
    }
    Ok(Injection::of(LEADERS, format!("leaders {} in turn", killed.join(", "))).recovered(recoveries))
}

/// One node more than may be away: fewer than t are left, so nothing may be signed; nor is there a majority.
pub(super) async fn too_many_lost(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let nodes = cluster.draw(cluster.taken.all.len() - cluster.taken.threshold + 1, None);
    cluster.kill(&nodes);
    let down = Instant::now();
    sleep(cluster.hold).await;
    end_darkness(cluster, &nodes, down, named(&nodes)).await
}

/// Every node killed in one instant, and started again after a while.
pub(super) async fn everything_killed(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let nodes = cluster.taken.free();
    cluster.local().kill_all_nodes();
    let down = Instant::now();
    sleep(cluster.hold / 2).await;
    end_darkness(cluster, &nodes, down, "all nodes").await
}

/// Every node is stopped in order and started, one after the other, as an upgrade does it.
pub(super) async fn rolling_restart(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let nodes = cluster.taken.free();
    one_after_the_other(cluster, nodes, |_, _| ()).await
}

/// The same with the program of the next version; there is no way back. A release cannot pass for its own next version:
/// nothing is done there, and the report says so.
pub(super) async fn rolling_upgrade(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    if !cfg!(debug_assertions) {
        return Ok(Injection::of(0, "a release build cannot simulate the next version: not done"));
    }
    let nodes = cluster.taken.free().into_iter().filter(|node| !cluster.upgraded.contains(node)).collect();
    let injection = one_after_the_other(cluster, nodes, Cluster::upgrade).await?;
    let note = format!("{} nodes speak version {} now", cluster.upgraded.len(), versions::PROTOCOL_VERSION + 1);
    Ok(Injection { notes: vec![note], ..injection })
}

async fn one_after_the_other(
    cluster: &mut Cluster,
    nodes: Vec<NodeId>,
    while_stopped: impl Fn(&mut Cluster, NodeId),
) -> anyhow::Result<Injection> {
    let mut injection = Injection { times: nodes.len() as u32, ..Injection::default() };
    for node in nodes {
        tokio::task::block_in_place(|| cluster.local().stop_node(node));
        while_stopped(cluster, node);
        injection.recoveries.extend(cluster.bring_back(&[node]).await?);
    }
    Ok(injection)
}
