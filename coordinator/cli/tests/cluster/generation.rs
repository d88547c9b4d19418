//! RSA keys that the sites generate, from the order to the evidence.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::json;
use warifu_document::sample;
use warifu_protocol::generation::GenerationFailure;
use warifu_protocol::{DocumentKind, OrderCommand};
use warifu_testkit::{ensure_contains, eventually, node, until};
use warifu_trial::cluster::LocalCluster;

use super::commands::Ended;
use super::{READY, Running, running};

pub(super) const ENROL: &str = "credential enrol --holder dr-1 --common-name Iryo --serial-number 1";

/// Waits until the sites have generated this many keys. The search takes a random time, so only a void attempt fails it,
/// unless the machine was resumed from an image: the nodes then rightly start again.
pub(super) async fn generated(run: &Running, count: u64) -> anyhow::Result<()> {
    let client = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
    loop {
        let status = eventually(async || client.generation().await?.context("no status")).await?;
        if let Some(void) = &status.void {
            let log = fs::read_to_string(run.cluster.node_directory(void.reported_by).join("log"))?;
            let was_resumed = log.contains("the VM generation has changed");
            ensure!(void.cause == GenerationFailure::Interrupted && was_resumed, "{status:?}");
        }
        if status.generated >= count {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

pub(super) fn by_both(run: &Running, code: i32, line: &str) -> anyhow::Result<Ended> {
    run.ends(code, &format!("{line} --json +2 +3"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn generation_waits_for_absent_site_then_proves_keys() -> anyhow::Result<()> {
    let mut run = running().await?;
    let mut doctor = run.holder("doctor", "Medical Doctor").await?;
    by_both(&run, 2, &format!("{ENROL} --at-sites --suite rsa-4096"))?;
    run.ends(2, &format!("{ENROL} --at-sites --suite ed25519 --dry-run"))?;
    run.cluster.stop_node(node(3));
    let client = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
    let is_away = async |nodes: &[_]| Ok(client.generation().await?.is_some_and(|status| status.away == nodes));
    until("node 3 is missed", async || is_away(&[node(3)]).await).await?;
    run.desk().approves("security-2", &run.desk().posts("security-1", ENROL)?)?;
    until("the status names it", async || Ok(run.output("status")?.out.contains("waits for node(s) 3"))).await?;
    // The nodes enforce it until the log refuses it, and the CSR at the end needs that.
    run.ends(1, "credential suspend dr-1 --json +0")?;
    run.cluster.start_node(node(3))?;
    generated(&run, 1).await?;
    until("no node is missed", async || is_away(&[]).await).await?;

    // That frees her card and terminal for a generated key.
    run.cluster.order(OrderCommand::Destroy { credential: doctor.credential }, None).await?;
    eventually(async || by_both(&run, 0, "credential enrol --holder doctor --common-name Ishi --serial-number 2"))
        .await?;
    generated(&run, 2).await?;
    until("the origin is proved", async || Ok(run.json("credential show doctor")?["origin_proved"] == true)).await?;
    doctor.credential = serde_json::from_value(run.shown("doctor")?["credential"].take())?;
    run.cluster.certify(doctor.credential, &["Medical Doctor"]).await?;
    run.cluster.bind(doctor.credential, &mut doctor.card()?, &doctor.pin()?).await?;
    let mut session = run.log_in(&doctor, "session.json", 5).await?;
    run.write("signed.xml", session.sign(sample::prescription("1"), DocumentKind::Prescription).await?.xml)?;
    // The evidence must get its proof from the second archive.
    damage(&proof_file(&run, 1, &doctor.credential.to_string()))?;
    evidence_has_the_origin(&run)?;

    // The state keeps four proofs, so the first of five is in the archives alone.
    run.write("more.csv", "holder,common_name,serial_number\ndr-3,Ishi,3\ndr-4,Ishi,4\ndr-5,Ishi,5\n")?;
    by_both(&run, 0, "credential enrol --csv more.csv")?;
    generated(&run, 5).await?;
    let first: String = serde_json::from_value(run.shown("dr-1")?["credential"].take())?;
    let files = [1, 2, 3].map(|site| proof_file(&run, site, &first));
    let proof = fs::read(&files[0])?;
    files.iter().try_for_each(|file| damage(file))?;
    run.ends(3, "credential csr dr-1")?.err_has("proof of origin")?;
    run.ends(0, "credential show dr-1")?.out_has("NOT VERIFIED")?;
    run.audit(0, "report --from yesterday --to now --out report.html --json")?;
    ensure_contains!(run.read("report.html")?, "Of 5 RSA keys that are recorded as generated, 4 have");
    fs::write(&files[1], &proof)?;
    run.cluster.stop_node(node(3));
    run.cluster.start_node(node(3))?;
    until("node 3 restores its proof", async || Ok(fs::read(&files[2])? == proof)).await?;
    run.json("credential csr dr-1").map(drop)
}

fn proof_file(run: &Running, site: u8, credential: &str) -> PathBuf {
    run.path(format!("cluster/node-{site}/data/archive/origins/{credential:.2}/{credential}.proof"))
}

fn damage(file: &Path) -> anyhow::Result<()> {
    let mut proof = fs::read(file)?;
    *proof.last_mut().context("a signature")? ^= 1;
    Ok(fs::write(file, proof)?)
}

fn evidence_has_the_origin(run: &Running) -> anyhow::Result<()> {
    run.audit(0, "prove signed.xml --out live.evidence --json")?;
    let mut copies = String::new();
    for site in [1, 2] {
        run.admin(site, "archive close")?;
        copies += &format!(" --archive cluster/node-{site}/data/archive --keys cluster/node-{site}/data/archive-keys");
    }
    run.ends(0, &format!("audit prove signed.xml --out copy.evidence{copies}"))?;
    let mut evidence = run.read_json("live.evidence")?;
    evidence["origin"]["epoch"] = json!(99);
    run.write("false.evidence", evidence.to_string())?;
    evidence["origin"].take();
    run.write("bare.evidence", evidence.to_string())?;
    for (name, code, text) in [
        ("live", 0, "never whole"),
        ("copy", 0, "never whole"),
        ("false", 1, "did not confirm"),
        ("bare", 0, "dealt or imported"),
    ] {
        run.ends(code, &format!("audit verify {name}.evidence --document signed.xml --json"))?.out_has(text)?;
    }
    Ok(())
}
