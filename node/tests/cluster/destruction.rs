//! Destruction of revoked keys by policy on full nodes, checked against an attacker who takes their disks and backups.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use warifu_node::daemon::admin::AdminRequest;
use warifu_node::disk::kek::FileKek;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    CredentialId, Enrolment, NodeId, OrderCommand, Policy, StopCommand, StopKind, check_gone, check_receipts,
};
use warifu_testkit::until;

use crate::cluster::keys::give_key;
use crate::cluster::signing::{CREDENTIAL, doctor, enrol, until_credential, until_generated_at};
use crate::cluster::stops::{gone, must_obey};
use crate::cluster::support::{TestCluster, node_id};
use crate::support::thief::Thief;

const DELAY_MILLIS: u64 = 2_000;

/// How often the credential's share opens in everything that lies in these places, with the key-encryption key as it is
/// now.
fn shares_found(cluster: &TestCluster, node: NodeId, places: &[PathBuf]) -> anyhow::Result<usize> {
    let kek = FileKek::open(&cluster.config(node).kek_directory())?;
    // The last place is a backup. It ends with its only share, after that share's length, and a digest.
    let backup = std::fs::read(places.last().context("a backup")?)?;
    let end = backup.len() - 32;
    let stated = |at: usize| usize::from(u16::from_be_bytes([backup[at - 2], backup[at - 1]]));
    let lengths = (2..end).filter(|at| stated(*at) == end - at).map(stated).collect();
    let places: Vec<_> = places.iter().map(PathBuf::as_path).collect();
    let thief = Thief::of(cluster.genesis.cluster(), node, lengths, &places);
    let keys = thief.record_keys(&kek, &thief.wrapped_keys());
    assert!(!keys.is_empty(), "the key-encryption key opens something");
    Ok(thief.shares(&keys, &[CREDENTIAL], 2).values().sum())
}

async fn backup(cluster: &mut TestCluster, node: NodeId) -> anyhow::Result<PathBuf> {
    let out = cluster.path(&format!("backup-{node}"));
    assert_eq!(cluster.back_up_shares(node, &out).await?.shares, 1);
    Ok(out)
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_destroys_revoked_keys_at_every_node() -> anyhow::Result<()> {
    let delayed = |policy: &mut Policy| policy.destroy_after_revocation_millis = Some(DELAY_MILLIS);
    let mut cluster = TestCluster::start_with(3, 2, delayed).await?;
    enrol(&cluster).await?;
    let all = [node_id(1), node_id(2), node_id(3)];
    until_generated_at(&cluster, &all).await?;
    let mut backups = Vec::new();
    for node in all {
        let made = backup(&mut cluster, node).await?;
        assert_eq!(shares_found(&cluster, node, std::slice::from_ref(&made))?, 1, "a backup and the KEK are a share");
        backups.push(made);
    }

    let order = cluster.order(2, OrderCommand::Revoke { credential: CREDENTIAL }, 2);
    let stop = StopCommand::Order(order.clone());
    cluster.apply_order(node_id(1), order).await?;
    let revoked =
        until_credential(&cluster, node_id(1), "revoked", |view| view.state == CredentialState::Revoked).await?;
    assert!(revoked.destroy_at.is_some(), "whoever looks is told when");
    let mut receipts = Vec::new();
    for node in all {
        receipts.push(must_obey(&cluster, node, &stop).await?);
    }
    let (id, nodes) = (cluster.genesis.cluster(), &cluster.genesis.body().nodes);
    assert!(receipts.iter().all(|receipt| receipt.body.kind == StopKind::Revoke), "{receipts:?}");
    assert_eq!(check_receipts(id, nodes, &stop, &receipts)?, BTreeSet::from(all));

    // Whatever is logged next settles it, once its time has come.
    tokio::time::sleep(Duration::from_millis(DELAY_MILLIS)).await;
    cluster.write(node_id(2), 3).await?;
    for node in all {
        until_credential(&cluster, node, "destroyed", |view| view.state == CredentialState::Destroyed).await?;
        let gone = gone(&cluster, node, stop.id()).await?;
        check_gone(id, nodes, &stop, &gone)?;
        assert_eq!(gone.body.destroyed, [1]);
    }
    for (node, made) in all.into_iter().zip(backups) {
        cluster.stop_node(node).await?;
        let data = cluster.config(node).node.data.clone();
        let found = shares_found(&cluster, node, &[data, made])?;
        assert_eq!(found, 0, "node {node}: nothing opens, on its disk or in its backup");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn later_destructions_of_a_day_share_one_rotation() -> anyhow::Result<()> {
    let (mut cluster, node) = (TestCluster::found(3, 2, Policy::default())?, node_id(1));
    cluster.serve_pages(node)?;
    cluster.start_all().await?;
    let is_deferred =
        async |cluster: &TestCluster| anyhow::Ok(cluster.metric(node, "warifu_node_shredding_deferred").await? == 1);
    let destroy = async |cluster: &TestCluster, number: u8| {
        let credential = CredentialId::new([number; 16]);
        give_key(cluster, number, Enrolment { credential, ..doctor()? }).await?;
        let order = cluster.order(10 + number, OrderCommand::Destroy { credential }, 2);
        let stop = StopCommand::Order(order.clone());
        cluster.apply_order(node, order).await?;
        cluster.send_stop(node, &stop).await?;
        anyhow::Ok(stop.id())
    };
    assert_eq!(gone(&cluster, node, destroy(&cluster, 1).await?).await?.body.destroyed, [1]);
    let second = destroy(&cluster, 2).await?;
    until("the rotation is deferred", async || is_deferred(&cluster).await).await?;
    let third = destroy(&cluster, 3).await?;
    cluster.restart(node).await?;
    cluster.until_confirmed(&[node]).await?;
    until("the wait outlasts a restart", async || is_deferred(&cluster).await).await?;
    cluster.ask(node, AdminRequest::RotateKek).await?;
    let [second, third] = [gone(&cluster, node, second).await?, gone(&cluster, node, third).await?];
    assert_eq!(second.body.at, third.body.at);
    assert!(!is_deferred(&cluster).await?);
    Ok(())
}
