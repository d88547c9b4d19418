//! Officers alone replace no store, a wrong number stops no cluster, and lost disks can still be replaced.

use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use tokio::task::block_in_place;
use warifu_core::registry::{encode, key, table};
use warifu_node::commands::replacement::prepare;
use warifu_node::daemon::admin::{AdminReply, AdminRequest};
use warifu_node::daemon::start_files;
use warifu_node::services::site_inbox::{InboxRequest, SiteItem};
use warifu_protocol::{
    Command, Consent, ConsentsFile, InboxCommand, InboxState, NodeEntry, Order, OrderCommand, Posting, RosterFile,
    Sha256, StoreId, chain_hash, verify_roster_chain,
};
use warifu_testkit::{ensure_contains, ensure_eq, eventually, node_entry, until, until_some};

use crate::cluster::pushed_snapshots::{Parts, SNAPSHOT_ENTRIES, log_until_snapshot, newest_snapshot, start};
use crate::cluster::roster::{export, must_in_time, roster};
use crate::cluster::support::{TestCluster, as_trial, fails, node_id};

/// Entries between two snapshots, so that a replacement fits in.
const SELDOM: u64 = 4 * SNAPSHOT_ENTRIES;

async fn pin_at(cluster: &TestCluster, site: u8) -> anyhow::Result<Sha256> {
    match cluster.ask(node_id(site), AdminRequest::RosterPin).await? {
        AdminReply::RosterPin(pin) => Ok(pin),
        other => bail!("no pin: {other:?}"),
    }
}

/// Waits until the first `sites` sites print the pin of this chain.
pub(crate) async fn until_pinned(cluster: &TestCluster, sites: u8, orders: &[Order]) -> anyhow::Result<Sha256> {
    let pin = chain_hash(cluster.genesis.cluster(), orders);
    for site in 1..=sites {
        until("a site prints the pin", async || Ok(pin_at(cluster, site).await.ok() == Some(pin))).await?;
    }
    Ok(pin)
}

/// An order of two security officers that gives a site keys of theirs, and another address.
pub(crate) fn takeover(cluster: &TestCluster, site: u8) -> Order {
    let port = cluster.config(node_id(site)).listen.quic.port();
    let node = NodeEntry { address: format!("localhost:{port}"), ..node_entry(site) };
    cluster.order_at(0xe0, 1, OrderCommand::ReplaceStore { node, store: StoreId::new([7; 16]) }, 2)
}

pub(crate) fn roster_file(cluster: &TestCluster, name: &str, orders: &[Order]) -> anyhow::Result<PathBuf> {
    let path = cluster.path(name);
    std::fs::write(&path, serde_json::to_vec(&RosterFile { orders: orders.to_vec(), consents: Vec::new() })?)?;
    Ok(path)
}

/// Returns the command by which an order's first approver puts it into the inbox.
pub(crate) fn posting(cluster: &TestCluster, order: &Order) -> Command {
    let batch = order.body.digest();
    let by = cluster.officers.signature(&Posting::message(batch, batch), order.approvals[0].officer.as_str());
    Command::Inbox(InboxCommand::Post(vec![Posting { order: order.clone(), batch, by }]))
}

async fn post(cluster: &TestCluster, order: &Order) -> anyhow::Result<()> {
    cluster.apply(node_id(1), posting(cluster, order)).await.map(drop)
}

