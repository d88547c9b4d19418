//! Drains and restarts every node and coordinator in turn, as an operator does for an upgrade.

use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use rustix::process::Signal;
use tokio::task::block_in_place;
use warifu_testkit::Wait;
use warifu_trial::cluster::{COORDINATOR_COMMAND, LocalCluster, NODE_COMMAND};

use super::programs::{output_of, words_of};
use super::stage::{COORDINATORS, Stage};
use crate::commands::at_daemon;
use crate::torment::signal_process;

/// `drain` may refuse until the process before has caught up.
const DRAIN_DEADLINE: Duration = Duration::from_secs(60);
const DRAIN_PAUSE: Duration = Duration::from_secs(1);
const STOP_DEADLINE: Duration = Duration::from_secs(30);

/// Returns what was unusual.
pub(super) async fn restart_all(stage: &mut Stage) -> anyhow::Result<Vec<String>> {
    let mut notes = Vec::new();
    for node in stage.nodes() {
        let cluster = &mut stage.fixture.cluster;
        let line = format!("{NODE_COMMAND} admin --socket data/admin.sock drain");
        notes.extend(drain(cluster, &cluster.node_directory(node), &line, "a node").await?);
        signal_process(cluster.node_process(node).context("the node runs")?, Signal::TERM)?;
        let ended = block_in_place(|| cluster.node_ended(node, STOP_DEADLINE));
        notes.extend(unclean(&format!("node {node}"), ended));
        cluster.start_node(node)?;
        stage.until_green().await?;
    }
    for place in 0..COORDINATORS.into() {
        let cluster = &mut stage.fixture.cluster;
        let directory = cluster.coordinator_directory(place).context("there are so many coordinators")?;
        let line = format!("{COORDINATOR_COMMAND} drain --config config.toml");
        notes.extend(drain(cluster, directory, &line, "a coordinator").await?);
        signal_process(cluster.coordinator_process(place).context("the coordinator runs")?, Signal::TERM)?;
        let ended = block_in_place(|| cluster.coordinator_ended(place, STOP_DEADLINE));
        notes.extend(unclean(&format!("coordinator {}", place + 1), ended));
        cluster.start_coordinator(place)?;
        stage.until_green().await?;
    }
    notes.dedup();
    Ok(notes)
}

/// Repeats the command until it allows the stop. Returns a note if it is missing, or has refused at first.
async fn drain(cluster: &LocalCluster, directory: &Path, line: &str, whom: &str) -> anyhow::Result<Option<String>> {
    if !output_of(at_daemon(cluster, directory, line).arg("--help")).await?.status.success() {
        return Ok(Some(format!("these programs cannot drain {whom}, so it got a plain stop")));
    }
    let (wait, mut note) = (Wait::at_most(DRAIN_DEADLINE).every(DRAIN_PAUSE), None);
    loop {
        let output = output_of(&mut at_daemon(cluster, directory, line)).await?;
        if output.status.success() {
            return Ok(note);
        }
        let words = words_of(&output);
        ensure!(output.status.code() == Some(1), "the drain of {whom} ended with {}: {words}", output.status);
        wait.pause().await.with_context(|| format!("the drain of {whom} is refused: {words}"))?;
        note.get_or_insert_with(|| format!("the drain of {whom} was refused at first: {words}"));
    }
}

fn unclean(name: &str, ended: Option<ExitStatus>) -> Option<String> {
    match ended {
        Some(status) if status.success() => None,
        Some(status) => Some(format!("{name} ended with {status}")),
        None => Some(format!("{name} was killed, because it had not stopped after {STOP_DEADLINE:?}")),
    }
}
