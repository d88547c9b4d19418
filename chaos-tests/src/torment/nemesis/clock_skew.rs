//! A node's wall clock is ahead or behind from its start, slightly or by more than the cluster tolerates. A node that
//! is ahead within the allowed skew is made leader, and the others must not follow it into the future.

use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{Instant, sleep};
use warifu_protocol::NodeId;
use warifu_testkit::Wait;

use super::{Injection, NOT_DONE};
use crate::torment::cluster::Cluster;

/// Milliseconds that a clock is off: by what the dating of entries bears, by more, and by more than the policy's skew,
/// which takes the node away.
const OFFSETS: [i64; 6] = [400, 1_500, 20_000, -20_000, 600_000, -600_000];
/// A node whose clock is ahead by more is not made to lead: no other follows it at all.
const LEADS_MILLIS_MAX: i64 = 30_000;
/// Leaders that are killed until the node leads. It and three others are equally likely to be elected.
const LEADERS_MAX: u32 = 12;
/// From the end of one leader to the next.
const ELECTION_DEADLINE: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

pub(super) async fn strike(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let node = cluster.draw_one()?;
    let offset = *cluster.dice.pick(&OFFSETS).context("there are offsets")?;
    cluster.kill(&[node]);
    cluster.machines[&node].set_clock(offset)?;
    cluster.start(&[node])?;
    let mut notes = Vec::new();
    if (1..=LEADS_MILLIS_MAX).contains(&offset) {
        notes.push(lead(cluster, node).await?);
    }
    sleep(cluster.hold * 2).await;
    let seen = match cluster.status(node).await {
        Some(status) if status.confirmed => format!("it gave {} shares", status.shares_given),
        Some(status) => status.reasons.join("; "),
        None => "it did not respond".to_owned(),
    };
    cluster.kill(&[node]);
    cluster.machines[&node].set_clock(0)?;
    let recoveries = cluster.bring_back(&[node]).await?;
    notes.insert(0, format!("node {node} off by {offset} ms: {seen}"));
    Ok(Injection { times: 1, notes, ..Injection::default() }.recovered(recoveries))
}

/// Kills leaders until `node` leads, as it says itself. That it never does is no failure, since elections go by chance,
/// but the report must have it.
async fn lead(cluster: &mut Cluster, node: NodeId) -> anyhow::Result<String> {
    cluster.until_serving(&[node], Instant::now()).await?;
    for killed in 0..LEADERS_MAX {
        match next_leader(cluster, node, None).await {
            Some(leader) if leader == node => return Ok(format!("it led after {killed} others were killed")),
            Some(leader) if cluster.taken.has(leader) => {
                return Ok(never_led(&format!("node {leader} led, which is affected by another fault")));
            }
            None => return Ok(never_led(&format!("it saw no leader for {ELECTION_DEADLINE:?}"))),
            Some(leader) => {
                cluster.kill(&[leader]);
                // One that nobody follows leads for seconds only: looked for before anything else.
                let next = next_leader(cluster, node, Some(leader)).await;
                cluster.bring_back(&[leader]).await?;
                if next == Some(node) {
                    return Ok(format!("it led after {} others were killed", killed + 1));
                }
                // Raft draws how long it waits before it stands for election, and keeps that until it has stood. Who
                // drew a long time would lose every election to those that were killed, and draw anew.
                cluster.kill(&[node]);
                cluster.start(&[node])?;
                cluster.until_serving(&[node], Instant::now()).await?;
            }
        }
    }
    Ok(never_led(&format!("it was not elected in {LEADERS_MAX} elections")))
}

/// In words by which the report knows what was not done.
fn never_led(why: &str) -> String {
    format!("{why}: to lead with a fast clock was {NOT_DONE}")
}

/// The leader as `node` sees it, once it is another than the `last`.
async fn next_leader(cluster: &Cluster, node: NodeId, last: Option<NodeId>) -> Option<NodeId> {
    let wait = Wait::at_most(ELECTION_DEADLINE).every(POLL);
    loop {
        let seen = cluster.status(node).await.and_then(|status| status.leader);
        if seen.is_some() && seen != last {
            return seen;
        }
        wait.pause().await.ok()?;
    }
}
