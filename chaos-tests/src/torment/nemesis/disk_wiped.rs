//! A node loses disk and keys and is admitted on an empty store by order; its shares are repaired.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Injection;
use crate::command::Progress;
use crate::site::{lose_disk, replace_store};
use crate::torment::cluster::Cluster;

/// Time for order, confirmation and repair.
const DEADLINE: Duration = Duration::from_secs(120);

pub(super) async fn strike(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let candidates: Vec<_> = cluster.taken.free().into_iter().filter(|node| !cluster.replaced.contains(node)).collect();
    let Some(node) = cluster.dice.pick(&candidates).copied() else {
        return Ok(Injection::of(0, "every node was replaced before: not done again"));
    };
    let disk = lose_disk(cluster.local(), node)?;
    cluster.lost.push((node, disk));
    sleep(cluster.hold).await;
    replace_store(cluster.local(), node).await?;
    cluster.replaced.insert(node);
    let started = Instant::now();
    let count = cluster.fixture.bulk(Progress("torment"), DEADLINE).until_repaired(node).await?;
    let repaired = started.elapsed();
    cluster.until_serving(&[node], started).await?;
    let note = format!(
        "node {node} on an empty store; {count} shares repaired {:.1} s after its start",
        repaired.as_secs_f64()
    );
    Ok(Injection::of(1, note).healed_after(started.elapsed()))
}
