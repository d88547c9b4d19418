//! Backups of a cluster's sites and the recovery from them, by the commands of the runbooks.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use tokio::process::Command;
use warifu_protocol::OfficerRole;
use warifu_testkit::node;
use warifu_trial::cluster::{LocalCluster, NODE_COMMAND};

use crate::commands::{Commands, Cost, text, watch};
use crate::nodes::STEP_DEADLINE;

/// Gives the stopped node in this directory a journal, and places for its backups.
pub(crate) fn give_journal(directory: &Path) -> anyhow::Result<()> {
    ["backup", "saved", "journal"].iter().try_for_each(|name| fs::create_dir(directory.join(name)))?;
    let config = directory.join("config.toml");
    fs::write(
        &config,
        fs::read_to_string(&config)?
            .replace("[node]\n", "[node]\njournal = 'journal'\nallow_backups_on_data_disk = true\n"),
    )?;
    Ok(())
}

/// Backs up the first `sites`.
pub(crate) async fn back_up(cluster: &LocalCluster, commands: &Commands, sites: u8) -> anyhow::Result<Cost> {
    at_sites(cluster, commands, sites, "backup", "backup --to backup --keys-to saved").await
}

/// Fails unless the last backup of this site has found a point that enough sites have.
pub(crate) fn check_recoverable(cluster: &LocalCluster, site: u8) -> anyhow::Result<()> {
    let said: serde_json::Value =
        serde_json::from_slice(&fs::read(cluster.node_directory(node(site)).join("backup.json"))?)?;
    ensure!(!said["recoverable_from"].is_null(), "the backups allow no recovery: {said}");
    Ok(())
}

/// Kills all nodes, and brings the first `sites` back from their backups alone. Returns the costs of
/// `recover offer` and `recover apply`.
pub(crate) async fn recover(cluster: &mut LocalCluster, desk: &Commands, sites: u8) -> anyhow::Result<[Cost; 2]> {
    cluster.kill_all_nodes();
    for site in (1..=sites).map(|site| cluster.node_directory(node(site))) {
        ["data", "keys"].iter().try_for_each(|part| fs::remove_dir_all(site.join(part)))?;
    }
    let step = async |name, rest: &str| {
        at_sites(cluster, desk, sites, name, &format!("recover {name} --from backup --keys-from saved {rest}")).await
    };
    let collect = async |step: &str, command: &[&str]| {
        let files =
            Vec::from_iter((1..=sites).map(|site| cluster.node_directory(node(site)).join(format!("{step}.json"))));
        desk.warifu(&[command, &files.iter().map(|file| text(file)).collect::<anyhow::Result<Vec<_>>>()?].concat())
            .await
    };
    let [plan, roster] = ["plan.json", "roster.json"].map(|name| cluster.directory().join(name));
    let (plan, passphrase) = (text(&plan)?, text(&cluster.officers.passphrase_file)?);
    let offer = step("offer", "").await?;
    collect("offer", &["recover", "plan", "--out", plan]).await?;
    for key in desk.keys(OfficerRole::SecurityOfficer) {
        desk.warifu(&["recover", "approve", plan, "--yes", "--key", text(key)?, "--passphrase-file", passphrase])
            .await?;
    }
    step("consent", "--yes --plan ../plan.json").await?;
    collect("consent", &["recover", "finish", "--out", plan, "--roster-out", text(&roster)?]).await?;
    let costs = [offer, step("apply", "--plan ../plan.json").await?];

    cluster.kill_coordinator(0);
    let config = cluster.coordinator_directory(0).context("a coordinator")?.join("config.toml");
    fs::write(&config, format!("roster = '../roster.json'\n{}", fs::read_to_string(&config)?))?;
    for site in 1..=sites {
        cluster.start_node(node(site))?;
    }
    cluster.start_coordinator(0)?;
    cluster.wait_ready(STEP_DEADLINE).await?;
    Ok(costs)
}

/// Runs a command of `warifu-node` at one site after the other, and saves its output under the step's name.
/// Returns the mean of its times, and the largest peak memory of the command or of its node.
async fn at_sites(
    cluster: &LocalCluster,
    commands: &Commands,
    sites: u8,
    step: &str,
    line: &str,
) -> anyhow::Result<Cost> {
    let mut all = Cost::default();
    for site in (1..=sites).map(node) {
        let (directory, mut command) = (cluster.node_directory(site), Command::new(&commands.program));
        command.arg(NODE_COMMAND).args(line.split_whitespace()).args(["--config", "config.toml"]);
        command.current_dir(&directory).stdout(fs::File::create(directory.join(format!("{step}.json")))?);
        let (status, cost) = watch(&mut command, cluster.node_process(site)).await?;
        ensure!(status.success(), "`{line}` failed at site {site}");
        all.seconds += cost.seconds / f64::from(sites);
        all.peak_megabytes = all.peak_megabytes.max(cost.peak_megabytes);
    }
    Ok(all)
}
