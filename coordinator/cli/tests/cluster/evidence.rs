//! Evidence for a signature outlasts its session, its key and some of the sites that made it.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use warifu_client::card::CardAlgorithm;
use warifu_client::keys::TerminalKey;
use warifu_document::sample;
use warifu_node::replicated::raft::{AppliedPayload, entries_on_disk};
use warifu_protocol::{AuditEvent, DocumentKind, LogEntry, NodeId, OrderCommand};
use warifu_testkit::{ensure_eq, eventually, node, until};
use warifu_trial::cluster::{Holder, LocalCluster};

use crate::cluster::audit_search::{events_at, rsa_doctor};
use crate::cluster::commands::{Ended, until_all_applied};
use crate::cluster::{READY, Running, edit_toml};
use crate::support::command::{Ends as _, must_contain};

/// Entries between two snapshots: so few that the Raft log soon loses the login.
const SNAPSHOT_ENTRIES: i64 = 8;

/// Starts five nodes, of which three sign, that keep a short Raft log.
async fn forgetful_cluster() -> anyhow::Result<Running> {
    let (directory, options) = Running::options(5, 3)?;
    let cluster = LocalCluster::found(&options)?;
    for id in (1..=5).map(node) {
        edit_toml(&cluster.node_directory(id).join("config.toml"), |config| {
            config["raft"]["snapshot_entries"] = SNAPSHOT_ENTRIES.into()
        })?;
    }
    Running::start(cluster, directory).await
}

async fn doctor_with_rsa_key(run: &Running) -> anyhow::Result<Holder> {
    let credential = run.enrolled("doctor", "TRIAL Ishi", "TRIAL-0001").await?;
    run.cluster.certify(credential, &["Medical Doctor"]).await?;
    let (directory, terminal) = (run.path("doctor"), TerminalKey::load(&run.clinic)?);
    let (facility, client, card) = (LocalCluster::CLINIC, LocalCluster::CLIENT_CLINIC, CardAlgorithm::RsaSha256);
    run.bound(Holder::equip(&run.cluster, &directory, credential, facility, client, card, terminal)?).await
}

