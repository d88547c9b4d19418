//! Shares that a disk has corrupted or lost are detected in the background, reported as lost, and repaired.

use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use redb::{ReadableDatabase as _, ReadableTable as _, TableDefinition};
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{AuditEvent, NodeId};
use warifu_testkit::{for_both_algorithms, until};

use crate::cluster::signing::{csr, enrolled_with, until_credential, until_generated_at};
use crate::cluster::support::{TestCluster, node_id};

const SHARES: TableDefinition<'static, &[u8], &[u8]> = TableDefinition::new("shares");

/// What a disk makes of a sealed share; `None` forgets it.
type Change = fn(Vec<u8>) -> Option<Vec<u8>>;

/// What the disk of a stopped node does to its share.
fn spoil(data: &Path, change: Change) -> anyhow::Result<()> {
    let database = redb::Database::open(data.join("local.redb"))?;
    let (key, sealed) = {
        let table = database.begin_read()?.open_table(SHARES)?;
        let (key, sealed) = table.first()?.context("a share")?;
        (key.value().to_vec(), sealed.value().to_vec())
    };
    let write = database.begin_write()?;
    {
        let mut table = write.open_table(SHARES)?;
        match change(sealed) {
            Some(sealed) => drop(table.insert(key.as_slice(), sealed.as_slice())?),
            None => drop(table.remove(key.as_slice())?),
        }
    }
    Ok(write.commit()?)
}

/// How often the log of this node has taken somebody's word that shares are lost.
async fn losses(cluster: &TestCluster, node: NodeId) -> anyhow::Result<usize> {
    let is_loss = |event: &AuditEvent| matches!(event, AuditEvent::EntryApplied { kind, refusal: None, .. } if kind == "shares-lost");
    Ok(cluster.events(node).await?.iter().filter(|event| is_loss(event)).count())
}

async fn damaged(cluster: &TestCluster, node: NodeId) -> anyhow::Result<u64> {
    match admin::ask(&cluster.config(node).admin_socket(), &AdminRequest::Kek).await? {
        AdminReply::Kek(status) => Ok(status.damaged_shares),
        other => bail!("{other:?}"),
    }
}

for_both_algorithms!(a_share_that_is_damaged_or_gone_is_found_said_to_be_lost_and_repaired);
async fn a_share_that_is_damaged_or_gone_is_found_said_to_be_lost_and_repaired(
    algorithm: KeyAlgorithm,
) -> anyhow::Result<()> {
    let (mut cluster, credential) = enrolled_with(algorithm, 3, 2).await?;
    let all = [1, 2, 3].map(node_id);
    until_generated_at(&cluster, &all).await?;
    let flip: Change = |mut sealed| {
        *sealed.last_mut()? ^= 1;
        Some(sealed)
    };
    let forget: Change = |_| None;
    for (round, (victim, change)) in [(node_id(2), flip), (node_id(3), forget)].into_iter().enumerate() {
        cluster.stop_node(victim).await?;
        spoil(&cluster.config(victim).node.data, change)?;
        cluster.start_node(victim, false);
        cluster.until_confirmed(&[victim]).await?;
        // Nobody asks it to sign.
        until("said to be lost", async || Ok(losses(&cluster, node_id(1)).await? > round)).await?;
        let said = losses(&cluster, node_id(1)).await?;
        ensure!(said == round + 1, "said once, in the log of all: {said} losses in round {round}");
        for node in [node_id(1), victim] {
            until_credential(&cluster, node, "whole again", |view| view.holders == all).await?;
        }
        csr(&cluster, &credential, &[node_id(1), victim]).await?;
        let left = damaged(&cluster, victim).await?;
        ensure!(left == 0, "a whole one is in its place: node {victim} counts {left} damaged");
    }
    let named = |event: &AuditEvent| matches!(event, AuditEvent::ShareDamaged { credential: named, .. } if *named == credential.credential);
    ensure!(cluster.events(node_id(2)).await?.iter().any(named), "the site's own record names what was damaged");
    Ok(())
}
