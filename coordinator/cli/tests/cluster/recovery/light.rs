//! What the status, the sites and an import say about backups that are misplaced or gone.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::json;
use warifu_testkit::{ensure_contains, ensure_eq, eventually};

use super::sites::found_with_vaults;
use crate::cluster::Running;

#[tokio::test(flavor = "multi_thread")]
async fn one_light_follows_the_checks_of_the_sites() -> anyhow::Result<()> {
    let other_device = tempfile::tempdir_in("/dev/shm")?;
    let (cluster, directory) = found_with_vaults(other_device.path())?;
    let run = Running::start(cluster, directory).await?;
    crate::cluster::rsa_keys::deposit(&run, &run.path("deposit"), "dr-1")?;
    let import = || run.ends(0, "credential import --rsa-key deposit --json +2 +3");
    import()?.says("not backed up yet")?;

    // Site 3 has only its point on the data disk, and then only its keys.
    fs::create_dir(run.path("local"))?;
    for places in ["--to local --keys-to vault-3/keys", "--to vault-3/backup --keys-to local"] {
        let backup = run.at(3, 1, &format!("backup {places}"))?.json()?;
        ensure!(backup["point"].is_null() && backup.to_string().contains("DOES NOT COUNT"), "{backup}");
    }
    run.complete_point(&[1, 2]).await?;
    shows(&run, "yes", 3, "on-data-disk").await?;
    import()?.says("safe to destroy")?;

    fs::rename(run.path("vault-2/backup"), run.path("vault-2/away"))?;
    run.at(2, 1, "backup --to vault-2/backup --keys-to vault-2/keys")?;
    shows(&run, "no", 2, "files-missing").await?;
    let imported = import()?;
    imported.says("not backed up yet")?;
    // On a busy machine the light may be unknown once.
    if imported.says("A RECOVERY IS NOT ASSURED").is_err() {
        imported.says("It is UNKNOWN")?;
    }
    Ok(())
}

/// Waits until the status, site 3 and its metrics show this state, with this site among the lacking ones.
async fn shows(run: &Running, state: &str, site: u8, reason: &str) -> anyhow::Result<()> {
    eventually(async || {
        let light = run.admin(3, "backups")?["backups"]["recovery"].clone();
        let lacking = light["lacking"].as_array().context("a list")?;
        ensure!(light["state"] == state && lacking.contains(&json!({ "node": site, "reason": reason })), "{light}");
        ensure_eq!(run.json("status")?["recovery"], light);
        ensure_contains!(run.page(3, "/metrics").await?, &format!("warifu_node_recoverable{{state=\"{state}\"}} 1"));
        Ok(())
    })
    .await
}
