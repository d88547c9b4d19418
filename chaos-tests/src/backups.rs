//! Backups of a cluster's sites and the recovery from them, by the commands of the runbooks.

use std::fs;

use anyhow::{Context as _, ensure};
use warifu_protocol::NodeId;
use warifu_testkit::node;
use warifu_trial::cluster::LocalCluster;

use crate::commands::{Cost, approve_in_turn, at_site, warifu, watch};
use crate::nodes::STEP_DEADLINE;

/// Gives a stopped node a journal, and places for its backups.
pub(crate) fn give_journal(cluster: &LocalCluster, site: NodeId) -> anyhow::Result<()> {
    let directory = cluster.node_directory(site);
    ["backup", "saved", "journal"].iter().try_for_each(|name| fs::create_dir(directory.join(name)))?;
    Ok(cluster.configure_node(site, |config| {
        config.node.journal = Some("journal".into());
        config.node.allow_backups_on_data_disk = Some(true);
    })?)
}

/// Backs up the first `sites`.
pub(crate) async fn back_up(cluster: &LocalCluster, sites: u8) -> anyhow::Result<Cost> {
    at_sites(cluster, sites, "backup", "backup --to backup --keys-to saved").await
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
pub(crate) async fn recover(cluster: &mut LocalCluster, sites: u8) -> anyhow::Result<[Cost; 2]> {
    cluster.kill_all_nodes();
    for site in (1..=sites).map(|site| cluster.node_directory(node(site))) {
        ["data", "keys"].iter().try_for_each(|part| fs::remove_dir_all(site.join(part)))?;
    }
    let step = async |name, rest: &str| {
        at_sites(cluster, sites, name, &format!("recover {name} --from backup --keys-from saved {rest}")).await
    };
    let outputs = |step: &str| String::from_iter((1..=sites).map(|site| format!(" node-{site}/{step}.json")));
    let offer = step("offer", "").await?;
    warifu(cluster, &format!("recover plan --out plan.json {}", outputs("offer"))).await?;
    approve_in_turn(cluster, "recover approve plan.json").await?;
    step("consent", "--yes --plan ../plan.json").await?;
    warifu(cluster, &format!("recover finish --out plan.json --roster-out roster.json {}", outputs("consent"))).await?;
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
async fn at_sites(cluster: &LocalCluster, sites: u8, step: &str, line: &str) -> anyhow::Result<Cost> {
    let mut all = Cost::default();
    for site in (1..=sites).map(node) {
        let mut command = at_site(cluster, site, &format!("{line} --config config.toml"));
        command.stdout(fs::File::create(cluster.node_directory(site).join(format!("{step}.json")))?);
        let (status, cost) = watch(&mut command, cluster.node_process(site)).await?;
        ensure!(status.success(), "`{line}` failed at site {site}");
        all.seconds += cost.seconds / f64::from(sites);
        all.peak_megabytes = all.peak_megabytes.max(cost.peak_megabytes);
    }
    Ok(all)
}
