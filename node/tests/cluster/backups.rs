//! A site counts for a recovery only while its backups pass their checks, and keeps its daily point.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use warifu_node::background::backup::REQUEST_FILE;
use warifu_node::background::backup::points::{BackupRequest, BackupStatus};
use warifu_node::commands::backup::{self, SiteBackup};
use warifu_node::daemon::admin::{AdminReply, AdminRequest};
use warifu_protocol::Policy;
use warifu_protocol::backup::BackupFault;
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::recovery_status::{LackingSite, Recoverable};
use warifu_testkit::{ensure_contains, ensure_eq, eventually, until, until_some};

use crate::cluster::signing::{CREDENTIAL, enrol, until_generated_at};
use crate::cluster::support::{TestCluster, fails, node_id};

/// A cluster of 2 of 3, in which sites 1 and 2 back up. The tests damage site 1, and ask site 2.
struct Sites(TestCluster);

impl Sites {
    async fn start() -> anyhow::Result<Self> {
        let mut sites = Self(TestCluster::found(3, 2, Policy::default())?);
        for site in [1, 2] {
            for part in ["backup", "keys", "journal"] {
                fs::create_dir(sites.volume(site, part))?;
            }
            let journal = sites.volume(site, "journal");
            sites.0.config_mut(node_id(site)).node.journal = Some(journal);
        }
        sites.0.configure(|config| config.node.allow_backups_on_data_disk = Some(true));
        sites.0.serve_pages(node_id(1))?;
        sites.0.start_all().await?;
        enrol(&sites.0).await?;
        until_generated_at(&sites.0, &[1, 2].map(node_id)).await?;
        Ok(sites)
    }

    fn volume(&self, site: u8, part: &str) -> PathBuf {
        self.0.path(&format!("{part}-{site}"))
    }

    /// Returns the file on a volume of site 1 that has this text in its name.
    fn file(&self, volume: &str, text: &str) -> anyhow::Result<PathBuf> {
        let mut entries = fs::read_dir(self.volume(1, volume))?.flatten();
        let found = entries.find(|entry| entry.file_name().to_string_lossy().contains(text));
        Ok(found.with_context(|| format!("no file has `{text}` in its name"))?.path())
    }

    fn request(&self) -> PathBuf {
        self.0.config(node_id(1)).node.data.join(REQUEST_FILE)
    }

    async fn back_up(&self, site: u8) -> anyhow::Result<SiteBackup> {
        let [to, keys_to] = ["backup", "keys"].map(|part| self.volume(site, part));
        Box::pin(backup::run(self.0.config(node_id(site)), &to, &keys_to)).await
    }

    /// Backs up until both sites know a complete point after this index, and returns it.
    async fn complete_point(&self, after: u64) -> anyhow::Result<u64> {
        eventually(async || {
            let point = self.back_up(1).await?.point.filter(|point| *point > after);
            self.back_up(2).await?;
            for site in [1, 2] {
                let status = self.status(site).await?;
                ensure!(Some(status.points_kept[0]) == point && status.recoverable_from.is_some(), "{status:?}");
            }
            point.context("no point")
        })
        .await
    }

    async fn status(&self, site: u8) -> anyhow::Result<BackupStatus> {
        match self.0.ask(node_id(site), AdminRequest::Backups(BackupRequest::Status)).await? {
            AdminReply::Backups(status) => Ok(*status),
            other => bail!("{other:?}"),
        }
    }

    async fn backed_up(&self) -> anyhow::Result<Vec<Answer>> {
        self.0.facts(node_id(2), vec![Question::BackedUp(CREDENTIAL)]).await
    }

    async fn lacks(&self, asked: u8, reason: BackupFault) -> anyhow::Result<()> {
        let light = self.status(asked).await?.recovery;
        let is_named = light.lacking.contains(&LackingSite { node: node_id(1), reason });
        ensure!(light.state == Recoverable::No && is_named, "not {reason:?}: {light:?}");
        Ok(())
    }

    async fn until_lacking(&self, reason: BackupFault) -> anyhow::Result<()> {
        eventually(async || self.lacks(2, reason).await).await?;
        ensure_eq!(self.backed_up().await?, [Answer::BackedUp(Some(false))]);
        Ok(())
    }

