//! Machines that start without their journals: after recoveries, and with a hanging mount.

use std::ffi::OsString;
use std::fs;

use anyhow::Context as _;
use warifu_testkit::{ensure_contains, eventually, node};

use super::DOCTOR;
use super::sites::with_journals;
use crate::cluster::{READY, Running};

const SITES: [u8; 3] = [1, 2, 3];

/// Cuts the power, and changes the ending in the names of every site's stores and keys.
fn rename_disks(run: &mut Running, from: &str, to: &str) -> anyhow::Result<()> {
    run.cluster.kill_all_nodes();
    for site in SITES {
        let directory = run.cluster.node_directory(node(site));
        for part in ["data", "keys"] {
            fs::rename(directory.join(format!("{part}{from}")), directory.join(format!("{part}{to}")))?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn machines_whose_journals_were_moved_stay_unconfirmed_after_two_recoveries() -> anyhow::Result<()> {
    let mut run = with_journals(3, 2).await?;
    let doctor = run.holder("doctor", DOCTOR).await?;
    run.complete_point(&SITES).await?;
    rename_disks(&mut run, "", "-founded")?;
    run.approved_plan("first", &run.collect(&SITES, "offer", "offer")?)?;
    run.recover_at(1, 0, "consent --yes --plan first --old-machine disconnected")?;
    run.recover_at(2, 0, "consent --yes --plan first")?.says("--old-machine")?;
    run.finish(&SITES, "first")?;
    run.come_back(&SITES).await?;
    run.sign_as(&doctor, "recovered").await?;
    ensure_contains!(run.admin(1, "audit")?.to_string(), "old machine: disconnected");
    ensure_contains!(run.admin(2, "audit")?.to_string(), "old machine: unknown");

    rename_disks(&mut run, "", "-recovered")?;
    run.agree_on_plan(&SITES, "second")?;
    for site in SITES {
        run.recover_at(site, 0, "apply --plan final.json")?;
    }
    rename_disks(&mut run, "", "-never-started")?;

    // Site 1 has a bare mount point, site 2 has empty files, and site 3 has removed the setting.
    let bare = run.path("bare");
    fs::create_dir(&bare)?;
    for path in run.files("vault-2/journal", ".journal")? {
        fs::write(bare.join(path.file_name().context("a name")?), "")?;
    }
    for site in SITES {
        run.cluster.configure_node(node(site), |config| config.node.journal = (site < 3).then(|| bare.clone()))?;
    }
    for disks in ["-founded", "-recovered", "-never-started", "-founded"] {
        rename_disks(&mut run, disks, "")?;
        for site in SITES {
            run.cluster.start_node(node(site))?;
        }
        for (site, reason) in SITES.into_iter().zip(["is missing", "has only 0", "no longer set"]) {
            run.until_unconfirmed(site, reason).await?;
        }
        rename_disks(&mut run, "", disks)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and a release run"]
async fn site_with_hanging_journal_signs_after_restart() -> anyhow::Result<()> {
    // No server ever answers this mount, and only the node sees it.
    const HANG: &str = r#"exec 9<>/dev/fuse
        mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0 hanging "$0"
        exec "$@""#;
    let mut run = with_journals(3, 2).await?;
    let doctor = run.holder("doctor", DOCTOR).await?;
    run.journalled(&SITES, "doctor").await?;
    let mut launcher = Vec::from(["unshare", "--mount", "sh", "-ec", HANG].map(OsString::from));
    launcher.push(run.path("vault-1/journal").into());
    let http = run.cluster.node_http(node(1)).context("an address")?;
    run.cluster.move_node(node(1), http, launcher);
    run.cluster.stop_node(node(1));
    run.cluster.start_node(node(1))?;
    run.cluster.wait_ready(READY).await?;

    run.cluster.stop_node(node(2));
    run.cluster.wait_ready(READY).await?;
    run.sign_as(&doctor, "hanging").await?;
    eventually(async || run.admin_ends(1, 0, "backups")?.out_has("does not respond")).await
}
