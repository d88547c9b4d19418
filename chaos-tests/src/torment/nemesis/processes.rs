//! What is done to the processes of nodes. Lines and disks are not touched.

use std::time::Duration;

use rustix::process::Signal;
use tokio::time::{Instant, sleep};
use warifu_protocol::{NodeId, versions};

use super::{Injection, end_darkness, named};
use crate::torment::stage::Stage;

/// Leaders that are killed in one round.
const LEADERS: u32 = 3;

/// SIGKILL of nodes that may be away.
pub(super) async fn killed(stage: &mut Stage) -> anyhow::Result<Injection> {
    let nodes = stage.draw_spare();
    away_for(stage, &nodes, stage.hold).await
}

/// As many sites as may be away are, the leader among them.
pub(super) async fn site_loss(stage: &mut Stage) -> anyhow::Result<Injection> {
    let leader = stage.leader().await?;
    let nodes = stage.draw(stage.taken.spare(), Some(leader));
    away_for(stage, &nodes, stage.hold * 2).await
}

async fn away_for(stage: &mut Stage, nodes: &[NodeId], time: Duration) -> anyhow::Result<Injection> {
    stage.kill(nodes);
    sleep(time).await;
    Ok(Injection::of(nodes.len() as u32, named(nodes)).recovered(stage.bring_back(nodes).await?))
}

/// SIGSTOP and SIGCONT: a machine that stands still and goes on as if nothing had been.
pub(super) async fn paused(stage: &mut Stage) -> anyhow::Result<Injection> {
    let nodes = stage.draw_spare();
    stage.signal(&nodes, Signal::STOP)?;
    sleep(stage.hold).await;
    stage.signal(&nodes, Signal::CONT)?;
    let healed = stage.until_all_serve().await?;
    Ok(Injection::of(nodes.len() as u32, named(&nodes)).healed_after(healed))
}

/// The leader is killed again and again, each time as soon as the one before it serves again.
pub(super) async fn leader_killed(stage: &mut Stage) -> anyhow::Result<Injection> {
    let (mut killed, mut recoveries) = (Vec::new(), Vec::new());
    for _ in 0..LEADERS {
        let leader = stage.leader().await?;
        killed.push(leader.to_string());
        recoveries.extend(away_for(stage, &[leader], stage.hold / 2).await?.recoveries);
    }
    Ok(Injection::of(LEADERS, format!("leaders {} in turn", killed.join(", "))).recovered(recoveries))
}

/// One site more than may be away: fewer than t are left, so nothing may be signed; nor is there a majority.
pub(super) async fn too_many_lost(stage: &mut Stage) -> anyhow::Result<Injection> {
    let nodes = stage.draw(stage.taken.all().len() - stage.taken.missing(0) + 1, None);
    stage.kill(&nodes);
    let down = Instant::now();
    sleep(stage.hold).await;
    end_darkness(stage, &nodes, down, named(&nodes)).await
}

/// Every node killed in one instant, and started again after a while.
pub(super) async fn everything_killed(stage: &mut Stage) -> anyhow::Result<Injection> {
    let nodes = stage.taken.free();
    stage.cluster().kill_all_nodes();
    let down = Instant::now();
    sleep(stage.hold / 2).await;
    end_darkness(stage, &nodes, down, "all nodes").await
}

/// Every node is stopped in order and started, one after the other, as an upgrade does it.
pub(super) async fn rolling_restart(stage: &mut Stage) -> anyhow::Result<Injection> {
    let nodes = stage.taken.free();
    one_after_the_other(stage, nodes, |_, _| ()).await
}

/// The same with the program of the next version; there is no way back. A release cannot pass for its own next version:
/// nothing is done there, and the report says so.
pub(super) async fn rolling_upgrade(stage: &mut Stage) -> anyhow::Result<Injection> {
    if !cfg!(debug_assertions) {
        return Ok(Injection::of(0, "a release has no next version to pass for: not done"));
    }
    let nodes = stage.taken.free().into_iter().filter(|node| !stage.upgraded.contains(node)).collect();
    let upgrade = |stage: &mut Stage, node: NodeId| {
        stage.upgraded.insert(node);
        let environment = stage.environment(node);
        stage.cluster().set_node_environment(node, environment);
    };
    let injection = one_after_the_other(stage, nodes, upgrade).await?;
    let note = format!("{} sites speak version {} now", stage.upgraded.len(), versions::PROTOCOL_VERSION + 1);
    Ok(Injection { notes: vec![note], ..injection })
}

async fn one_after_the_other(
    stage: &mut Stage,
    nodes: Vec<NodeId>,
    while_stopped: impl Fn(&mut Stage, NodeId),
) -> anyhow::Result<Injection> {
    let mut injection = Injection { times: nodes.len() as u32, ..Injection::default() };
    for node in nodes {
        tokio::task::block_in_place(|| stage.cluster().stop_node(node));
        while_stopped(stage, node);
        injection.recoveries.extend(stage.bring_back(&[node]).await?);
    }
    Ok(injection)
}
