//! Old machines with copies of their journals meet a desk that knows of two recoveries.

use std::fs;
use std::process::Command;

use anyhow::ensure;
use warifu_client::clock::now;
use warifu_protocol::{FinishedPlan, PlanProof};
use warifu_testkit::{DAY, HOUR, eventually, node, until};
use warifu_trial::cluster::LocalCluster;

use super::DOCTOR;
use super::sites::with_journals;
use crate::cluster::{READY, Running, edit_toml};

const MACHINES: [&str; 6] = ["cluster/node-1", "cluster/node-2", "cluster/node-3", "vault-1", "vault-2", "vault-3"];
const LOAD_CRL: &str = "crl update new.crl --json +0";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn old_machines_stop_at_the_first_contact_with_a_crl_loader() -> anyhow::Result<()> {
    let mut run = with_journals(3, 2).await?;
    let doctor = run.holder("doctor", DOCTOR).await?;
    run.complete_point(&[1, 2, 3]).await?;
    run.cluster.kill_all_nodes();
    for path in MACHINES.map(|name| run.path(name)) {
        ensure!(Command::new("cp").arg("-a").arg(&path).arg(path.with_extension("old")).status()?.success());
    }
    recover_twice(&mut run).await?;

    // This desk has only the genesis, and took no part in the recoveries.
    fs::remove_dir_all(run.path("state"))?;
    run.write("new.crl", run.cluster.jpki.crl(2, &[], now().minus(HOUR), now().plus(DAY))?)?;
    run.ends(0, LOAD_CRL)?;
    crate::cluster::rsa_keys::deposit(&run, &run.path("deposit"), "dr-1")?;
    run.ends(0, "credential import --rsa-key deposit +2 +3")?;

    // A round without a new CRL needs the plans too.
    let kept = run.files("state/warifu", ".plans.json")?.remove(0);
    let plans = fs::read(&kept)?;
    fs::write(&kept, "[")?;
    run.ends(1, "crl fetch new.crl --json +0")?.says("plans.json")?;
    fs::write(&kept, &plans)?;

    switch_on_old_machines(&mut run).await?;
    let [mut unfinished, _]: [FinishedPlan; 2] = serde_json::from_slice(&plans)?;
    unfinished.proof.consents.pop();
    ensure!(run.cluster.client(LocalCluster::CLIENT_CA, READY)?.show_plan(&unfinished).await?.stopped.is_empty());
    run.sign_as(&doctor, "old").await?;
    run.ends(1, LOAD_CRL)?.says("RETIRED")?;
    eventually(async || has_stopped(&run, 1).and_then(|()| has_stopped(&run, 2))).await?;

    // A node without peers has no leader, and is not confirmed.
    run.cluster.kill_all_nodes();
    run.at(1, 1, "--exit-with-stdin")?.says("stopped for good")?;
    run.cluster.start_node(node(3))?;
    eventually(async || {
        run.warifu("status").output()?;
        has_stopped(&run, 3)
    })
    .await
}

/// Sites 1 and 2 recover on spare machines, both times from the same point. Site 3 returns afterwards.
async fn recover_twice(run: &mut Running) -> anyhow::Result<()> {
    run.cluster.configure_node(node(1), |config| config.node.roster = Some("on-the-lost-machine.json".into()))?;
    for (plan, lost) in [("first", &[1, 2, 3][..]), ("second", &[1, 2])] {
        run.lose(lost)?;
        run.agree_on_plan(&[1, 2], plan)?;
        run.come_back(&[1, 2]).await?;
    }
    run.bring_back(3, &[1, 2]).await?;
    let fetched = run.path("cluster/node-3/data/finished-plans-3.json");
    let count = || anyhow::Ok(serde_json::from_slice::<Vec<PlanProof>>(&fs::read(&fetched)?)?.len());
    until("site 3 has both plans", async || Ok(count()? == 2)).await
}

async fn switch_on_old_machines(run: &mut Running) -> anyhow::Result<()> {
    run.cluster.kill_all_nodes();
    run.cluster.kill_coordinator(0);
    for path in MACHINES.map(|name| run.path(name)) {
        fs::rename(&path, path.with_extension("recovered"))?;
        fs::rename(path.with_extension("old"), path)?;
    }
    edit_toml(&run.coordinator_file("config.toml"), |config| drop(config.remove("roster")))?;
    run.cluster.start_node(node(1))?;
    run.cluster.start_node(node(2))?;
    run.cluster.start_coordinator(0)?;
    Ok(run.cluster.wait_ready(READY).await?)
}

fn has_stopped(run: &Running, site: u8) -> anyhow::Result<()> {
    run.admin_ends(site, 0, "status")?.out_has("showed it the finished plan")
}
