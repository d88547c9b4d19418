//! What desks and registrars believe of a strict cluster's roster.

use std::fs;

use anyhow::ensure;
use warifu_client::cluster::ChainMemory;
use warifu_client::files::json_bytes;
use warifu_protocol::RosterFile;
use warifu_testkit::eventually;

use crate::cluster::commands::{Desk, until_all_applied, words};
use crate::cluster::running;

#[tokio::test(flavor = "multi_thread")]
async fn new_officer_can_stop_without_roster_file_or_memory() -> anyhow::Result<()> {
    let run = running().await?;
    let desk = Desk { run: &run };
    let ends = |code, line: &str| desk.ends(code, &words(line));
    let passphrase = format!("--passphrase-file {}", run.cluster.officers.passphrase_file.display());
    let by_her = format!("--yes {passphrase} --approve-with new.key");
    let memory = ChainMemory::new(&desk.path("state/warifu"), run.cluster.genesis().cluster());

    let entry = ends(0, &format!("officer new-key --id newcomer --role operator --out new.key {passphrase}"))?;
    fs::write(desk.path("new.toml"), entry.out)?;
    desk.change("put", &words("roster put-officer new.toml"))?;
    // The trial's desk must follow the roster too, as for `setup sign-sample`.
    until_all_applied(&run.cluster).await?;
    run.certified("doctor", "Medical Doctor").await?;
    ends(0, "roster forget --yes")?.err_has("retired keys")?;
    ends(0, "roster forget")?.out_has("no roster")?;
    ensure!(!ends(0, "roster show")?.out.contains("newcomer"));
    ends(0, &format!("facility enrol 1310000077 {by_her}"))?;
    ends(0, "roster show")?.out_has("newcomer")?;

    ends(0, "roster forget --yes")?;
    let search = format!("audit search --officer {} {passphrase}", run.cluster.officers.files[2].display());
    eventually(async || ends(0, &search).map(drop)).await?;
    ends(0, "roster show")?.out_has("newcomer")?;

    eventually(async || {
        ends(0, "status")?.out_has("strict cluster")?;
        let pinned = ends(0, &format!("status --roster-pin {}", "7".repeat(64)))?;
        ensure!(!pinned.out.contains("strict cluster"), "{}", pinned.out);
        pinned.out_has("THE ROSTER IS REFUSED")
    })
    .await?;

    let mut damaged = RosterFile::parse(&fs::read_to_string(memory.path())?)?;
    damaged.orders[0].consents.clear();
    fs::write(memory.path(), json_bytes(&damaged))?;
    ends(1, &format!("facility enrol 1310000078 {by_her}"))?.err_has("roster forget")?;
    ends(3, &format!("credential suspend doctor --no-wait {by_her}"))?.err_has("the stop was sent")?;
    desk.by("operator-1", 3, "credential revoke doctor --no-wait --yes --approve-with")?
        .err_has("NOT PROVED to be suspended")?;
    ends(0, "roster forget --yes")?;
    desk.until_state("doctor", "suspended").await
}
