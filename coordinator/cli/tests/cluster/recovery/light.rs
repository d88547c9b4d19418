//! What the status, the sites and an import say while backups are moved, damaged and mended.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use warifu_protocol::KeyRules;
use warifu_testkit::{ensure_contains, ensure_eq, eventually, http, node, until};
use warifu_trial::cluster::{LocalCluster, LocalClusterOptions};

use super::says;
use crate::cluster::Running;

#[tokio::test(flavor = "multi_thread")]
async fn one_light_follows_the_checks_of_the_sites() -> anyhow::Result<()> {
    let other_device = tempfile::tempdir_in("/dev/shm")?;
    let run = start(other_device.path()).await?;
    let desk = run.desk();
    crate::cluster::rsa_keys::deposit(&run, &desk.path("deposit"), "dr-1")?;
    let import = format!("credential import --rsa-key deposit --yes --approve-with {}", desk.key_of("security-2"));
    says(&desk.by("security-1", 0, &import)?, "not backed up yet")?;

    // Site 3 has only its keys on the data disk.
    fs::create_dir(desk.path("keys-3"))?;
    let backup = run.at(3, 0, "backup --to vault-3/backup --keys-to keys-3")?.json()?;
    ensure!(backup["point"].is_null() && backup.to_string().contains("DOES NOT COUNT"), "{backup}");
    run.complete_point(&[1, 2]).await?;
    shows(&run, "yes", 3, "on-data-disk").await?;
    let imported = desk.by("security-1", 0, &import)?;
    says(&imported, "safe to destroy")?;

    a_saved_kek_is_mended_from_a_sound_one(&run).await?;
    missing_files_are_noticed_without_a_backup(&run).await?;

    // Only reading the journal back finds a changed line.
    let journal = run.files("vault-1/journal", ".journal")?.remove(0);
    let mut bytes = fs::read(&journal)?;
    *bytes.iter_mut().rev().nth(2).context("a line")? ^= 1;
    std::os::unix::fs::FileExt::write_all_at(&fs::File::options().write(true).open(journal)?, &bytes, 0)?;
    run.back_up(1)?;
    shows(&run, "no", 1, "point-lost").await?;
    says(&desk.by("security-1", 0, &import)?, "A RECOVERY IS NOT ASSURED")?;
    Ok(())
}

async fn a_saved_kek_is_mended_from_a_sound_one(run: &Running) -> anyhow::Result<()> {
    let saved = run.files("vault-1/keys", "site-")?.remove(0).join("kek/kek-00000001");
    let own = run.desk().path("cluster/node-1/keys/kek/kek-00000001");
    let key = fs::read(&own)?;
    for damage in [&[][..], &[7; 32]] {
        fs::write(&saved, damage)?;
        run.back_up(1)?;
        ensure!(fs::read(&saved)? == key, "the copy is not mended");
    }
    fs::write(&own, [8; 32])?;
    run.back_up(1)?;
    ensure!(fs::read(&saved)? == key, "the damage has spread");
    fs::write(&saved, [7; 32])?;
    run.at(1, 1, "backup --to vault-1/backup --keys-to vault-1/keys")?;
    ensure_eq!(run.admin(1, "backups")?["backups"]["recoverable_from"], Value::Null);
    shows(run, "no", 1, "keys-unusable").await?;
    fs::write(&own, key)?;
    run.back_up(1)?;
    shows(run, "yes", 3, "on-data-disk").await
}

async fn missing_files_are_noticed_without_a_backup(run: &Running) -> anyhow::Result<()> {
    let path = |name| run.desk().path(name);
    let request = path("cluster/node-2/data/backup-due");
    run.back_up(2)?;
    fs::rename(path("vault-2/backup"), path("vault-2/away"))?;
    fs::rename(path("vault-3/journal"), path("vault-3/away"))?;
    shows(run, "no", 2, "files-missing").await?;
    shows(run, "no", 3, "journal-failing").await?;
    until("the node asks for a backup", async || Ok(request.exists())).await?;
    fs::rename(path("vault-2/away"), path("vault-2/backup"))?;
    fs::rename(path("vault-3/away"), path("vault-3/journal"))?;
    shows(run, "yes", 3, "on-data-disk").await
}

/// Waits until the status, site 3 and its metrics show this state, with this site among the lacking ones.
async fn shows(run: &Running, state: &str, site: u8, reason: &str) -> anyhow::Result<()> {
    eventually(async || {
        let light = run.admin(3, "backups")?["backups"]["recovery"].clone();
        let lacking = light["lacking"].as_array().context("a list")?;
        ensure!(light["state"] == state && lacking.contains(&json!({ "node": site, "reason": reason })), "{light}");
        ensure_eq!(run.desk().json(&["status"])?["recovery"], light);
        let metrics = http::get(run.cluster.node_http(node(3)).context("an address")?, "/metrics").await?.text();
        ensure_contains!(metrics, &format!("warifu_node_recoverable{{state=\"{state}\"}} 1"));
        Ok(())
    })
    .await
}

/// Starts a strict cluster without the setting for trials. Each `vault-N` leads into this directory.
async fn start(vaults: &std::path::Path) -> anyhow::Result<Running> {
    let (directory, options) = Running::options(3, 2)?;
    let cluster = LocalCluster::found(&LocalClusterOptions { key_rules: Some(KeyRules::ALLOW_ALL), ..options })?;
    for site in 1..=3 {
        let vault = format!("vault-{site}");
        for part in ["backup", "keys", "journal"] {
            fs::create_dir_all(vaults.join(&vault).join(part))?;
        }
        std::os::unix::fs::symlink(vaults.join(&vault), directory.path().join(&vault))?;
        let path = cluster.node_directory(node(site)).join("config.toml");
        let mut config = warifu_node::config::NodeConfig::from_toml(&fs::read_to_string(&path)?)?;
        config.node.journal = Some(vaults.join(vault).join("journal"));
        config.node.allow_backups_on_data_disk = None;
        fs::write(path, toml::to_string(&config)?)?;
    }
    Running::start(cluster, directory).await
}
