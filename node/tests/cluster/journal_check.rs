//! A start needs the node's journal or those of its peers, and a recovery's marker or plan stops a node for good.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use warifu_core::recovery::store_of;
use warifu_node::background::backup::points::BackupRequest;
use warifu_node::base::clock;
use warifu_node::daemon::admin::AdminRequest;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, JournalFound, OrderCall, OrderReply, StopAnswer};
use warifu_protocol::{AuditEvent, BootId, Genesis, NodeId, OrderCommand, Policy, RosterChain, StopCommand};
use warifu_testkit::{Officers, Recovery, World, ensure_contains, ensure_eq, ensure_matches, eventually, until};

use crate::cluster::calls::CALL;
use crate::cluster::roster::export;
use crate::cluster::signing::{CREDENTIAL, csr, enrol, until_generated_at};
use crate::cluster::support::{TestCluster, copy_directory, fails, node_id};

async fn with_journals() -> anyhow::Result<(TestCluster, [NodeId; 3])> {
    let mut cluster = TestCluster::found(3, 2, Policy::default())?;
    let nodes = [1, 2, 3].map(node_id);
    for node in nodes {
        let directory = volume(&cluster, node);
        fs::create_dir(&directory)?;
        cluster.config_mut(node).node.journal = Some(directory);
    }
    cluster.start_all().await?;
    for node in nodes {
        until_written(&cluster, node).await?;
    }
    Ok((cluster, nodes))
}

fn volume(cluster: &TestCluster, node: NodeId) -> PathBuf {
    cluster.path(&format!("journal-{node}"))
}

fn journal(cluster: &TestCluster, node: NodeId) -> anyhow::Result<PathBuf> {
    Ok(fs::read_dir(volume(cluster, node))?.next().context("no journal")??.path())
}

fn marker(cluster: &TestCluster, node: NodeId) -> anyhow::Result<PathBuf> {
    let entry = cluster.genesis.node(node).context("no such node")?;
    Ok(volume(cluster, node).join(format!("retired-{}", store_of(&entry.identity))))
}

async fn until_written(cluster: &TestCluster, node: NodeId) -> anyhow::Result<()> {
    let has_line = |path: PathBuf| path.metadata().is_ok_and(|file| file.len() > 1);
    until("the journal has a line", async || Ok(journal(cluster, node).is_ok_and(has_line))).await
}

async fn until_closed(cluster: &TestCluster, node: NodeId, reason: &str) -> anyhow::Result<()> {
    cluster.until(node, reason, |status| !status.confirmed && status.reasons.concat().contains(reason)).await.map(drop)
}

async fn alarms(cluster: &TestCluster, node: NodeId, part: &str) -> anyhow::Result<usize> {
    let events = cluster.events(node).await?;
    Ok(events.iter().filter(|event| matches!(event, AuditEvent::Alarm { text } if text.contains(part))).count())
}

async fn find_journal(cluster: &TestCluster, asker: NodeId, node: NodeId) -> anyhow::Result<CeremonyReply> {
    let peer = cluster.client_of(asker)?;
    let question = JournalFound { boot: BootId::new([9; 16]), round: 1 };
    let request = postcard::to_vec(&CeremonyCall::FindJournal(question))?;
    Ok(postcard::from_bytes(&peer.call(node, Role::Ceremony, &request, CALL).await?)?)
}

