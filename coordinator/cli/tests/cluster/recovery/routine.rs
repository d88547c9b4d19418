//! Changes that need no new store, and a site that is away for one.

use std::fs;

use anyhow::ensure;
use warifu_testkit::{ensure_eq, eventually, node, until};
use warifu_trial::cluster::NODE_COMMAND;

use super::{DOCTOR, says};
use crate::cluster::commands::{Ended, words};
use crate::cluster::{READY, running};

#[tokio::test(flavor = "multi_thread")]
async fn moving_nodes_reports_what_is_missing() -> anyhow::Result<()> {
    let mut run = running().await?;
    let doctor = run.holder("doctor", DOCTOR).await?;
    let (desk, genesis) = (run.desk(), run.cluster.genesis().body().clone());
    fs::create_dir(desk.path("new"))?;
    let entry =
        desk.ends(0, &["genesis", "new-coordinator", "--id", genesis.coordinators[0].id.as_str(), "--dir", "new"])?;
    fs::write(desk.path("new.toml"), entry.out)?;
    says(&desk.ends(2, &words("roster put-coordinator new.toml --order-out new.json"))?, "the only coordinator")?;
    let entry = desk.ends(
        0,
        &words(&format!(
            "{NODE_COMMAND} entry --dir cluster/node-1/keys --id 1 --address {}",
            genesis.nodes[0].address
        )),
    )?;
    ensure_eq!(genesis.nodes[0], toml::from_str(&entry.out)?);
    run.admin(3, "archive close")?;

    for site in [2, 3] {
        let old = &genesis.nodes[usize::from(site) - 1].address;
        let new = format!("127.0.9.{site}:{}", old.parse::<std::net::SocketAddr>()?.port());
        run.desk().change(&format!("move-{site}"), &["roster", "move-node", &site.to_string(), &new])?;
        run.cluster.stop_node(node(site));
        let path = run.cluster.node_directory(node(site)).join("config.toml");
        fs::write(&path, fs::read_to_string(&path)?.replacen(old, &new, 1))?;
        if site == 3 {
            eventually(async || says(&Ended::of(&mut run.desk().command(&["status"]))?, "no RSA key can be enrolled"))
                .await?;
            let enrol =
                "credential enrol --holder dr-2 --common-name Iryo --serial-number 2 --deal --suite rsa-2048 --dry-run";
            says(&run.desk().ends(3, &words(enrol))?, "node 3 does not respond")?;
            fs::remove_dir_all(run.desk().path("cluster/node-3/data/archive"))?;
        }
        run.cluster.start_node(node(site))?;
        run.cluster.wait_ready(READY).await?;
    }
    until("the archive is missed", async || Ok(run.admin(3, "archive status")?["archive"]["damage"][0].is_string()))
        .await?;
    says(&run.desk().ends(0, &["status"])?, "roster file is outdated")?;
    ensure!(
        run.admin(1, "roster")?
            == serde_json::from_slice::<serde_json::Value>(&fs::read(run.desk().path("roster.json"))?)?
    );
    run.cluster.stop_node(node(1));
    run.cluster.wait_ready(READY).await?;
    run.sign_as(&doctor, "moved").await
}
