//! The effect of roster changes on votes and shares: a replaced store, a removed node and an added node.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{CredentialView, OrderCall, SignAnswer};
use warifu_protocol::{Epoch, NodeEntry, NodeId, Order, Refusal, verify_roster_chain};
use warifu_testkit::{eventually, for_both_algorithms, until};

use crate::cluster::calls::CALL;
use crate::cluster::keys::answer;
use crate::cluster::roster::{admin_status, export, lose_and_replace, must_in_time, roster};
use crate::cluster::signing::{csr, csr_item, enrolled_with, until_credential, until_generated_at};
use crate::cluster::support::{TestCluster, fails, node_id};

/// Waits until each of these nodes sees that exactly these hold shares of this epoch. An RSA key may have a later
/// one, since every change of its nodes or stores refreshes it.
async fn until_held(cluster: &TestCluster, at: &[NodeId], epoch: Epoch, by: &[u8]) -> anyhow::Result<CredentialView> {
    let by: Vec<_> = by.iter().copied().map(node_id).collect();
    let fits = |found| found == epoch || (cluster.algorithm == KeyAlgorithm::Rsa && found > epoch);
    let mut seen = None;
    for node in at {
        let what = format!("held by {by:?} in {epoch:?} at node {node}");
        seen = Some(until_credential(cluster, *node, &what, |view| fits(view.epoch) && view.holders == by).await?);
    }
    seen.context("a node to ask")
}

/// Starts the fifth site, which an order has admitted to these, with the roster that node 1 exports.
async fn join(cluster: &mut TestCluster, five: &[NodeEntry]) -> anyhow::Result<()> {
    let file = cluster.path("roster.json");
    assert_eq!(verify_roster_chain(&cluster.genesis, &export(cluster, 1, &file).await?)?.nodes, five);
    cluster.know(five);
    cluster.config_mut(node_id(5)).node.roster = Some(file);
    cluster.start_node(node_id(5), true);
    cluster.until_confirmed(&[node_id(5)]).await
}

/// Starts a stopped node on keys that count no more: node 2 lets it in to nothing, and it does not come to sign.
async fn start_shut_out(cluster: &mut TestCluster, node: NodeId) -> anyhow::Result<()> {
    let client = cluster.client_of(node)?;
    for role in [Role::Raft, Role::Ceremony, Role::Order] {
        client.call(node_id(2), role, &postcard::to_vec(&OrderCall::Status)?, CALL).await.expect_err("shut out");
    }
    cluster.start_node(node, false);
    for _ in 0..60 {
        tokio::time::sleep(Duration::from_millis(50)).await;
        // One that has heard of its own end does not start at all.
        let status = admin_status(&cluster.config(node).admin_socket()).await;
        ensure!(!status.as_ref().is_ok_and(|status| status.confirmed || status.shares_given > 0), "{status:?}");
    }
    Ok(())
}

for_both_algorithms!(a_replaced_store_votes_and_signs_and_the_old_disk_is_let_in_nowhere);
async fn a_replaced_store_votes_and_signs_and_the_old_disk_is_let_in_nowhere(
    algorithm: KeyAlgorithm,
) -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled_with(algorithm, 3, 2).await?;
    let (victim, other) = (node_id(3), node_id(2));
    until_generated_at(&cluster, &[node_id(1), other, victim]).await?;
    let mut old = cluster.config(victim).clone();
    old.node.data = lose_and_replace(&mut cluster, victim, 1).await?;
    // Out of the voters, then in again.
    for node in [node_id(1), victim] {
        cluster.until_settled(node, 3).await?;
    }
    let signers = [node_id(1), victim];
    let epoch = Epoch(if algorithm == KeyAlgorithm::Rsa { 2 } else { 1 });
    let credential = until_held(&cluster, &signers, epoch, &[1, 2, 3]).await?;
    csr(&cluster, &credential, &signers).await?;

    cluster.stop_node(other).await?;
    for round in 0..3 {
        cluster.write(node_id(1), 10 + round).await?;
        cluster.write(victim, 20 + round).await?;
        csr(&cluster, &credential, &signers).await?;
    }
    // And with a leader that it has to elect, or be, itself.
    cluster.rejoin(&[other]).await?;
    cluster.stop_node(node_id(1)).await?;
    cluster.write(victim, 30).await?;
    csr(&cluster, &credential, &[other, victim]).await?;

    cluster.rejoin(&[node_id(1)]).await?;
    cluster.stop_node(victim).await?;
    *cluster.config_mut(victim) = old.clone();
    start_shut_out(&mut cluster, victim).await?;
    let reasons = async || anyhow::Ok(admin_status(&old.admin_socket()).await?.reasons.concat());
    until("the old disk says why", async || Ok(reasons().await?.contains("keys do not match their roster"))).await
}

