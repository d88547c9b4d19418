//! Readings of a cluster's running nodes, and waits for them.

use std::time::Duration;

use anyhow::Context as _;
use warifu_measure::{Memory, processor_seconds};
use warifu_protocol::NodeId;
use warifu_protocol::wire::NodeStatus;
use warifu_testkit::{Wait, http, metric_value};
use warifu_trial::cluster::LocalCluster;

/// Time for any one step of a node with 800,000 keys on a busy machine.
pub(crate) const STEP_DEADLINE: Duration = Duration::from_secs(1_800);
pub(crate) const POLL: Duration = Duration::from_millis(200);
const ANSWER_DEADLINE: Duration = Duration::from_secs(15);

/// The nodes of the genesis, running or not.
pub(crate) fn founders(cluster: &LocalCluster) -> Vec<NodeId> {
    cluster.genesis().body().nodes.iter().map(|entry| entry.id).collect()
}

/// Starts the daemons that do not run, and waits until all may sign.
pub(crate) async fn start_stopped(cluster: &mut LocalCluster) -> anyhow::Result<()> {
    cluster.start()?;
    Ok(cluster.wait_ready(STEP_DEADLINE).await?)
}

/// The status of a node that is in the newest term.
pub(crate) async fn newest_status(cluster: &LocalCluster) -> anyhow::Result<NodeStatus> {
    let statuses = futures::future::join_all(cluster.running().map(|node| cluster.node_status(node))).await;
    statuses.into_iter().flatten().max_by_key(|status| status.term).context("no node responds")
}

/// Waits for a leader, and returns it before the other founders.
pub(crate) async fn leader_first(cluster: &mut LocalCluster) -> anyhow::Result<Vec<NodeId>> {
    let look = async |cluster: &LocalCluster| {
        // The others still name a leader that was killed.
        let leader = newest_status(cluster).await.ok()?.leader?;
        cluster.node_status(leader).await?.leader.filter(|named| *named == leader)
    };
    let (leader, mut nodes) = (until(cluster, "a leader", POLL, look).await?, founders(cluster));
    nodes.sort_by_key(|node| *node != leader);
    Ok(nodes)
}

/// Returns the seconds until a node may sign. It has then applied the log up to its own start.
pub(crate) async fn until_confirmed(cluster: &mut LocalCluster, node: NodeId, poll: Duration) -> anyhow::Result<f64> {
    let since = std::time::Instant::now();
    let look = async |cluster: &LocalCluster| cluster.node_status(node).await.filter(|status| status.confirmed);
    until(cluster, &format!("node {node} is confirmed"), poll, look).await?;
    Ok(since.elapsed().as_secs_f64())
}

/// Waits until every founder has applied everything that any has in its log. Returns the index of that entry.
pub(crate) async fn until_level(cluster: &LocalCluster, deadline: Duration) -> anyhow::Result<u64> {
    let wait = Wait::at_most(deadline).every(POLL);
    loop {
        let mut places = Vec::new();
        for node in founders(cluster) {
            places.push(cluster.node_status(node).await.map(|status| (status.applied, status.last_log)));
        }
        if let Some((index, _)) = places[0]
            && places.iter().all(|place| *place == Some((index, index)))
        {
            return Ok(index);
        }
        let what = || format!("the nodes do not converge on one entry; their applied and last indices are {places:?}");
        wait.pause().await.with_context(what)?;
    }
}

pub(crate) async fn until_metric(
    cluster: &mut LocalCluster,
    node: NodeId,
    name: &str,
    is_reached: impl Fn(f64) -> bool,
) -> anyhow::Result<f64> {
    let look = async |cluster: &LocalCluster| metric(cluster, node, name).await.filter(|value| is_reached(*value));
    until(cluster, &format!("{name} at node {node}"), POLL, look).await
}

/// Looks until there is something. It fails at once if a process has ended.
pub(crate) async fn until<T>(
    cluster: &mut LocalCluster,
    what: &str,
    poll: Duration,
    look: impl AsyncFn(&LocalCluster) -> Option<T>,
) -> anyhow::Result<T> {
    let wait = Wait::at_most(STEP_DEADLINE).every(poll);
    loop {
        if let Some(found) = look(cluster).await {
            return Ok(found);
        }
        cluster.check_processes()?;
        wait.pause().await.with_context(|| format!("not in time: {what}"))?;
    }
}

/// The processor seconds of all running nodes together.
pub(crate) fn processor_time(cluster: &LocalCluster) -> anyhow::Result<f64> {
    let of_node = |node| cluster.node_process(node).and_then(processor_seconds).context("a node has ended");
    cluster.running().map(of_node).sum()
}

/// The memory of each running node.
pub(crate) fn memory(cluster: &LocalCluster) -> anyhow::Result<Vec<Memory>> {
    cluster.running().filter_map(|node| cluster.node_process(node)).map(Memory::of).collect()
}

/// A gauge or counter of a node, if it answers.
pub(crate) async fn metric(cluster: &LocalCluster, node: NodeId, name: &str) -> Option<f64> {
    metric_value(&node_page(cluster, node, "/metrics").await?, name)
}

/// Returns the response, with its headers, to a `GET` at a node's HTTP address, or `None` if the node does not respond.
pub async fn node_page(cluster: &LocalCluster, node: NodeId, path: &str) -> Option<String> {
    Some(tokio::time::timeout(ANSWER_DEADLINE, http::get(cluster.node_http(node)?, path)).await.ok()?.ok()?.text())
}
