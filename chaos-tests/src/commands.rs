//! Runs `warifu` and the daemons' commands as a user does: as processes, judged by exit code and output.
//!
//! A line is split at its spaces, so it names files by their paths from the directory in which it runs.

use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tokio::process::Command;
use warifu_measure::Memory;
use warifu_protocol::{NodeId, OfficerRole};
use warifu_trial::cluster::{LocalCluster, NODE_COMMAND};

use crate::command::WARIFU_COMMAND;

/// Prepares a line that begins with a daemon's hidden command, in that daemon's directory.
pub(crate) fn at_daemon(cluster: &LocalCluster, directory: &Path, line: &str) -> Command {
    in_directory(Command::new(cluster.program()), directory, line)
}

/// Prepares `warifu-node LINE` in a site's directory.
pub(crate) fn at_site(cluster: &LocalCluster, site: NodeId, line: &str) -> Command {
    at_daemon(cluster, &cluster.node_directory(site), &format!("{NODE_COMMAND} {line}"))
}

/// Prepares `warifu LINE` at the CA's desk, which is the cluster's directory.
pub(crate) fn at_desk(cluster: &LocalCluster, line: &str) -> Command {
    with_desk(Command::new(cluster.program()), cluster, &warifu_line(cluster, line))
}

/// Prepares a Bash script at the desk. `$WARIFU` and `$WARIFU_NODE` begin the lines of these programs, and `$CLINIC_CERT`
/// and `$CLINIC_KEY` are the clinic's files.
pub(crate) fn shell(cluster: &LocalCluster, script: &str) -> Command {
    let (mut command, program) = (Command::new("bash"), cluster.program().display());
    let clinic = &cluster.identity(LocalCluster::CLIENT_CLINIC).files;
    command.args(["-euc", script]).env("CLINIC_CERT", &clinic.certificate).env("CLINIC_KEY", &clinic.key);
    command.env("WARIFU", format!("{program} {}", warifu_line(cluster, "")));
    command.env("WARIFU_NODE", format!("{program} {NODE_COMMAND}"));
    with_desk(command, cluster, "")
}

/// As [`at_desk`] for `warifu audit`, with a security officer's key.
pub(crate) fn audit(cluster: &LocalCluster, line: &str) -> Command {
    let mut command = at_desk(cluster, &format!("audit {line} --officer"));
    command.args(key_files(cluster, OfficerRole::SecurityOfficer).next());
    command.arg("--passphrase-file").arg(&cluster.officers.passphrase_file);
    command
}

/// Returns what `warifu LINE` prints at the desk. It must succeed.
pub(crate) async fn warifu(cluster: &LocalCluster, line: &str) -> anyhow::Result<String> {
    must_succeed(&mut nice(cluster, &warifu_line(cluster, line)), line).await
}

/// The same of `warifu-node LINE`.
pub(crate) async fn warifu_node(cluster: &LocalCluster, line: &str) -> anyhow::Result<String> {
    must_succeed(&mut nice(cluster, &format!("{NODE_COMMAND} {line}")), line).await
}

/// Runs `warifu LINE`, which the two officers of this role approve at once.
pub(crate) async fn approved(cluster: &LocalCluster, role: OfficerRole, line: &str) -> anyhow::Result<String> {
    must_succeed(approval(cluster, line).arg("--approve-with").args(key_files(cluster, role)), line).await
}

/// Has each security officer in turn run `warifu LINE`, which approves a file.
pub(crate) async fn approve_in_turn(cluster: &LocalCluster, line: &str) -> anyhow::Result<()> {
    for key in key_files(cluster, OfficerRole::SecurityOfficer) {
        must_succeed(approval(cluster, line).arg("--key").arg(key), line).await?;
    }
    Ok(())
}