    async fn until_backed_up(&self) -> anyhow::Result<()> {
        until("the key is backed up", async || Ok(self.backed_up().await? == [Answer::BackedUp(Some(true))])).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn site_counts_only_while_its_backup_is_intact() -> anyhow::Result<()> {
    let sites = Sites::start().await?;
    ensure_eq!(sites.0.metric(node_id(1), "warifu_node_backup_missing").await?, 1);
    until("the node asks for its first backup", async || Ok(sites.request().exists())).await?;
    sites.complete_point(0).await?;
    ensure_eq!(sites.0.metric(node_id(1), "warifu_node_backup_missing").await?, 0);
    ensure!(sites.0.metric(node_id(1), "warifu_node_backup_age_seconds").await? < 3600);
    ensure!(sites.file("backup", ".warifu").is_err(), "the shares were written alone");
    a_saved_kek_is_mended_from_a_sound_one(&sites).await?;

    // The node notices these without a backup.
    let away = sites.volume(1, "away");
    for (volume, fault) in [("backup", BackupFault::FilesMissing), ("journal", BackupFault::JournalFailing)] {
        fs::rename(sites.volume(1, volume), &away)?;
        sites.until_lacking(fault).await?;
        fs::rename(&away, sites.volume(1, volume))?;
    }
    sites.until_backed_up().await?;

    // Only reading the journal back finds a changed line.
    let journal = fs::File::options().write(true).open(sites.file("journal", ".journal")?)?;
    journal.write_all_at(b"?", journal.metadata()?.len() - 3)?;
    eventually(async || sites.back_up(1).await).await?;
    sites.until_lacking(BackupFault::PointLost).await
}

async fn a_saved_kek_is_mended_from_a_sound_one(sites: &Sites) -> anyhow::Result<()> {
    let saved = sites.file("keys", "site-")?.join("kek/kek-00000001");
    let own = sites.0.config(node_id(1)).kek_directory().join("kek-00000001");
    let key = fs::read(&own)?;
    for (path, damage) in [(&saved, [7_u8; 32]), (&own, [8; 32])] {
        fs::write(path, damage)?;
        sites.back_up(1).await?;
        ensure!(fs::read(&saved)? == key, "the copy is wrong after {damage:?} in {path:?}");
    }
    fs::write(&saved, [7; 32])?;
    fails(sites.back_up(1).await, "rotate the KEK")?;
    sites.lacks(1, BackupFault::KeysUnusable).await?;
    sites.until_lacking(BackupFault::KeysUnusable).await?;
    until("the node asks for a backup", async || Ok(sites.request().exists())).await?;
    fs::write(&own, key)?;
    fs::write(&saved, "")?;
    sites.back_up(1).await?;
    sites.until_backed_up().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daily_point_keeps_its_separate_files_until_it_can_be_packed() -> anyhow::Result<()> {
    let sites = Sites::start().await?;
    let daily = until_some("site 1 has a point", async || Ok(sites.back_up(1).await?.point)).await?;
    until_some("it is complete", async || Ok(sites.back_up(2).await?.recoverable_from)).await?;
    until("site 1 asks for a backup that packs it", async || Ok(sites.request().exists())).await?;
    let file = eventually(async || sites.back_up(1).await.and_then(|_| sites.file("backup", "daily-"))).await?;
    let shares = sites.file("backup", &format!("-{daily}.shares"))?;

    fs::remove_file(&file)?;
    fs::create_dir(&file)?;
    sites.0.write(node_id(1), 2).await?;
    sites.complete_point(daily).await?;
    if sites.status(1).await?.daily_points.len() > 1 {
        // Midnight has passed, and brought the next daily point.
        return Ok(());
    }
    ensure_contains!(sites.back_up(1).await?.notes.concat(), "LACKS THE DAILY");
    ensure!(shares.exists(), "the daily point is gone");
    ensure_eq!(sites.0.metric(node_id(1), "warifu_node_daily_points_behind").await?, 1);
    fs::remove_dir(&file)?;
    sites.back_up(1).await?;
    ensure!(file.is_file() && !shares.exists(), "the daily point is not packed");
    Ok(())
}