fn overrule(cluster: &TestCluster, node: NodeId, options: &[&str]) -> anyhow::Result<()> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_warifu-node"));
    command.args(["admin", "--socket"]).arg(cluster.config(node).admin_socket());
    let output = command.arg("overrule-journal").args(options).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn start_without_journal_needs_peers_or_administrator() -> anyhow::Result<()> {
    let (mut cluster, [first, second, third]) = with_journals().await?;
    let credential = enrol(&cluster).await?;
    until_generated_at(&cluster, &[first, second, third]).await?;
    fails(overrule(&cluster, first, &["--yes"]), "does not wait for its journal")?;

    let lost = journal(&cluster, first)?;
    fs::write(&lost, "")?;
    until_written(&cluster, first).await?;
    fs::remove_file(&lost)?;
    cluster.restart(first).await?;
    cluster.until_confirmed(&[first]).await?;
    // A journal that fails later stops nothing.
    fs::remove_dir_all(volume(&cluster, second))?;
    csr(&cluster, &credential, &[first, second]).await?;

    cluster.stop_node(first).await?;
    fs::write(&lost, "")?;
    cluster.start_node(first, false);
    until_closed(&cluster, first, "1 of the required 2").await?;
    ensure_eq!(lost.metadata()?.len(), 0);
    ensure!(cluster.status(second).await?.confirmed);
    cluster.config_mut(second).node.journal = None;
    cluster.restart(second).await?;
    until_closed(&cluster, second, "no longer set").await?;

    fails(overrule(&cluster, first, &[]), "keys that were revoked")?;
    overrule(&cluster, first, &["--yes"])?;
    // The first journal begins again, which lets the second node end its own.
    cluster.until_confirmed(&[first, second]).await?;
    until_written(&cluster, first).await?;
    ensure_eq!(alarms(&cluster, first, "overruled").await?, 1);

    // Neither its confirmation nor that decision lets a running node take another empty file for its journal.
    fs::write(&lost, "")?;
    eventually(async || fails(overrule(&cluster, first, &[]), "has lost lines, and 1 of the required 2")).await?;
    ensure_eq!(find_journal(&cluster, third, first).await?, CeremonyReply::NotYet);
    csr(&cluster, &credential, &[first, third]).await?;
    overrule(&cluster, first, &["--yes"])?;
    ensure_matches!(find_journal(&cluster, third, first).await?, CeremonyReply::JournalFound(_));

    // A node that keeps no journal vouches for nobody, and needs nobody's.
    let unmounted = cluster.path("unmounted");
    fs::rename(volume(&cluster, first), &unmounted)?;
    cluster.restart(first).await?;
    until_closed(&cluster, first, "1 of the required 2").await?;
    cluster.restart(second).await?;
    cluster.until_confirmed(&[second]).await?;
    fs::rename(&unmounted, volume(&cluster, first))?;
    cluster.until_confirmed(&[first]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn retirement_marker_stops_node_permanently() -> anyhow::Result<()> {
    let (mut cluster, [running, stopped, other]) = with_journals().await?;
    cluster.stop_node(stopped).await?;
    fs::write(marker(&cluster, stopped)?, "")?;
    cluster.start_fails(stopped, "has retired").await?;
    fs::remove_file(marker(&cluster, stopped)?)?;
    cluster.start_fails(stopped, "has retired").await?;
    cluster.until(other, "led", |status| status.leader.is_some_and(|leader| leader != stopped)).await?;

    fs::write(marker(&cluster, running)?, "")?;
    until_closed(&cluster, running, "stopped for good").await?;
    fs::remove_file(marker(&cluster, running)?)?;
    until("the stop is audited", async || Ok(alarms(&cluster, running, "stopped for good").await? == 1)).await?;
    let command = warifu_protocol::Command::Order(cluster.new_clinic(2));
    fails(cluster.propose(running, command.clone()).await, "stopped for good")?;
    ensure_eq!(find_journal(&cluster, stopped, running).await?, CeremonyReply::NotYet);
    fails(overrule(&cluster, running, &["--yes"]), "stopped for good")?;
    for request in [AdminRequest::Backups(BackupRequest::Status), AdminRequest::RotateKek] {
        cluster.refusal(running, request).await?;
    }
    cluster.until(other, "without a majority", |status| status.leader.is_none()).await?;
    // An election has no leader either, but ends while a proposal waits.
    ensure_matches!(cluster.propose(other, command).await, Err(_));
    let reasons = cluster.status(running).await?.reasons;
    ensure_eq!(reasons.len(), 1);
    ensure_contains!(reasons.concat(), "retired-");

    let [to, keys_to] = ["backup", "saved-keys"].map(|name| cluster.path(name));
    [&to, &keys_to].into_iter().try_for_each(fs::create_dir)?;
    fs::write(keys_to.join(marker(&cluster, other)?.file_name().context("a name")?), "")?;
    fails(warifu_node::commands::backup::run(cluster.config(other), &to, &keys_to).await.map(drop), "has retired")?;

    cluster.stop_node(running).await?;
    cluster.start_fails(running, "stopped for good").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn node_stops_on_shortened_plan_completed_from_own_chain() -> anyhow::Result<()> {
    let (mut cluster, [first, second, third]) = with_journals().await?;
    enrol(&cluster).await?;
    until_generated_at(&cluster, &[first]).await?;
    let policy = Policy { session_signatures_max: 77, ..Policy::default() };
    cluster
        .apply_order(node_id(1), cluster.change(2, 1, OrderCommand::UpdatePolicy { policy }, &[1, 2]).await?)
        .await?;
    let orders = export(&cluster, 1, &cluster.path("roster.json")).await?;
    let mut world = World::founded();
    world.genesis = Genesis::clone(&cluster.genesis);
    world.officers = Officers::default();
    world.now = clock::now();
    let chain = RosterChain::verify(&world.genesis, orders, &[])?;
    let mut plan =
        Box::new(Recovery::of(&world, &chain, &[cluster.identity(first)?, cluster.identity(second)?], 40).finished);
    plan.orders.remove(0);
    cluster.stop_nodes(&[second, third]).await?;
    let stop = |id, command| StopCommand::Order(cluster.order(id, command, 2));
    let earlier = stop(3, OrderCommand::Revoke { credential: CREDENTIAL });
    let later = stop(4, OrderCommand::Destroy { credential: CREDENTIAL });
    ensure_matches!(cluster.send_stop(first, &earlier).await?, StopAnswer::Obeyed(_));
    let is_journalled = async || Ok(fs::read_to_string(journal(&cluster, first)?)?.contains(r#""revoke""#));
    until("the stop is journalled", is_journalled).await?;

    let reply = cluster.call(first, &OrderCall::ShowPlan { skipped: 0, plan: plan.clone() }).await?;
    ensure_matches!(reply, OrderReply::PlanShown(Err(_)));
    ensure!(cluster.status(first).await?.confirmed);
    let reply = cluster.call(first, &OrderCall::ShowPlan { skipped: 1, plan }).await?;
    ensure_matches!(reply, OrderReply::PlanShown(Ok(())));
    ensure!(!cluster.status(first).await?.confirmed);

    // A repeated receipt would write the waiting lines, but the journal's directory is the successor's now.
    ensure_matches!(cluster.send_stop(first, &later).await?, StopAnswer::Unconfirmed);
    ensure_matches!(cluster.send_stop(first, &earlier).await?, StopAnswer::Obeyed(_));
    let written = fs::read_to_string(journal(&cluster, first)?)?;
    ensure!(!written.contains(r#""destroy""#), "{written}");
    cluster.stop_node(first).await?;
    cluster.start_fails(first, "stopped for good").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_never_confirmed_does_not_begin_an_empty_journal() -> anyhow::Result<()> {
    let (mut cluster, [node, peers @ ..]) = with_journals().await?;
    let data = cluster.config(node).node.data.clone();
    let old_disk = cluster.path("old-disk");
    cluster.stop_node(node).await?;
    copy_directory(&data, &old_disk)?;
    cluster.rejoin(&[node]).await?;
    cluster.stop_node(node).await?;
    fs::remove_dir_all(&data)?;
    fs::rename(old_disk, data)?;
    let emptied = journal(&cluster, node)?;
    fs::write(&emptied, "")?;
    // Peers that run would end its start at once.
    cluster.stop_nodes(&peers).await?;
    cluster.start_node(node, false);
    until_closed(&cluster, node, "not been compared").await?;
    cluster.rejoin(&peers).await?;

    // The look that finds the marker follows one that has found the empty journal.
    fs::write(marker(&cluster, node)?, "")?;
    until("the stop is audited", async || Ok(alarms(&cluster, node, "stopped for good").await? == 1)).await?;
    ensure_eq!(emptied.metadata()?.len(), 0);
    Ok(())
}
