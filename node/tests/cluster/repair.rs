//! A node that lacks shares is given them while the others go on.

use std::time::Duration;

use anyhow::Context as _;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::wire::CredentialView;
use warifu_protocol::{Epoch, NodeId};

use crate::cluster::signing::{csr, enrol, until_credential};
use crate::cluster::support::{TestCluster, node_id};

#[tokio::test(flavor = "multi_thread")]
async fn node_absent_from_key_generation_is_repaired() -> anyhow::Result<()> {
    let mut cluster = TestCluster::start_with(5, 3, |policy| policy.ceremony_millis_max = 6_000).await?;
    cluster.stop_node(node_id(4)).await?;
    cluster.algorithm = KeyAlgorithm::Ed25519;
    let credential = enrol(&cluster).await?;
    assert_eq!(credential.holders, [1, 2, 3, 5].map(node_id));
    cluster.rejoin(&[node_id(4)]).await?;
    for node in [2, 4, 5].map(node_id) {
        until_credential(&cluster, node, "completed", |view| view.holders.contains(&node_id(4))).await?;
    }
    let credential = until_credential(&cluster, node_id(1), "completed", |view| view.holders.len() == 5).await?;
    csr(&cluster, &credential, &[2, 4, 5].map(node_id)).await
}

/// Waits for an epoch while something is logged each second: shares grow older by the log's time, which stands still
/// between two entries.
async fn until_epoch(
    cluster: &TestCluster,
    node: NodeId,
    enough: Epoch,
    first_order: u8,
) -> anyhow::Result<CredentialView> {
    let entries = async {
        for id in first_order..first_order + 100 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            cluster.write(node, id).await?;
        }
        anyhow::bail!("never in {enough:?}")
    };
    tokio::select! {
        reached = until_credential(cluster, node, "refreshed", |view| view.epoch >= enough) => reached,
        ended = entries => ended,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_shares_are_refreshed_automatically_under_any_leader() -> anyhow::Result<()> {
    let mut cluster = TestCluster::start_with(5, 3, |policy| {
        (policy.refresh_after_millis, policy.ceremony_millis_max) = (1_000, 4_000)
    })
    .await?;
    cluster.algorithm = KeyAlgorithm::Ed25519;
    enrol(&cluster).await?;
    until_epoch(&cluster, node_id(1), Epoch(2), 2).await?;
    let leader = cluster.until_led(node_id(1)).await?;
    cluster.stop_node(leader).await?;
    let other = (1..=5).map(node_id).find(|node| *node != leader).context("another node")?;
    let before = until_credential(&cluster, other, "there", |_| true).await?;
    // One that was under way when the leader went may still end; a second one was opened by whoever leads now.
    let after = until_epoch(&cluster, other, Epoch(before.epoch.0 + 2), 102).await?;
    let signers: Vec<_> = after.holders.iter().copied().filter(|node| *node != leader).take(3).collect();
    assert_eq!(signers.len(), 3, "{:?}", after.holders);
    Ok(())
}
