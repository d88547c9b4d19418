//! A node's disk hangs or crawls, and then goes on as if nothing had been. The node must name it meanwhile.

use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{Instant, sleep};
use warifu_protocol::NodeId;

use super::{Injection, end_darkness, lasting, named};
use crate::half_faults::{Part, Stall, Store};
use crate::site::bring_large_crl;
use crate::torment::checker::Culprit;
use crate::torment::cluster::Cluster;

/// Long enough for the node's alarm, and too short for a leader to count as stalled by one write.
pub(super) const CRAWL: Stall = Stall::Slow(Duration::from_secs(3));
/// The time for which a leader may stall before it hands over.
const HANDOVER_AFTER: Duration = Duration::from_secs(5);
const STORES: [Store; 4] = [Store::State, Store::RaftLog, Store::AuditLog, Store::Journal];
/// A crawling disk is named only in the last second of each write.
const POLL: Duration = Duration::from_millis(250);

/// Stalls each store in turn, at the leader or at a follower.
pub(super) async fn each_store(cluster: &mut Cluster, stall: Stall) -> anyhow::Result<Injection> {
    let mut injection = Injection::default();
    for store in STORES {
        let leader = cluster.leader().await?;
        let follower = cluster.draw(2, Some(leader)).pop().context("there are followers")?;
        let (node, role) = if cluster.dice.permille(500) { (leader, "the leader") } else { (follower, "a follower") };
        if node == leader {
            injection.write_allowance = HANDOVER_AFTER;
        }
        let (culprit, calls) = stall_for_a_while(cluster, node, store, stall).await?;
        injection.times += u32::from(calls > 0);
        injection.notes.push(format!("{}, {role}, held up {calls} call(s)", culprit.part));
        injection.culprits.push(culprit);
        injection = injection.healed_after(cluster.until_all_serve().await?);
    }
    Ok(injection)
}

/// As many nodes as may be away are down, and the audit log of another one hangs. The nodes that are down are the
/// obvious explanation, and the lights must not stop at them.
pub(super) async fn last_signer(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let mut down = cluster.draw(cluster.taken.all.len() - cluster.taken.threshold + 1, None);
    let node = down.pop().context("there are nodes")?;
    cluster.kill(&down);
    let killed = Instant::now();
    let (culprit, _) = stall_for_a_while(cluster, node, Store::AuditLog, Stall::Hang).await?;
    let note = format!("{} down, and {} hanging", named(&down), culprit.part);
    let mut injection = end_darkness(cluster, &down, killed, note).await?;
    let healed = cluster.until_all_serve().await?;
    injection.dark = vec![(culprit.from, culprit.until)];
    (injection.excused, injection.returning) = (vec![(killed, Instant::now())], None);
    injection.culprits.push(culprit);
    Ok(injection.healed_after(healed))
}

/// Returns the stall, and how many calls have met it.
async fn stall_for_a_while(
    cluster: &mut Cluster,
    node: NodeId,
    store: Store,
    stall: Stall,
) -> anyhow::Result<(Culprit, u64)> {
    let (part, machine) = (Part::Disk(node, store), &cluster.machines[&node]);
    machine.stall(store, stall)?;
    let from = Instant::now();
    let end = from + lasting(cluster);
    // Neither documents nor logins are journalled, but the number of a new CRL is.
    let write =
        async { if store == Store::Journal { bring_large_crl(&cluster.fixture.cluster, 0).await } else { Ok(()) } };
    let watch = async {
        let mut is_named = false;
        while Instant::now() < end {
            is_named = is_named || part.is_named_in(&cluster.lights.read().await);
            sleep(POLL).await;
        }
        is_named
    };
    let (written, is_named) = tokio::join!(write, watch);
    let until = Instant::now();
    let calls = machine.end_stall()?;
    written.with_context(|| format!("a CRL, while {part} stalls"))?;
    if calls > 0 {
        cluster.told.look(is_named, || format!("node {node} does not report that {part} stalls"));
    }
    Ok((Culprit { part, from, until }, calls))
}
