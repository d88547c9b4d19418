//! What waits for a backup point, and when the cluster stops counting on one.

use std::fs;

use anyhow::ensure;
use serde_json::json;
use warifu_protocol::OrderCommand;
use warifu_testkit::{ensure_contains, eventually, until};
use warifu_trial::cluster::LocalCluster;

use super::clock::Clock;
use super::conversion::convert;
use super::sites::legacy_with_journals;
use crate::cluster::{READY, Running};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime and a release run"]
async fn key_changes_wait_for_recovery_point() -> anyhow::Result<()> {
    let Some(clock) = Clock::take_over()? else { return Ok(()) };
    let mut run = legacy_with_journals().await?;
    crate::cluster::rsa_keys::deposit(&run, &run.path("deposit"), "dr-1")?;
    let import = |run: &Running| run.ends(0, "credential import --rsa-key deposit --json +2 +3");
    let is_recoverable = |run: &Running| anyhow::Ok(!run.admin(1, "backups")?["backups"]["recoverable_from"].is_null());
    // Site 3 saves its keys, but stores no point.
    run.write("vault-3/backup/archive", "")?;
    run.at(3, 1, "backup --to vault-3/backup --keys-to vault-3/keys")?;
    fs::remove_file(run.path("vault-3/backup/archive"))?;
    run.back_up(1)?;
    ensure!(!is_recoverable(&run)?, "one site is too few");
    run.complete_point(&[1, 2]).await?;
    let credential = convert(&run).await?;
    import(&run)?.says("not backed up yet")?;

    let stop = run.cluster.order(OrderCommand::Destroy { credential }, None).await?.stop.expect("a stop").stop;
    let client = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
    let attested =
        async || anyhow::Ok(Vec::from_iter(client.stop(stop).await?.gone.iter().map(|gone| gone.node.get())));
    run.until_retired(&[1, 2], &[1]).await?;
    until("site 3 waits for no point", async || Ok(run.kek(3)?["destroyed"] == json!([1]))).await?;
    let old_kek = run.files("vault-1/keys", "site-")?.remove(0).join("kek/kek-00000001");
    fs::write(&old_kek, [7; 32])?;
    run.back_up(1)?;
    ensure!(fs::read(&old_kek)? != [7; 32], "the KEK that only the old point needs is not mended");
    ensure!(old_kek.exists(), "the old KEK is gone before the new point is complete");
    ensure!(is_recoverable(&run)?, "the old point no longer counts");
    ensure!(attested().await?.is_empty(), "the new point is not complete");
    run.complete_point(&[3, 2, 1]).await?;
    ensure!(old_kek.exists(), "the old KEK is gone before the next daily point");
    run.jump(&clock, 1, 0).await?;
    run.complete_point(&[3, 2, 1]).await?;
    run.back_up(3)?;
    until("all sites attest", async || Ok(attested().await? == [1, 2, 3])).await?;
    let registries = run.files("vault-1/backup", ".registry")?;
    ensure!(!old_kek.exists(), "the old KEK is still saved");
    ensure!(registries.len() == 1, "{registries:?}");
    import(&run)?.says("safe to destroy")?;

    // The journal's volume goes away, and comes back.
    let (journal, away) = (run.files("vault-1/journal", ".journal")?.remove(0), run.path("away"));
    let suspend = |code| run.ends(code, "credential suspend dr-1 --no-wait --json +0");
    eventually(async || suspend(0)?.says("journalled: ")).await?;
    fs::rename(&journal, &away)?;
    eventually(async || suspend(3)?.says("node(s) 1 do not confirm that their journals")).await?;
    ensure_contains!(run.back_up(1)?.to_string(), "DOES NOT COUNT");
    fs::rename(&away, &journal)?;
    run.journalled(&[1], "credential-suspended: dr-1").await?;
    until("the sites count again", async || is_recoverable(&run)).await?;

    fs::write(&journal, "")?;
    fs::write(run.files("vault-3/journal", ".journal")?.remove(0), "")?;
    until("the point no longer counts", async || Ok(!is_recoverable(&run)?)).await?;
    // Two of three journals are gone, as after a recovery. Site 1 may have begun again before the second went.
    eventually(async || {
        let _ = run.admin(1, "overrule-journal --yes");
        ensure!(!run.journal(1)?.trim().is_empty() && !run.journal(3)?.trim().is_empty(), "a journal is still empty");
        Ok(())
    })
    .await?;
    run.recover_at(1, 1, "offer --drill")?.says("GAP")?;
    run.complete_point(&[1, 2]).await?;
    run.recover_at(1, 0, "offer --drill")?.says("1 of 1 keys\n")?;

    run.cluster.order(OrderCommand::EnrolFacility { facility: "1310000009".parse()? }, None).await?;
    run.journalled(&[1], "1310000009").await?;
    let newer = format!("-{}.shares", run.back_up(1)?["point"]);
    fs::remove_file(run.files("vault-1/backup", &newer)?.remove(0))?;
    let backup = run.back_up(1)?;
    ensure!(backup["point"].is_null() && is_recoverable(&run)?, "only the newer point is gone: {backup}");
    run.files("vault-1/backup", ".registry")?.into_iter().try_for_each(|path| fs::write(path, "cut"))?;
    ensure!(run.back_up(1)?["recoverable_from"].is_null(), "the point is damaged");
    Ok(())
}