/// Writes the order of `warifu LINE` to `file`, has the security officers approve and these sites consent, and submits it.
pub(crate) async fn consented(cluster: &LocalCluster, line: &str, file: &str, sites: &[NodeId]) -> anyhow::Result<()> {
    warifu(cluster, &format!("{line} --order-out {file}")).await?;
    approve_in_turn(cluster, &format!("officer approve --order {file}")).await?;
    for site in sites {
        let consent = format!("admin --socket node-{site}/data/admin.sock consent --order {file} --yes");
        warifu_node(cluster, &consent).await?;
    }
    warifu(cluster, &format!("officer submit --order {file}")).await.map(drop)
}

pub(crate) fn key_files(cluster: &LocalCluster, role: OfficerRole) -> impl Iterator<Item = &PathBuf> {
    let officers = cluster.officers.keys.iter().zip(&cluster.officers.files);
    officers.filter(move |(key, _)| key.officer().role == role).map(|(_, file)| file)
}

fn approval(cluster: &LocalCluster, line: &str) -> Command {
    let mut command = nice(cluster, &warifu_line(cluster, line));
    command.args(["--yes", "--passphrase-file"]).arg(&cluster.officers.passphrase_file);
    command
}

/// This program is `warifu` only under its hidden command.
fn warifu_line(cluster: &LocalCluster, line: &str) -> String {
    let is_this_program = std::env::current_exe().is_ok_and(|own| own == cluster.program());
    if is_this_program { format!("{WARIFU_COMMAND} {line}") } else { line.to_owned() }
}

/// At the lowest priority: in service people's commands run on machines of their own, and take nothing from sites.
fn nice(cluster: &LocalCluster, line: &str) -> Command {
    let mut command = Command::new("nice");
    command.args(["-n", "19"]).arg(cluster.program());
    with_desk(command, cluster, line)
}

/// Puts the cluster's genesis and the desk's connection into the environment.
fn with_desk(mut command: Command, cluster: &LocalCluster, line: &str) -> Command {
    let files = &cluster.identity(LocalCluster::CLIENT_CA).files;
    command.env("WARIFU_API", cluster.url()).env("WARIFU_CA", cluster.ca_file());
    command.env("WARIFU_CERT", &files.certificate).env("WARIFU_KEY", &files.key);
    command.env("WARIFU_GENESIS", cluster.genesis_file()).env("XDG_STATE_HOME", cluster.directory().join("desk-state"));
    in_directory(command, cluster.directory(), line)
}

fn in_directory(mut command: Command, directory: &Path, line: &str) -> Command {
    command.args(line.split_whitespace()).current_dir(directory).stdin(Stdio::null()).kill_on_drop(true);
    command
}

async fn must_succeed(command: &mut Command, line: &str) -> anyhow::Result<String> {
    let Output { status, stdout, stderr } = command.output().await.context("cannot start the command")?;
    let (out, err) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    ensure!(status.success(), "`{line}` exited with {:?}: {out}{err}", status.code());
    Ok(out.into_owned())
}

/// Runs another program, which must succeed, and returns what it prints.
pub fn must_run(command: &mut std::process::Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?} says: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// What a command took.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) seconds: f64,
    pub(crate) peak_megabytes: f64,
}

/// Runs a command to its end. The peak memory is the larger of its own and that of the process that works for it.
pub(crate) async fn watch(command: &mut Command, helper: Option<u32>) -> anyhow::Result<(ExitStatus, Cost)> {
    const POLL: Duration = Duration::from_millis(10);
    let (since, mut peak_bytes) = (Instant::now(), 0);
    let mut child = command.spawn()?;
    loop {
        if let Some(status) = child.try_wait()? {
            let seconds = since.elapsed().as_secs_f64();
            return Ok((status, Cost { seconds, peak_megabytes: peak_bytes as f64 / 1e6 }));
        }
        let memories = child.id().into_iter().chain(helper).flat_map(Memory::of);
        peak_bytes = memories.fold(peak_bytes, |peak, memory| memory.peak_bytes.max(peak));
        tokio::time::sleep(POLL).await;
    }
}
