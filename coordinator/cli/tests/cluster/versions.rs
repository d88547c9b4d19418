//! Two versions in one cluster: signing continues during a rolling upgrade, and a binary that is too old reports it.

use std::ffi::OsString;

use anyhow::Context as _;
use warifu_protocol::{LOG_ENTRY_VERSION, NodeId, versions};
use warifu_testkit::{node, until};
use warifu_trial::cluster::LocalCluster;

use crate::cluster::commands::newest_applied;
use crate::cluster::{READY, running};
use crate::released::{With, must_run};

#[test]
#[ignore = "needs WARIFU_RELEASED and a release run"]
fn no_document_or_login_fails_in_a_rolling_upgrade_from_the_last_release() {
    must_run("upgrade-6e432e56", With::LastRelease);
}

/// The environment of the program of the next version.
fn next() -> Vec<(OsString, OsString)> {
    vec![(versions::VARIABLE.into(), "next".into())]
}

fn install(cluster: &mut LocalCluster, id: NodeId, program: Vec<(OsString, OsString)>) -> anyhow::Result<()> {
    tokio::task::block_in_place(|| cluster.stop_node(id));
    cluster.set_node_environment(id, program);
    Ok(cluster.start_node(id)?)
}

/// Replaces a site's program by the next, and waits until it is confirmed.
async fn upgrade(cluster: &mut LocalCluster, id: NodeId) -> anyhow::Result<()> {
    install(cluster, id, next())?;
    Ok(cluster.wait_ready(READY).await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn program_older_than_log_applies_nothing() -> anyhow::Result<()> {
    let mut run = running().await?;
    let cluster = &mut run.cluster;
    upgrade(cluster, node(1)).await?;
    upgrade(cluster, node(2)).await?;
    // Node 2 is away while the last site goes over, and comes back with the older program.
    cluster.kill_node(node(2));
    upgrade(cluster, node(3)).await?;
    cluster.publish_crls(2).await?;
    cluster.set_node_environment(node(2), Vec::new());
    cluster.start_node(node(2))?;
    let (says, knows) = (format!("uses log version {}", LOG_ENTRY_VERSION + 1), format!("up to {LOG_ENTRY_VERSION};"));
    let reasons = async || cluster.node_status(node(2)).await.map(|told| told.reasons).unwrap_or_default();
    let says_so = |reason: &String| reason.contains(&says) && reason.contains(&knows);
    until("the older program says what it lacks", async || Ok(reasons().await.iter().any(says_so))).await?;
    // It may still apply what was proposed under the older version, but not these entries.
    cluster.publish_crls(3).await?;
    let logged = newest_applied(cluster, [1, 3].map(node)).await?;
    let later = cluster.node_status(node(2)).await.context("it stays up")?;
    assert!(!later.confirmed && later.applied < logged, "it has followed the others to {logged}: {later:?}");
    let log = std::fs::read_to_string(cluster.node_directory(node(2)).join("log"))?;
    let warned = log.lines().filter(|line| line.contains("uses a protocol version that is not spoken here")).count();
    assert!((1..=60).contains(&warned), "newer peers are named once for each connection, not {warned} times");

    upgrade(cluster, node(2)).await?;
    install(cluster, node(2), Vec::new())?;
    until("the older program ends on a newer state", async || Ok(cluster.check_node(node(2)).is_err())).await?;
    let log = std::fs::read_to_string(cluster.node_directory(node(2)).join("log"))?;
    let last = log
        .rfind("binary was downgraded")
        .and_then(|place| log.get(place..))
        .context("it says why it does not start")?;
    assert!(last.contains(&says) && last.contains(&knows), "{last}");
    Ok(())
}
