//! Changes that need no new store, and a site that is away for one.

use std::fs;

use warifu_testkit::{ensure_eq, eventually, node, until};
use warifu_trial::cluster::NODE_COMMAND;

use super::DOCTOR;
use crate::cluster::{READY, running};

#[tokio::test(flavor = "multi_thread")]
async fn moving_nodes_reports_what_is_missing() -> anyhow::Result<()> {
    let mut run = running().await?;
    let doctor = run.holder("doctor", DOCTOR).await?;
    let genesis = run.cluster.genesis().body().clone();
    fs::create_dir(run.path("new"))?;
    let entry = run.ends(0, &format!("genesis new-coordinator --id {} --dir new", genesis.coordinators[0].id))?;
    run.write("new.toml", entry.out)?;
    run.ends(2, "roster put-coordinator new.toml --order-out new.json")?.says("the only coordinator")?;
    let address = &genesis.nodes[0].address;
    let entry = run.ends(0, &format!("{NODE_COMMAND} entry --dir cluster/node-1/keys --id 1 --address {address}"))?;
    ensure_eq!(genesis.nodes[0], toml::from_str(&entry.out)?);
    run.admin(3, "archive close")?;

    for site in [2, 3] {
        let old = &genesis.nodes[usize::from(site) - 1].address;
        let new = format!("127.0.9.{site}:{}", old.parse::<std::net::SocketAddr>()?.port());
        run.change(&format!("move-{site}"), &format!("roster move-node {site} {new}"))?;
        run.cluster.stop_node(node(site));
        let path = run.cluster.node_directory(node(site)).join("config.toml");
        fs::write(&path, fs::read_to_string(&path)?.replacen(old, &new, 1))?;
        if site == 3 {
            eventually(async || run.output("status")?.says("no RSA key can be enrolled")).await?;
            let enrol =
                "credential enrol --holder dr-2 --common-name Iryo --serial-number 2 --deal --suite rsa-2048 --dry-run";
            run.ends(3, enrol)?.says("node 3 does not respond")?;
            fs::remove_dir_all(run.path("cluster/node-3/data/archive"))?;
        }
        run.cluster.start_node(node(site))?;
        run.cluster.wait_ready(READY).await?;
    }
    until("the archive is missed", async || Ok(run.admin(3, "archive status")?["archive"]["damage"][0].is_string()))
        .await?;
    run.ends(0, "status")?.says("roster file is outdated")?;
    ensure_eq!(run.admin(1, "roster")?, run.read_json("roster.json")?);
    run.cluster.stop_node(node(1));
    run.cluster.wait_ready(READY).await?;
    run.sign_as(&doctor, "moved").await
}
