//! Faults on the links between nodes. No process is touched.

use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::time::{Instant, sleep};
use warifu_protocol::NodeId;
use warifu_protocol::limits::CRL_CHUNK_BYTES;
use warifu_testkit::Wait;
use warifu_testkit::proxy::{Faults, Flapping, Party, SLOW_BITS_PER_SECOND};

use super::{Injection, named};
use crate::nodes::metric;
use crate::site::bring_large_crl;
use crate::torment::cluster::Cluster;

/// How long a flapping line is up and down.
const UP: Duration = Duration::from_millis(700);
const DOWN: Duration = Duration::from_millis(400);
/// Time for a majority to replace a leader: some elections on a busy machine.
const LEADER_DEADLINE: Duration = Duration::from_secs(60);
/// Size of the CRL that crosses a slow link: five seconds of it.
const CRL_BYTES: u32 = 600_000;
/// How often nodes are asked who leads.
const POLL: Duration = Duration::from_millis(100);

/// The leader hears no other node and is not heard by them; coordinators reach it as before.
pub(super) async fn leader_isolated(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let leader = cluster.leader().await?;
    cluster.among(&[Party::Node(leader)], &Cluster::parties(&cluster.taken.all), Faults::CUT);
    over(cluster, format!("leader {leader}")).await
}

/// The leader reaches one node, which alone reaches two others; the fifth reaches nobody. Coordinators reach all. The
/// one in the middle must lead, and the nodes' pages must show it and nobody else.
pub(super) async fn leader_nearly_alone(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let leader = cluster.leader().await?;
    let drawn = cluster.draw(cluster.taken.all.len(), Some(leader));
    let &[leader, middle, one, other, ..] = drawn.as_slice() else { bail!("{} nodes are free", drawn.len()) };
    let nodes = Cluster::parties(&cluster.taken.all);
    cluster.among(&nodes, &nodes, Faults::CUT);
    cluster.among(&[Party::Node(middle)], &Cluster::parties(&[leader, one, other]), Faults::CLEAR);
    let wait = Wait::at_most(LEADER_DEADLINE).every(POLL);
    loop {
        let mut shown = Vec::new();
        for node in cluster.taken.free() {
            if metric(&cluster.fixture.cluster, node, "warifu_node_raft_leader").await == Some(1.0) {
                shown.push(node);
            }
        }
        if shown == [middle] {
            break;
        }
        wait.pause().await.with_context(|| {
            format!("node {middle} should lead instead of node {leader}, but these nodes claim to: {shown:?}")
        })?;
    }
    let note =
        format!("leader {leader} reached node {middle} only, which led after {:.1} s", wait.elapsed().as_secs_f64());
    over(cluster, note).await
}

/// The nodes fall into two parts; coordinators reach both.
pub(super) async fn split(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let minority = cluster.draw(cluster.taken.spare(), None);
    let majority: Vec<NodeId> = cluster.taken.all.iter().copied().filter(|node| !minority.contains(node)).collect();
    cluster.among(&Cluster::parties(&minority), &Cluster::parties(&majority), Faults::CUT);
    over(cluster, format!("{} | {}", named(&minority), named(&majority))).await
}

/// A node is heard by all and hears nobody.
pub(super) async fn deaf(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let node = cluster.draw_one()?;
    cluster.cut(&cluster.mesh.parties(), &[Party::Node(node)]);
    over(cluster, named(&[node])).await
}

/// A node hears all and is heard by nobody.
pub(super) async fn mute(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let node = cluster.draw_one()?;
    cluster.cut(&[Party::Node(node)], &cluster.mesh.parties());
    over(cluster, named(&[node])).await
}

/// The lines of one node come and go.
pub(super) async fn flapping(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let nodes = cluster.draw(1, None);
    let faults = Faults { flapping: Some(Flapping { up: UP, down: DOWN }), ..Faults::CLEAR };
    cluster.among(&Cluster::parties(&nodes), &cluster.mesh.parties(), faults);
    over(cluster, named(&nodes)).await
}

/// Bad lines to as many nodes as may be away.
pub(super) async fn slow_sites(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let nodes = cluster.draw(cluster.taken.spare(), None);
    cluster.among(&Cluster::parties(&nodes), &cluster.mesh.parties(), Faults::WIDE_AREA);
    over(cluster, named(&nodes)).await
}

/// One node has the slowest link that the manual allows, and a CRL has to cross it.
pub(super) async fn slow_link(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let node = if cluster.dice.permille(500) { cluster.leader().await? } else { cluster.draw_one()? };
    let leads = cluster.status(node).await.is_some_and(|status| status.leader == Some(node));
    let copies = if leads { cluster.taken.all.len() - 1 } else { 0 };
    let write_allowance = Duration::from_secs((8 * CRL_CHUNK_BYTES * copies) as u64) / SLOW_BITS_PER_SECOND;
    cluster.mesh.link_faults().throttle(Party::Node(node), SLOW_BITS_PER_SECOND);
    let since = Instant::now();
    let outcome = match bring_large_crl(&cluster.fixture.cluster, CRL_BYTES).await {
        Ok(()) => format!("a CRL was uploaded within {:.1} s", since.elapsed().as_secs_f64()),
        // Earlier faults may not have healed.
        Err(error) if cluster.is_restless => format!("a CRL upload failed: {error}"),
        Err(error) => return Err(error.context(format!("a CRL, with node {node} on a slow link"))),
    };
    let role = if leads { "leader" } else { "node" };
    Ok(Injection { write_allowance, ..over(cluster, format!("{role} {node}; {outcome}")).await? })
}

/// Each directed pair has faults of its own, and some are cut: nobody promises that enough nodes hear each other
/// meanwhile.
pub(super) async fn storm(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let (parties, from) = (cluster.mesh.parties(), Instant::now());
    for one in &parties {
        for other in parties.iter().filter(|other| *other != one) {
            let mut below = |most| cluster.dice.below(most);
            let faults = Faults {
                loss_permille: below(300) as u32,
                duplicate_permille: below(300) as u32,
                reorder_permille: below(300) as u32,
                hold: Duration::from_millis(below(100)),
                delay: Duration::from_millis(below(200)),
                jitter: Duration::from_millis(below(100)),
                cut: below(10) == 0,
                flapping: None,
            };
            cluster.mesh.link_faults().set(*one, *other, faults);
        }
    }
    let mut injection = over(cluster, "every line").await?;
    injection.excused.push((from, Instant::now()));
    Ok(injection)
}

/// The leader does not hear other nodes, or is not heard by them.
pub(super) async fn one_way(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let (leader, is_deaf) = (cluster.leader().await?, cluster.dice.permille(500));
    let (alone, all) = ([Party::Node(leader)], Cluster::parties(&cluster.taken.all));
    if is_deaf {
        cluster.cut(&all, &alone)
    } else {
        cluster.cut(&alone, &all)
    }
    over(cluster, format!("leader {leader} {}", if is_deaf { "hears nobody" } else { "is heard by nobody" })).await
}

pub(super) async fn everywhere(cluster: &mut Cluster, faults: Faults) -> anyhow::Result<Injection> {
    cluster.everywhere(faults);
    over(cluster, "every line").await
}

/// Holds for twice the usual time, and clears up.
async fn over(cluster: &mut Cluster, note: impl Into<String>) -> anyhow::Result<Injection> {
    sleep(cluster.hold * 2).await;
    cluster.mesh.link_faults().clear();
    if cluster.is_restless {
        return Ok(Injection::of(1, note));
    }
    let healed = cluster.until_all_serve().await?;
    Ok(Injection::of(1, note).healed_after(healed))
}
