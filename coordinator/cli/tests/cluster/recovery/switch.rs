//! A switch of keys among backups, receipts and a recovery.

use anyhow::{Context as _, ensure};
use serde_json::json;
use warifu_protocol::OrderCommand;
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, eventually, until};
use warifu_threshold::rsa::KeySize;

use super::DOCTOR;
use super::clock::Clock;
use super::sites::with_journals;
use crate::cluster::commands::until_all_applied;
use crate::cluster::{READY, Running};

const ALL: &[u8] = &[1, 2, 3];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime and a release run"]
async fn key_switch_survives_recovery_from_earlier_backup() -> anyhow::Result<()> {
    let Some(clock) = Clock::take_over()? else { return Ok(()) };
    let mut run = with_journals(3, 2).await?;
    let doctor = run.holder("doctor", DOCTOR).await?;
    let credential = doctor.credential;
    run.sign_as(&doctor, "old").await?;
    run.complete_point(ALL).await?;
    copy_backups(&run, "vault", "early")?;

    let next = run.cluster.next_key(credential, KeySize::Rsa2048).await?.key;
    let refused = run.cluster.switch_key(credential, &[DOCTOR]).await.err().context("the key is in no backup")?;
    ensure_contains!(format!("{:#}", anyhow::Error::from(refused)), "backup point");
    until_all_applied(&run.cluster).await?;
    run.complete_point(ALL).await?;
    ensure_eq!(run.cluster.keys_of(credential).await?.is_next_backed_up, Some(true));
    copy_backups(&run, "vault", "late")?;
    run.cluster.switch_key(credential, &[DOCTOR]).await?;
    run.journalled(ALL, "key-switched").await?;
    run.sign_as(&doctor, "new").await?;
    let former = run.cluster.keys_of(credential).await?.keys.former[0].clone();
    ensure_eq!(former.destroyed_at, None);

    run.complete_point(ALL).await?;
    until_shares(&run, 1.0).await?;
    run.until_retired(ALL, &[1]).await?;
    let desk = run.cluster.desk(READY);
    ensure!(desk.sites()?.key_receipts(credential, former.handle).await?.is_empty(), "the daily point has the key");
    run.jump(&clock, 1, 0).await?;
    let desk = run.cluster.desk(READY);
    until("all sites attest", async || {
        run.complete_point(ALL).await?;
        let receipts = desk.sites()?.key_receipts(credential, former.handle).await?;
        Ok(receipts.iter().filter(|one| one.body.key_id == Some(former.key)).count() == ALL.len())
    })
    .await?;
    eventually(async || {
        let events = run.audit(0, "search --holder doctor --json")?.out;
        for kind in ["shares-deleted", "destruction-receipt"] {
            ensure_contains!(events, &format!("\"key-{kind}\""));
            ensure_lacks!(events, &format!("\"{kind}\""));
        }
        Ok(())
    })
    .await?;

    // Only the journals are left, and copies that still have the destroyed key.
    run.lose(ALL)?;
    copy_backups(&run, "early", "vault")?;
    let offers = run.collect(ALL, "offer", "offer")?;
    run.ends(0, &format!("recover plan {offers} --out without-key"))?.says("she has LOST it")?;
    copy_backups(&run, "late", "vault")?;
    ensure_eq!(run.agree_on_plan(ALL, "plan")?["restrictions"], json!(["key-switched: doctor"]));
    run.come_back(ALL).await?;
    ensure_eq!(run.shown("doctor")?["state"], "active");
    ensure_eq!(run.cluster.keys_of(credential).await?.keys.in_use, next);
    run.sign_as(&doctor, "recovered").await?;
    run.proves("old").await?;
    run.proves("recovered").await?;
    eventually(async || run.json("credential csr doctor")).await?;
    run.complete_point(ALL).await?;
    until_shares(&run, 1.0).await?;
    run.cluster.order(OrderCommand::Destroy { credential }, None).await?;
    until_shares(&run, 0.0).await
}

/// Copies each site's backups and saved keys, but not its journal.
fn copy_backups(run: &Running, from: &str, to: &str) -> anyhow::Result<()> {
    for site in ALL {
        run.shell(&format!("mkdir -p {to}-{site} && rm -rf {to}-{site}/backup {to}-{site}/keys"))?;
        run.shell(&format!("cp -a {from}-{site}/backup {from}-{site}/keys {to}-{site}"))?;
    }
    Ok(())
}

async fn until_shares(run: &Running, count: f64) -> anyhow::Result<()> {
    for site in ALL {
        run.until_metric(*site, "warifu_node_shares_stored", count).await?;
    }
    Ok(())
}
