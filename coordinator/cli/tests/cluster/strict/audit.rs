//! Evidence and reports about replaced stores.

use anyhow::{Context as _, ensure};
use warifu_report::{Outcome, SignedReport};
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, eventually, node};
use warifu_trial::cluster::NODE_COMMAND;

use crate::cluster::commands::until_all_applied;
use crate::cluster::{READY, Running, running};

/// Replaces the store of node 3 with the consent of the others. The new store never starts.
async fn replace_store(run: &mut Running) -> anyhow::Result<()> {
    run.cluster.stop_node(node(3));
    run.cluster.wait_ready(READY).await?;
    let address = &run.cluster.genesis().body().nodes[2].address;
    let init = format!("{NODE_COMMAND} init --replace new-data --dir new-keys --genesis cluster/genesis.toml --id 3");
    run.write("new.toml", run.ends(0, &format!("{init} --address {address}"))?.out)?;
    run.json("roster replace-store new.toml --order-out replace.json")?;
    run.submit_with_consents("replace.json", 0)?;
    until_all_applied(&run.cluster).await
}

fn outcome_of_replacement(signed: &SignedReport) -> anyhow::Result<Outcome> {
    let storage = signed.report.criteria.iter().find(|criterion| criterion.id == "K4").context("K4")?;
    let finding = storage.findings.iter().find(|one| one.text.en.contains("replaced the store of site 3"));
    Ok(finding.with_context(|| format!("{storage:#?}"))?.outcome)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_strict_clusters_files_verify_from_the_genesis_after_a_replacement() -> anyhow::Result<()> {
    let mut run = running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    run.sign_as(&doctor, "signed.xml").await?;
    run.audit(0, "prove signed.xml --out old.evidence --json")?;
    replace_store(&mut run).await?;

    // This makes the machine remember the longer chain.
    eventually(async || run.ends(0, "roster show")).await?;
    run.audit(0, "prove signed.xml --out live.evidence --json")?;
    let mut prove = "audit prove signed.xml --out copy.evidence".to_owned();
    for site in [1, 2] {
        let archive = format!("cluster/node-{site}/data/archive");
        run.admin(site, "archive close")?;
        ensure_lacks!(run.ends(0, &format!("audit check {archive}"))?.err, "consent");
        prove += &format!(" --archive {archive} --keys {archive}-keys");
    }
    run.ends(0, &prove)?;
    for (name, changes) in [("old", 0), ("live", 1), ("copy", 1)] {
        let verified = run.ends(0, &format!("audit verify {name}.evidence --document signed.xml"))?.out;
        ensure_contains!(verified, &format!("changes since the genesis: {changes}"));
        ensure_lacks!(verified, "WARNING");
    }
    // The report lacks node 3.
    let report = run.audit(3, "report --from yesterday --to now --out report.html --json")?;
    let (signed, _) = SignedReport::read(report.out.as_bytes())?;
    ensure_eq!(outcome_of_replacement(&signed)?, Outcome::Passed);
    ensure_eq!(signed.report.facts.changes[0].consents, [node(1), node(2)]);
    run.ends(3, "audit verify report.html")?.out_has("ok      roster: revision 1")?;

    // The coordinator shows platforms a new roster in its own time.
    eventually(async || {
        let own = crate::cluster::audit_search::by_card(&run, &doctor, &[])?;
        ensure!(own.json()?["rows"][0]["holder"] == "doctor" && !own.err.contains("later roster"), "{}", own.err);
        Ok(())
    })
    .await
}