/// Returns the kinds of the commands that a node's Raft log still has. Reads a copy, since the node may run.
fn kinds_in_raft_log(directory: &Path) -> anyhow::Result<Vec<&'static str>> {
    let copy = directory.join("raft-copy.redb");
    fs::copy(directory.join("data/raft/raft.redb"), &copy)?;
    let entries = tokio::task::block_in_place(|| entries_on_disk(&copy))?;
    let kind = |payload| match payload {
        AppliedPayload::Command(bytes) => Some(LogEntry::decode(&bytes).ok()?.command.kind()),
        AppliedPayload::Blank | AppliedPayload::Membership(_) => None,
    };
    Ok(entries.into_iter().filter_map(|entry| kind(entry.payload)).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn signature_stays_provable_across_lifecycle_events() -> anyhow::Result<()> {
    let mut run = forgetful_cluster().await?;
    let all: Vec<NodeId> = (1..=5).map(node).collect();
    let doctor = doctor_with_rsa_key(&run).await?;
    let mut session = run.log_in(&doctor, "session.json", 5).await?;
    for name in ["signed.xml", "other.xml"] {
        run.write(name, session.sign(sample::prescription(name), DocumentKind::Prescription).await?.xml)?;
    }
    let fresh = run.audit(0, "prove signed.xml --out fresh.evidence")?;
    let sites = fresh.out.lines().find(|line| line.contains("logged a partial signature")).context("sites")?;
    let named = sites.split("logged").next().unwrap_or_default().chars().filter_map(|digit| digit.to_digit(10));
    let signers: Vec<NodeId> = named.map(|number| node(number as u8)).collect();
    ensure!(signers.len() >= 3, "{sites}");

    // Destroying a key also makes every node rotate its KEK and destroy the old one.
    let (credential, card) = (doctor.credential, run.cluster.client(LocalCluster::CLIENT_CA, READY)?);
    let card = card.credential(credential).await?.authenticators[0].card;
    run.cluster.order(OrderCommand::UnbindAuthenticator { credential, card }, None).await?;
    run.cluster.order(OrderCommand::Destroy { credential }, None).await?;
    for number in 0..2 * SNAPSHOT_ENTRIES {
        run.cluster.order(OrderCommand::EnrolFacility { facility: format!("clinic-{number}").parse()? }, None).await?;
    }
    // A node purges only what it has applied.
    until_all_applied(&run.cluster).await?;
    for id in &all {
        let is_rotated = |event: &AuditEvent| matches!(event, AuditEvent::KekDestroyed { .. });
        until("the KEK is rotated", async || Ok(events_at(&run, *id).await?.iter().any(is_rotated))).await?;
        let is_purged = async || Ok(!kinds_in_raft_log(&run.cluster.node_directory(*id))?.contains(&"session-opened"));
        until("the login is purged", is_purged).await?;
    }

    // Two signers lose their disks. Of the first, a copy of the archive and its keys is left.
    let (lost, data) = (&signers[..2], run.cluster.node_directory(signers[0]).join("data"));
    run.admin(lost[0].get(), "archive close")?;
    Command::new("cp").arg("-r").args([data.join("archive"), data.join("archive-keys"), run.path("")]).ends(0)?;
    run.cluster.kill_all_nodes();
    for id in &all {
        let kinds = kinds_in_raft_log(&run.cluster.node_directory(*id))?;
        ensure!(!kinds.contains(&"session-opened"), "node {id} has not purged its log: {kinds:?}");
        if lost.contains(id) {
            fs::remove_dir_all(run.cluster.node_directory(*id))?;
        } else {
            run.cluster.start_node(*id)?;
        }
    }
    for id in all.iter().filter(|id| !lost.contains(id)) {
        let is_confirmed = async || run.cluster.node_status(*id).await.filter(|status| status.confirmed);
        eventually(async || is_confirmed().await.context("not confirmed")).await?;
    }
    // The coordinator reconnects in its own time.
    eventually(async || {
        let _ = fs::remove_file(run.path("live.evidence"));
        run.audit(0, "prove signed.xml --out live.evidence")
    })
    .await?;

    run.cluster.kill_all_nodes();
    run.cluster.kill_coordinator(0);
    run.ends(0, "audit prove signed.xml --out copy.evidence --archive archive --keys archive-keys")?;
    for name in ["fresh", "live", "copy"] {
        let Ended { out, .. } = run.ends(0, &format!("audit verify {name}.evidence --document signed.xml"))?;
        let story = ["TRIAL Ishi", "My Number Card", LocalCluster::CLINIC, "operator-1 and operator-2", "RSA"];
        ensure!(out.lines().count() == 10 && story.iter().all(|part| out.contains(part)), "{name}: {out}");
    }
    let sealed = run.ends(3, "audit prove signed.xml --out sealed.evidence --archive archive --json")?;
    ensure!(sealed.json()?["verdict"] == "incomplete" && sealed.err.contains("key"), "{}{}", sealed.out, sealed.err);
    run.ends(1, "audit verify live.evidence --document other.xml")?.out_has("for another document")?;
    run.ends(2, "audit verify live.evidence")?;
    run.ends(1, "audit prove other.xml --out live.evidence --archive archive")?.err_has("exists")?;
    run.write("unsigned.xml", sample::new_prescription())?;
    let unsigned = run.ends(1, "audit prove unsigned.xml --out none.evidence --archive archive")?;
    ensure!(unsigned.err.contains("not signed") && !run.path("none.evidence").exists(), "{}", unsigned.err);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_signature_is_proved_separately_with_its_coverage() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let (doctor, pharmacist) = (rsa_doctor(&run).await?, run.holder("ph", "Pharmacist").await?);
    let mut session = run.log_in(&doctor, "dr.session", 5).await?;
    let good = session.sign(sample::prescription("rx-1"), DocumentKind::Prescription).await?.xml;
    run.log_in(&pharmacist, "ph.session", 5).await?;
    run.write("record", sample::dispensing(&good, "good")?)?;
    run.command(pharmacist.client, "terminal sign record good --session ph.session --kind dispensing").ends(0)?;
    run.audit(0, "prove good --out good.outer --json")?.out_has("Pharmacist")?;
    run.write("bad", run.read("good")?.replacen("SigningTime>2", "SigningTime>3", 1))?;
    for (name, code) in [("good", 0), ("bad", 1)] {
        run.audit(code, &format!("prove {name} --prescription --out {name}.inner --json"))?;
    }
    let inner = run.ends(0, "audit verify good.inner --document good --page page.html --roster missing")?.out;
    ensure!(inner.contains("Medical Doctor") && inner.contains("does not cover"), "{inner}");
    must_contain(&run.read("page.html")?, &["対象外", "=SUM(1) &lt;b&gt;"])?;

    ensure_eq!(run.audit(0, "search --holder 1 --kind signature --json")?.json()?["rows"][0]["holder"], "sato");
    for kind in ["signatures", "certificate-listed"] {
        run.audit(2, &format!("search --kind {kind} --json"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs some minutes"]
async fn a_thousand_equal_documents_hide_nothing_from_a_proof_or_a_sample() -> anyhow::Result<()> {
    // Both sites sign every document, so each log has more than a search returns.
    let mut run = crate::cluster::running().await?;
    let doctors =
        [(run.holder("quiet", "Medical Doctor").await?, 1), (run.holder("busy", "Medical Doctor").await?, 1_010)];
    run.cluster.stop_node(node(3));
    run.cluster.wait_ready(READY).await?;
    let mut busy = None;
    for (doctor, documents) in doctors {
        let mut session = run.log_in(&doctor, &format!("{documents}.session"), 2_000).await?;
        for _ in 0..documents {
            let signed = session.sign(sample::prescription("rx-1"), DocumentKind::Prescription).await?;
            run.write("last.xml", signed.xml)?;
        }
        busy = Some(session.session());
    }
    run.audit(0, "prove last.xml --out last.evidence --json")?;
    let report = run.audit(3, "report --from yesterday --to now --json")?.json()?;
    let sample = &report["report"]["facts"]["sample"];
    ensure!(sample["sessions"].as_array().is_some_and(|all| all.contains(&serde_json::json!(busy))), "{sample}");
    Ok(())
}
