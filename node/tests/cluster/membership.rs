//! Nodes found a cluster, confirm each other, order commands, and come back after a stop.

use crate::cluster::support::{TestCluster, copy_directory, fails, node_id};
use warifu_protocol::{Command, Policy};

#[tokio::test(flavor = "multi_thread")]
async fn node_with_missing_new_or_old_store_is_refused() -> anyhow::Result<()> {
    let mut cluster = TestCluster::start(3, 2).await?;
    let victim = node_id(3);
    let data = cluster.config(victim).node.data.clone();
    let copy = cluster.path("yesterday");
    cluster.stop_node(victim).await?;
    copy_directory(&data, &copy)?;
    cluster.rejoin(&[victim]).await?;
    cluster.stop_node(victim).await?;

    std::fs::remove_dir_all(&data)?;
    cluster.start_fails(victim, "repair the node by order").await?;
    cluster.delete_markers(victim);
    cluster.start_node(victim, true);
    fails(cluster.ended_node(victim).await, "a different store")?;
    std::fs::remove_dir_all(&data)?;
    copy_directory(&copy, &data)?;
    cluster.start_fails(victim, "older than the cluster remembers").await?;
    // Trying again and again does not wear the check down.
    for _ in 0..3 {
        cluster.start_node(victim, false);
        cluster.ended_node(victim).await.expect_err("refuses to join");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_proposal_after_lost_quorum() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy { clock_skew_millis_max: 1_500, ..Policy::default() })?;
    cluster.keep_leader();
    cluster.start_all().await?;
    let leader = cluster.until_led(node_id(1)).await?;
    let others: Vec<_> = (1..=3).map(node_id).filter(|node| *node != leader).collect();
    cluster.stop_nodes(&others).await?;
    // It comes into the leader's log, and nowhere else.
    cluster.propose(leader, Command::Order(cluster.new_clinic(1))).await.expect_err("nobody else is there");
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    // It is confirmed only when its start is committed, after everything that waits.
    cluster.rejoin(&others[..1]).await?;
    cluster.write(leader, 2).await.map(drop)
}
