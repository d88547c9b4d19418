//! Nodes and coordinators that are taken out of service, and the id that finds a request in their logs.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use warifu_client::clock::now;
use warifu_client::terminal::{self, Prepared, TerminalError};
use warifu_document::sample;
use warifu_protocol::request_id::RequestId;
use warifu_protocol::{DocumentKind, Policy};
use warifu_testkit::{ensure_contains, eventually, node, until};
use warifu_trial::cluster::{COORDINATOR_COMMAND, OpenSession};

use crate::cluster::{NODES, READY, Running, running_with_coordinators};

impl Running {
    /// Returns the command's errors.
    fn drain_node(&self, site: u8, code: i32, option: &str) -> anyhow::Result<String> {
        Ok(self.admin_ends(site, code, &format!("drain{option}"))?.err)
    }

    fn drain_coordinator(&self, place: usize, code: i32, option: &str) -> anyhow::Result<String> {
        let config = self.cluster.coordinator_directory(place).context("a coordinator")?.join("config.toml");
        Ok(self.ends(code, &format!("{COORDINATOR_COMMAND} drain --config {}{option}", config.display()))?.err)
    }
}

fn prepare(session: &OpenSession, seq: u32, name: &str) -> anyhow::Result<Prepared> {
    let key = &session.file.secret.key;
    Ok(Prepared::new(sample::prescription(name), DocumentKind::Prescription, session.session(), seq, key, now())?)
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_moves_work_away_unless_none_can_take_it() -> anyhow::Result<()> {
    let run = running_with_coordinators(2, Policy::default()).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let session = run.log_in(&doctor, "session.json", 100).await?;
    let colleague = run.holder("colleague", "Medical Doctor").await?;
    let other = run.log_in(&colleague, "other.json", 1).await?;
    let first = run.cluster.client_of(0, doctor.client, READY)?;
    let second = run.cluster.client_of(1, doctor.client, READY)?;

    let leader = run.leader_at(1).await?;
    let follower = leader % NODES + 1;
    eventually(async || run.drain_node(leader, 0, "")).await?;
    ensure!(run.leader_at(leader).await? != leader, "the drained node still leads");
    ensure_contains!(run.drain_node(follower, 1, "")?, "signing would stop");
    ensure!(run.cluster.node_status(node(follower)).await.is_some_and(|status| status.confirmed));
    let shares = async || run.cluster.node_status(node(leader)).await.map(|status| status.shares_given);
    let before = shares().await;
    prepare(&session, 1, "one")?.sign(&first, &session.anchors).await?;
    ensure!(shares().await == before, "the drained node has signed");
    let closing = terminal::close(other.session(), &other.file.secret.key)?;
    until("the drained node has given a receipt", async || {
        let report = first.close_session(&closing).await?.stop.context("a report of the stop")?;
        Ok(report.receipts.iter().any(|receipt| receipt.node == node(leader)))
    })
    .await?;
    run.until_metric(leader, "warifu_node_holds_open", 0.0).await?;
    run.drain_node(leader, 0, " --cancel")?;
    eventually(async || run.drain_node(follower, 0, "")).await?;
    run.drain_node(follower, 0, " --cancel")?;

    eventually(async || run.drain_coordinator(0, 0, "")).await?;
    ensure_contains!(run.drain_coordinator(1, 1, "")?, "too few nodes see another coordinator");
    let document = prepare(&session, 2, "two")?;
    let refused = document.sign(&first, &session.anchors).await.err().context("the drained coordinator has signed")?;
    ensure!(matches!(&refused, TerminalError::Api(error) if error.to_string().contains("is drained")), "{refused}");
    eventually(async || Ok(document.sign(&second, &session.anchors).await?)).await?;
    run.drain_coordinator(0, 0, " --cancel")?;

    // The nodes refuse a second document under one number.
    let conflicting = prepare(&session, 2, "conflicting")?;
    ensure!(conflicting.sign(&first, &session.anchors).await.is_err());
    let id = RequestId::of_document(&conflicting.request.request).to_string();
    until("a coordinator and a node have logged the request", async || {
        let has_id = |directory: &Path| fs::read_to_string(directory.join("log")).is_ok_and(|log| log.contains(&id));
        let at_a_node = run.cluster.running().any(|site| has_id(&run.cluster.node_directory(site)));
        Ok(at_a_node && run.cluster.coordinator_directory(0).is_some_and(has_id))
    })
    .await
}