for_both_algorithms!(a_new_site_votes_and_signs_and_a_removed_one_is_let_in_nowhere);
async fn a_new_site_votes_and_signs_and_a_removed_one_is_let_in_nowhere(algorithm: KeyAlgorithm) -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled_with(algorithm, 4, 3).await?;
    let founders = cluster.genesis.body().nodes.clone();
    let fifth = cluster.prepare_node(node_id(5))?;
    let five = [founders, vec![fifth]].concat();
    let order = cluster.change(2, 1, roster(&cluster, five.clone()), &[1, 2, 3]).await?;
    let lacking = Order { consents: order.consents[..2].to_vec(), ..order.clone() };
    fails(cluster.apply_order(node_id(1), lacking).await, "2 of 3 site consents")?;
    cluster.apply_order(node_id(1), order).await?;
    cluster.start_node(node_id(5), true);
    fails(cluster.ended_node(node_id(5)).await, "roster export").context("it does not stand in the genesis")?;
    join(&mut cluster, &five).await?;
    let all = [1, 2, 3, 4, 5].map(node_id);
    let credential = until_held(&cluster, &all, Epoch(1), &[1, 2, 3, 4, 5]).await?;
    csr(&cluster, &credential, &[2, 4, 5].map(node_id)).await?;

    // Node 1 goes without hearing of it: it still believes that it may sign.
    cluster.until_settled(node_id(2), 3).await?;
    let with_removed = [1, 2, 3].map(node_id);
    let order = cluster.change(3, 2, roster(&cluster, five[1..].to_vec()), &[2, 3, 4]).await?;
    let index = must_in_time(&cluster, 2, &order).await?;
    cluster.until_applied(&all[1..], index).await?;
    let item = csr_item(&cluster, &with_removed).await;
    if let Ok(mut item) = item {
        for node in &with_removed[1..] {
            // The refresh that follows may end an epoch at any moment.
            let given = eventually(async || {
                item.epoch = until_credential(&cluster, *node, "known", |_| true).await?.epoch;
                let given = answer(&cluster, *node, &item).await?;
                ensure!(given != SignAnswer::Refused(Refusal::ShareMissing), "node {node} has no share");
                Ok(given)
            })
            .await?;
            ensure!(matches!(given, SignAnswer::Refused(Refusal::SignerSet { .. })), "node {node}: {given:?}");
        }
    }
    // What it had is worth nothing soon, without an order for it.
    let credential = until_held(&cluster, &all[1..], Epoch(credential.epoch.0 + 1), &[2, 3, 4, 5]).await?;
    csr(&cluster, &credential, &[2, 3, 5].map(node_id)).await?;
    cluster.stop_node(node_id(1)).await?;
    start_shut_out(&mut cluster, node_id(1)).await?;
    // What is left has a majority of four only if the fifth votes.
    cluster.stop_node(node_id(3)).await?;
    cluster.write(node_id(5), 4).await.map(drop)
}

for_both_algorithms!(a_site_is_replaced_by_removing_and_adding_it_and_what_the_old_one_had_is_refreshed);
async fn a_site_is_replaced_by_removing_and_adding_it_and_what_the_old_one_had_is_refreshed(
    algorithm: KeyAlgorithm,
) -> anyhow::Result<()> {
    let (mut cluster, before) = enrolled_with(algorithm, 5, 3).await?;
    let all = [1, 2, 3, 4, 5].map(node_id);
    until_generated_at(&cluster, &all).await?;
    let founders = cluster.genesis.body().nodes.clone();
    let order = cluster.change(2, 1, roster(&cluster, founders[..4].to_vec()), &[1, 2, 3]).await?;
    let index = cluster.apply_order(node_id(1), order).await?;
    cluster.stop_node(node_id(5)).await?;
    // A site consents only to an order for the version of the roster that it has.
    cluster.until_applied(&all[1..3], index).await?;

    // Another machine under the same identifier: not before the old one's shares are worth nothing.
    let directory = cluster.config(node_id(5)).node.data.parent().context("a site's directory")?.to_owned();
    std::fs::rename(&directory, cluster.path("the-old-site"))?;
    let another = cluster.prepare_node(node_id(5))?;
    let five = [&founders[..4], &[another]].concat();
    let order = cluster.change(3, 2, roster(&cluster, five.clone()), &[1, 2, 3]).await?;
    must_in_time(&cluster, 1, &order).await?;
    let refreshed = until_held(&cluster, &all[..4], Epoch(2), &[1, 2, 3, 4]).await?;
    ensure!(before.public_key_package != refreshed.public_key_package, "new shares");
    join(&mut cluster, &five).await?;
    let credential = until_held(&cluster, &all, Epoch(2), &[1, 2, 3, 4, 5]).await?;
    csr(&cluster, &credential, &[1, 3, 5].map(node_id)).await
}
