//! Daily points, and a recovery from copies that have left the building.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::json;
use tokio::task::block_in_place;
use warifu_node::disk::local::{LocalStore, Mark};
use warifu_node::disk::store::Database;
use warifu_protocol::{CredentialId, OrderCommand, StopId};
use warifu_testkit::{ensure_eq, ensure_lacks, eventually, until};
use warifu_trial::cluster::LocalCluster;

use super::DOCTOR;
use super::clock::Clock;
use super::sites::with_journals;
use crate::cluster::commands::until_all_applied;
use crate::cluster::{READY, Running};
use crate::support::command::Ends as _;

const ALL: &[u8] = &[1, 2, 3, 4, 5];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime and a release run"]
async fn staggered_copies_recover_daily_point_despite_destructions() -> anyhow::Result<()> {
    let Some(clock) = Clock::take_over()? else { return Ok(()) };
    let mut run = with_journals(5, 3).await?;
    let doctor = run.holder("doctor", DOCTOR).await?;
    let first = run.certified("first", DOCTOR).await?;
    let second = run.certified("second", DOCTOR).await?;
    run.certified("colleague", DOCTOR).await?;
    run.complete_point(ALL).await?;
    let stop = run.destroy(first, ALL, &[1]).await?;
    run.complete_point(ALL).await?;
    ensure_eq!(run.attestations(stop).await?, 0);

    // Sites 1 to 3 store the next daily point before it is complete, and site 5 after that.
    run.jump(&clock, 1, 0).await?;
    run.complete_point(&[1, 2, 3, 4]).await?;
    let daily = run.back_up(5)?["point"].take();
    run.complete_point(ALL).await?;
    until("all sites attest", async || Ok(run.attestations(stop).await? == 5)).await?;

    // Destructions cause one rotation in 24 hours.
    run.jump(&clock, 1, 2).await?;
    let stop = run.destroy(second, ALL, &[2]).await?;
    for site in ALL {
        run.jump(&clock, 1, 4 * u64::from(*site)).await?;
        run.complete_point(ALL).await?;
        run.back_up(*site)?;
        let file = run.only_daily_file(*site)?;
        ensure!(file.to_string_lossy().ends_with(&format!("-{daily}-kek2.zip")), "{file:?}");
        run.shell(&format!("cp -a vault-{site} tape-{site}"))?;
    }
    ensure_eq!(run.attestations(stop).await?, 0);

    run.lose(ALL)?;
    ALL.iter().try_for_each(|site| run.shell(&format!("rm -r vault-{site} && mv tape-{site} vault-{site}")))?;
    let drills = run.collect(&[1, 3, 5], "drill", "offer --drill")?;
    run.ends(0, &format!("recover plan --drill {drills} --out drill"))?.says("NEWER points")?;
    ensure_eq!(run.agree_on_plan(ALL, "plan")?["point"]["index"], daily);
    for site in ALL {
        ensure_eq!(run.recover_at(*site, 0, "apply --plan final.json")?.json()?["keys"], 3);
    }
    run.come_back(ALL).await?;
    run.sign_as(&doctor, "after").await?;
    eventually(async || run.json("credential csr colleague")).await?;
    ensure_eq!(run.shown("second")?["state"], "destroyed");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime and a release run"]
async fn nodes_wait_at_most_two_days_for_daily_point() -> anyhow::Result<()> {
    let Some(clock) = Clock::take_over()? else { return Ok(()) };
    let mut run = with_journals(3, 2).await?;
    let first = run.certified("first", DOCTOR).await?;
    let second = run.certified("second", DOCTOR).await?;
    run.certified("third", DOCTOR).await?;
    for day in 0..8 {
        run.jump(&clock, day, 2).await?;
        let date = format!("daily-{}", warifu_client::clock::now().format_in_japan("%Y%m%d"));
        until("every site has the day's file", async || {
            let mut have = 0;
            for site in 1..=3 {
                if fs::remove_file(run.path(format!("cluster/node-{site}/data/backup-due"))).is_ok() {
                    run.back_up(site)?;
                }
                have += run.files(&format!("vault-{site}/backup"), &date)?.len();
            }
            Ok(have == 3)
        })
        .await?;
    }
    let offer = run.recover_at(1, 0, "offer --drill")?;
    ensure_eq!(offer.err.matches("checking point").count(), 7);
    ensure_eq!(offer.err.matches("with 3 of 3 keys").count(), 7);

    // The other sites stop backing up, so no further point is complete.
    let earlier = run.destroy(first, &[1], &[1]).await?;
    run.jump(&clock, 8, 3).await?;
    let later = run.destroy(second, &[1], &[1, 2]).await?;
    run.jump(&clock, 9, 4).await?;
    until("site 1 attests", async || {
        run.back_up(1)?;
        Ok(run.attestations(earlier).await? == 1)
    })
    .await?;
    ensure_eq!(run.attestations(later).await?, 0);
    ensure!(!run.files("vault-1/keys", "site-")?.remove(0).join("kek/kek-00000001").exists());
    ensure_eq!(run.files("vault-1/backup", "daily-")?.len(), 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime and a release run"]
async fn clock_jump_across_restart_deletes_no_point_or_kek() -> anyhow::Result<()> {
    const SITES: &[u8] = &[1, 2, 3];
    let Some(clock) = Clock::take_over()? else { return Ok(()) };
    let mut run = with_journals(3, 2).await?;
    let first = run.certified("first", DOCTOR).await?;
    run.certified("second", DOCTOR).await?;
    run.complete_point(SITES).await?;
    run.back_up(1)?;
    let daily = run.only_daily_file(1)?;
    run.destroy(first, SITES, &[1]).await?;

    run.restart_at(&clock, 400, 1, false).await?;
    until("site 1 has the file of the new day", async || {
        run.complete_point(SITES).await?;
        Ok(run.files("vault-1/backup", "daily-")?.iter().any(|file| *file != daily))
    })
    .await?;
    run.back_up(1)?;
    ensure!(daily.exists(), "the earlier daily point is gone");
    ensure_eq!(run.kek(1)?["destroyed"], json!([]));

    run.jump(&clock, 401, 2).await?;
    until("the generation is destroyed once the node has run for its age", async || {
        run.complete_point(SITES).await?;
        Ok(run.kek(1)?["destroyed"][0] == 1)
    })
    .await
}

fn offer_with_registries_of_site_1(run: &Running) -> anyhow::Result<String> {
    let files = run.files("vault-1/backup", ".registry")?;
    Ok(files.iter().fold("offer --drill --registry".to_owned(), |line, path| format!("{line} {}", path.display())))
}

/// Damages the backups of the stopped site 2 in ways that it can overcome, and puts them back with the daily points as one file only.
pub(super) fn an_offer_names_each_way_that_is_left(run: &Running) -> anyhow::Result<()> {
    run.shell("cp -a vault-2 whole && chmod 755 vault-2/keys/site-*/kek/*")?;
    run.recover_at(2, 1, "offer --drill")?.says("chmod -R go= vault-2/keys")?;
    run.shell("chmod -R go= vault-2/keys && chmod 755 vault-2/keys/site-*/identity.key")?;
    run.recover_at(2, 1, "offer --drill")?.says("file_mode=0600")?;

    run.shell(
        "chmod -R go= vault-2/keys && rm -f vault-2/backup/daily-* && truncate -s -100 vault-2/backup/*.registry",
    )?;
    run.recover_at(2, 1, "offer --drill")?.says(".registry from another site")?;
    let borrowing = offer_with_registries_of_site_1(run)?;
    run.recover_at(2, 0, &borrowing)?.says("2 of 2 keys")?;
    run.shell(&format!("sed -i '1s/^[0-9a-f]*/{}/' vault-2/backup/*.sha256", "0".repeat(64)))?;
    run.recover_at(2, 1, &borrowing)?.says("is not used")?;
    run.shell("rm -r vault-2/backup/*.sha256 vault-2/backup/archive")?;
    let offered = run.recover_at(2, 0, &borrowing)?;
    offered.says("NO CHECKSUM")?;
    offered.says("NO AUDIT ARCHIVE")?;

    run.shell("cd vault-2/keys/site-*/kek && mv kek-00000001 kek-00000002")?;
    run.recover_at(2, 1, &borrowing)?.says("that was taken with it")?;
    run.shell("rm -r vault-2 && mv whole vault-2")?;
    run.shell("cd vault-2/backup && for file in daily-*; do rm -f point-*-$(echo $file | cut -d- -f4).*; done")
}

/// Checks that site 2 takes no roster from a registry that it cannot confirm. The cluster has been recovered before.
pub(super) fn a_borrowed_registry_is_no_pin(run: &Running) -> anyhow::Result<()> {
    let borrowing = offer_with_registries_of_site_1(run)?;
    run.shell("cp -a vault-2 whole && cd vault-2 && rm -f journal/*.journal backup/daily-* backup/*.registry")?;
    run.recover_at(2, 1, &borrowing)?.says("site 2 offers point")?;
    run.shell("rm vault-2/backup/*.sha256")?;
    ensure_lacks!(run.recover_at(2, 1, &borrowing)?.out, "replace-store");
    run.shell("rm -r vault-2 && mv whole vault-2")
}

impl Running {
    /// Lets time pass, as if the nodes had run all along.
    pub(super) async fn jump(&mut self, clock: &Clock, day: u64, hour: u64) -> anyhow::Result<()> {
        self.restart_at(clock, day, hour, true).await
    }

    /// Moves the clock while the nodes are stopped, because a running node would doubt it.
    async fn restart_at(&mut self, clock: &Clock, day: u64, hour: u64, has_run: bool) -> anyhow::Result<()> {
        until_all_applied(&self.cluster).await?;
        let sites = Vec::from_iter(self.cluster.running());
        sites.iter().for_each(|site| self.cluster.stop_node(*site));
        clock.set(day, hour)?;
        for site in sites {
            if has_run {
                let path = self.cluster.node_directory(site).join("data/local.redb");
                let cluster = self.cluster.genesis().cluster();
                block_in_place(|| {
                    let local = LocalStore::open_locked(Database::open(&path, Default::default())?, site, cluster)?;
                    local.set_mark(Mark::RunningTime, warifu_client::clock::now().0)
                })?;
            }
            self.cluster.start_node(site)?;
        }
        for site in self.cluster.running() {
            let is_confirmed = async || self.cluster.node_status(site).await.is_some_and(|status| status.confirmed);
            until("the node is confirmed", async || Ok(is_confirmed().await)).await?;
        }
        let desk = self.cluster.client(LocalCluster::CLIENT_CA, READY)?;
        until("the coordinator reaches the nodes", async || Ok(desk.status().await?.nodes.iter().all(|one| one.usable)))
            .await
    }

    /// Waits until these sites have retired exactly these KEK generations.
    pub(super) async fn until_retired(&self, sites: &[u8], retired: &[u32]) -> anyhow::Result<()> {
        for site in sites {
            until("a rotation waits", async || Ok(self.kek(*site)?["retired"] == json!(retired))).await?;
        }
        Ok(())
    }

    /// Destroys a key, and waits for its rotation.
    async fn destroy(&self, credential: CredentialId, sites: &[u8], retired: &[u32]) -> anyhow::Result<StopId> {
        let answer = self.cluster.order(OrderCommand::Destroy { credential }, None).await?;
        self.until_retired(sites, retired).await?;
        Ok(answer.stop.context("a destruction is a stop")?.stop)
    }

    async fn attestations(&self, stop: StopId) -> anyhow::Result<usize> {
        Ok(self.cluster.client(LocalCluster::CLIENT_CA, READY)?.stop(stop).await?.gone.len())
    }

    fn only_daily_file(&self, site: u8) -> anyhow::Result<PathBuf> {
        let mut files = self.files(&format!("vault-{site}/backup"), "daily-")?;
        ensure!(files.len() == 1, "{files:?}");
        Ok(files.remove(0))
    }

    pub(super) fn shell(&self, line: &str) -> anyhow::Result<()> {
        Command::new("sh").args(["-c", line]).current_dir(self.directory.path()).ends(0).map(drop)
    }
}
