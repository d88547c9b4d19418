//! Shares that a disk has corrupted or lost are detected in the background, reported as lost, and repaired.

use anyhow::ensure;

use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{AuditEvent, NodeId};
use warifu_testkit::{for_both_algorithms, until};

use crate::cluster::kek::custody;
use crate::cluster::signing::{csr, enrolled_with, until_credential, until_generated_at};
use crate::cluster::support::{TestCluster, node_id};
use crate::support::stores::change_share;

/// What a disk makes of a sealed share; `None` forgets it.
type Change = fn(Vec<u8>) -> Option<Vec<u8>>;

/// How often the log of this node has taken somebody's word that shares are lost.
async fn losses(cluster: &TestCluster, node: NodeId) -> anyhow::Result<usize> {
    let is_loss = |event: &AuditEvent| matches!(event, AuditEvent::EntryApplied { kind, refusal: None, .. } if kind == "shares-lost");
    Ok(cluster.events(node).await?.iter().filter(|event| is_loss(event)).count())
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
        change_share(&cluster.config(victim).local_store(), 0, change)?;
        cluster.rejoin(&[victim]).await?;
        // Nobody asks it to sign.
        until("said to be lost", async || Ok(losses(&cluster, node_id(1)).await? > round)).await?;
        let said = losses(&cluster, node_id(1)).await?;
        ensure!(said == round + 1, "said once, in the log of all: {said} losses in round {round}");
        for node in [node_id(1), victim] {
            until_credential(&cluster, node, "whole again", |view| view.holders == all).await?;
        }
        csr(&cluster, &credential, &[node_id(1), victim]).await?;
        let left = custody(&cluster, victim).await?.damaged_shares;
        ensure!(left == 0, "a whole one is in its place: node {victim} counts {left} damaged");
    }
    let named = |event: &AuditEvent| matches!(event, AuditEvent::ShareDamaged { credential: named, .. } if *named == credential.credential);
    ensure!(cluster.events(node_id(2)).await?.iter().any(named), "the site's own record names what was damaged");
    Ok(())
}
