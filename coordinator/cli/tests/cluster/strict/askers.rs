//! What desks and registrars believe of a strict cluster's roster.

use std::fs;

use anyhow::ensure;
use warifu_client::cluster::ChainMemory;
use warifu_client::files::json_bytes;
use warifu_protocol::RosterFile;
use warifu_testkit::eventually;

use crate::cluster::commands::until_all_applied;
use crate::cluster::running;

#[tokio::test(flavor = "multi_thread")]
async fn new_officer_can_stop_without_roster_file_or_memory() -> anyhow::Result<()> {
    let run = running().await?;
    let passphrase = format!("--passphrase-file {}", run.cluster.officers.passphrase_file.display());
    let by_her = format!("--yes {passphrase} --approve-with new.key");
    let memory = ChainMemory::new(&run.path("state/warifu"), run.cluster.genesis().cluster());

    let entry = run.ends(0, &format!("officer new-key --id newcomer --role operator --out new.key {passphrase}"))?;
    run.write("new.toml", entry.out)?;
    run.change("put", "roster put-officer new.toml")?;
    // The trial's desk must follow the roster too, as for `setup sign-sample`.
    until_all_applied(&run.cluster).await?;
    run.certified("doctor", "Medical Doctor").await?;
    run.ends(0, "roster forget --yes")?.err_has("retired keys")?;
    run.ends(0, "roster forget")?.out_has("no roster")?;
    ensure!(!run.ends(0, "roster show")?.out.contains("newcomer"));
    run.ends(0, &format!("facility enrol 1310000077 {by_her}"))?;
    run.ends(0, "roster show")?.out_has("newcomer")?;

    run.ends(0, "roster forget --yes")?;
    eventually(async || run.audit(0, "search")).await?;
    run.ends(0, "roster show")?.out_has("newcomer")?;

    eventually(async || {
        run.ends(0, "status")?.out_has("strict cluster")?;
        let pinned = run.ends(0, &format!("status --roster-pin {}", "7".repeat(64)))?;
        ensure!(!pinned.out.contains("strict cluster"), "{}", pinned.out);
        pinned.out_has("THE ROSTER IS REFUSED")
    })
    .await?;

    let mut damaged = RosterFile::parse(&fs::read_to_string(memory.path())?)?;
    damaged.orders[0].consents.clear();
    fs::write(memory.path(), json_bytes(&damaged))?;
    run.ends(1, &format!("facility enrol 1310000078 {by_her}"))?.err_has("roster forget")?;
    run.ends(3, &format!("credential suspend doctor --no-wait {by_her}"))?.err_has("the stop was sent")?;
    run.ends(3, "credential revoke doctor --no-wait --json +0")?.err_has("NOT PROVED to be suspended")?;
    run.ends(0, "roster forget --yes")?;
    run.until_state("doctor", "suspended").await
}
