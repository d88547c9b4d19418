//! Nodes found a cluster, confirm each other, order commands, and come back after a stop.

use anyhow::Context as _;

use crate::cluster::support::{TestCluster, name, node_id};
use warifu_protocol::{Command, OrderCommand, Policy};

#[tokio::test(flavor = "multi_thread")]
async fn node_with_missing_new_or_old_store_is_refused() -> anyhow::Result<()> {
    let mut cluster = TestCluster::start(3, 2).await?;
    let victim = node_id(3);
    let data = cluster.config(victim).node.data.clone();
    let copy = cluster.directory.path().join("yesterday");
    cluster.stop_node(victim).await?;
    copy_directory(&data, &copy)?;
    cluster.start_node(victim, false);
    cluster.until_confirmed(&[victim]).await?;
    cluster.stop_node(victim).await?;

    std::fs::remove_dir_all(&data)?;
    for (found, says) in [(false, "repair the node by order"), (true, "a different store")] {
        if found {
            cluster.delete_markers(victim);
        }
        cluster.start_node(victim, found);
        let error = cluster.ended_node(victim).await.expect_err("refuses to start");
        assert!(format!("{error:#}").contains(says), "{error:#}");
    }
    std::fs::remove_dir_all(&data)?;
    copy_directory(&copy, &data)?;
    cluster.start_node(victim, false);
    let error = cluster.ended_node(victim).await.expect_err("refuses to join");
    assert!(format!("{error:#}").contains("older than the cluster remembers"), "{error:#}");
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
    let leader =
        cluster.until(node_id(1), "led", |status| status.leader.is_some()).await?.leader.context("a leader")?;
    let others: Vec<_> = (1..=3).map(node_id).filter(|node| *node != leader).collect();
    for node in &others {
        cluster.stop_node(*node).await?;
    }
    let clinic = |id: u8| OrderCommand::EnrolFacility { facility: name(&format!("clinic-{id}")) };
    // It comes into the leader's log, and nowhere else.
    cluster.propose(leader, Command::Order(cluster.order(1, clinic(1), 1))).await.expect_err("nobody else is there");
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    cluster.start_node(others[0], false);
    // It is confirmed only when its start is committed, after everything that waits.
    cluster.until_confirmed(&others[..1]).await?;
    cluster.write(leader, 2).await.map(drop)
}

pub(crate) fn copy_directory(from: &std::path::Path, to: &std::path::Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else if entry.file_type()?.is_file() {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