async fn until_listed(
    cluster: &TestCluster,
    site: u8,
    order: &Order,
    is_so: impl Fn(&SiteItem) -> bool,
) -> anyhow::Result<()> {
    let is_it = |item: &SiteItem| item.digest == order.body.digest() && is_so(item);
    eventually(async || match cluster.ask(node_id(site), AdminRequest::Inbox(InboxRequest::List)).await? {
        AdminReply::Inbox(items) if items.iter().any(is_it) => Ok(()),
        other => bail!("the inbox of site {site} is not as expected: {other:?}"),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn legacy_cluster_refuses_replacement_without_consent() -> anyhow::Result<()> {
    let (nodes, threshold) = (3, 2);
    let mut cluster = start(TestCluster::found_legacy(nodes, threshold)?, SELDOM).await?;
    let one_short = format!("{} of {threshold} site", threshold - 1);
    let (order, last) = (takeover(&cluster, 2), node_id(nodes));
    let forged_file = roster_file(&cluster, "forged.json", std::slice::from_ref(&order))?;

    post(&cluster, &order).await?;
    let warns = |item: &SiteItem| {
        let text = item.description.concat();
        item.waits_for_this_site && text.contains("node 2 is running") && text.contains("its address changes")
    };
    until_listed(&cluster, 1, &order, warns).await?;
    let consent = AdminRequest::Consent { order: Box::new(order.clone()) };
    for site in 1..threshold {
        ensure_eq!(cluster.ask(node_id(site), consent.clone()).await?, AdminReply::ConsentLogged);
    }
    until_listed(&cluster, 1, &order, |item| item.state == InboxState::Waiting && item.consents_missing == 1).await?;
    fails(cluster.ask(node_id(1), consent).await, "already consented")?;
    fails(cluster.apply_order(node_id(1), order.clone()).await, &one_short)?;

    let applied = cluster.write(last, 9).await?;
    cluster.ask(last, AdminRequest::Snapshot).await?;
    let made = async || Ok(newest_snapshot(&cluster, last).filter(|(index, _)| *index >= applied));
    let (_, path) = until_some("a snapshot is made", made).await?;
    let revised = verify_roster_chain(&cluster.genesis, std::slice::from_ref(&order))?;
    let mut consents = Vec::new();
    for site in (1..threshold).map(node_id) {
        consents.push(cluster.identity(site)?.sign(Consent { order: order.body.digest() }));
    }
    let replaced = Parts::read(&path)?
        .with(key(table::ROSTER_ORDER, &[&1_u64.to_be_bytes()]), encode(&order))
        .with(key(table::ROSTER_CONSENTS, &[&1_u64.to_be_bytes()]), encode(&(1_u64, &consents)))
        .with(key(table::CLUSTER, &[]), encode(&revised));
    let downgraded = Parts::read(&path)?.with(key(table::LOG_VERSION, &[]), encode(&5_u16));
    cluster.stop_node(last).await?;
    let unconsented = format!("with the consent of {one_short}");
    for (forged, words) in [(replaced, unconsented.as_str()), (downgraded, "older roster or log version")] {
        forged.far_ahead(last).must_be_refused(&cluster, last, node_id(1), words).await?;
    }

    std::fs::write(ConsentsFile::beside(&forged_file), serde_json::to_vec(&ConsentsFile { consents })?)?;
    cluster.config_mut(last).node.roster = Some(forged_file);
    cluster.start_fails(last, &unconsented).await.map(drop)
}

/// Makes new keys and an empty store for a stopped node, and returns the order that admits them.
fn new_store(cluster: &mut TestCluster, site: u8, version: u64) -> anyhow::Result<Order> {
    let (node, directory) = (node_id(site), cluster.path(&format!("new-{site}")));
    let config = cluster.config_mut(node);
    (config.node.keys, config.node.data) = (directory.join("keys"), directory.join("data"));
    let (files, address) = (config.node.clone(), config.listen.quic.to_string());
    let new = block_in_place(|| prepare(&files.keys, &files.data, &files.genesis, node, &address, None))?;
    Ok(cluster.order_at(0xa0 + site, version, OrderCommand::ReplaceStore { node: new.node, store: new.store }, 2))
}

async fn lost_disks_are_replaced(nodes: u8, threshold: u8) -> anyhow::Result<()> {
    let mut cluster = start(TestCluster::found_legacy(nodes, threshold)?, SELDOM).await?;
    let founded = until_pinned(&cluster, nodes, &[]).await?;
    let survivors = Vec::from_iter((1..=threshold).map(node_id));
    cluster.stop_nodes(&cluster.nodes()[threshold.into()..]).await?;
    let before_admission = log_until_snapshot(&cluster, &survivors, SNAPSHOT_ENTRIES, 10).await?;
    let mut chain = Vec::new();
    for (site, version) in (threshold + 1..=nodes).zip(1..) {
        let (node, order) = (node_id(site), new_store(&mut cluster, site, version)?);
        if version == 1 {
            post(&cluster, &order).await?;
        }
        for survivor in &survivors {
            let request = if version == 1 {
                until_listed(&cluster, survivor.get(), &order, |item| item.waits_for_this_site).await?;
                AdminRequest::Inbox(InboxRequest::Consent { order: order.body.digest() })
            } else {
                AdminRequest::Consent { order: Box::new(order.clone()) }
            };
            cluster.ask(*survivor, request).await?;
        }
        if version > 1 {
            must_in_time(&cluster, threshold, &order).await?;
        }
        chain.push(order);
        let pin = until_pinned(&cluster, threshold, &chain).await?;
        cluster.know(&verify_roster_chain(&cluster.genesis, &chain)?.nodes);

        let file = roster_file(&cluster, &format!("roster-{site}.json"), &chain)?;
        cluster.config_mut(node).node.roster = Some(file.clone());
        cluster.config_mut(node).node.roster_pin = None;
        let checked = start_files::check(&as_trial(cluster.config(node)), &Default::default());
        ensure_contains!(format!("{checked:?}"), "with the consent of 0");
        for (pin, words) in [(Sha256::new([1; 32]), "does not go through"), (founded, "with the consent of 0")] {
            cluster.config_mut(node).node.roster_pin = Some(pin);
            cluster.start_fails(node, words).await?;
        }
        // The first store takes the newest pin, and the second an older one with the consents since.
        if version == 1 {
            cluster.config_mut(node).node.roster_pin = Some(pin);
        } else {
            export(&cluster, 1, &file).await?;
        }
        cluster.rejoin(&[node]).await?;
        let (installed, _) = newest_snapshot(&cluster, node).context("the new store got a snapshot")?;
        ensure!(version > 1 || installed <= before_admission, "{installed} is after {before_admission}");
    }

    // Its file has an order that the sites never applied, and its state has come as far.
    let (first, old) = (node_id(1), roster_file(&cluster, "old.json", &[takeover(&cluster, 2)])?);
    cluster.stop_node(first).await?;
    cluster.config_mut(first).node.roster = Some(old);
    cluster.start_node(first, false);
    until_pinned(&cluster, nodes, &chain).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn two_survivors_admit_pinned_store_with_older_snapshot() -> anyhow::Result<()> {
    lost_disks_are_replaced(3, 2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn three_survivors_of_five_admit_two_pinned_stores() -> anyhow::Result<()> {
    lost_disks_are_replaced(5, 3).await
}

/// Has the first `sites` sites log their consents to a replacement, and waits until all of them have applied them.
async fn consent(cluster: &TestCluster, sites: u8, order: &Order) -> anyhow::Result<()> {
    for site in (1..=sites).map(node_id) {
        cluster.ask(site, AdminRequest::Consent { order: Box::new(order.clone()) }).await?;
    }
    let applied = cluster.status(node_id(sites)).await?.applied;
    cluster.until_applied(&Vec::from_iter((1..sites).map(node_id)), applied).await
}

async fn a_running_node_is_kept(nodes: u8, threshold: u8) -> anyhow::Result<()> {
    let mut cluster = start(TestCluster::found(nodes, threshold, Default::default())?, SELDOM).await?;
    cluster.stop_nodes(&cluster.nodes()[threshold.into()..]).await?;
    cluster.write(node_id(1), 9).await?;
    let leader = cluster.until_led(node_id(1)).await?;
    let follower = if leader.get() == 1 { 2 } else { 1 };
    let (wrong, is_running) = (takeover(&cluster, follower), format!("node {follower} is running"));
    consent(&cluster, threshold, &wrong).await?;
    fails(cluster.apply_order(node_id(follower), wrong.clone()).await, &is_running)?;
    // Three nodes are the fewest that a roster may have.
    if nodes > 3 {
        let others = cluster.genesis.body().nodes.iter().filter(|node| node.id != leader).cloned().collect();
        let removal = cluster.change(0xe1, 1, roster(&cluster, others), &[1, 2, 3]).await?;
        fails(cluster.apply_order(leader, removal).await, &format!("node {leader} is running"))?;
    }
    post(&cluster, &wrong).await?;
    let is_blocked =
        |item: &SiteItem| matches!(&item.state, InboxState::Blocked { reason } if reason.contains(&is_running));
    until_listed(&cluster, 1, &wrong, is_blocked).await?;
    // The leader passes the wrong order on its way to this one, and only one of them can be applied.
    let right = new_store(&mut cluster, nodes, 1)?;
    consent(&cluster, threshold, &right).await?;
    post(&cluster, &right).await?;
    until_listed(&cluster, 1, &wrong, |item| matches!(item.state, InboxState::Outdated { .. })).await
}

#[tokio::test(flavor = "multi_thread")]
async fn last_two_of_three_replace_only_silent_node() -> anyhow::Result<()> {
    a_running_node_is_kept(3, 2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn last_three_of_five_replace_only_silent_node() -> anyhow::Result<()> {
    a_running_node_is_kept(5, 3).await
}
