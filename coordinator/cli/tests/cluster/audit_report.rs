//! `warifu audit report` and `attest`, from a cluster with a history to a report that both parties have signed.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use warifu_document::sample;
use warifu_protocol::{DocumentKind, Note, OrderCommand, Sha256};
use warifu_report::facts::{EndingKind, Facts, KeyOrigin};
use warifu_report::{ReportVerdict, SignedReport, Status, verify};
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, node, until};
use warifu_trial::cluster::{LocalCluster, document_id};

use crate::cluster::Running;
use crate::cluster::audit_search::{NAME, rsa_doctor};
use crate::cluster::commands::until_all_applied;

const APPLICATION: Sha256 = Sha256::new([0xa7; 32]);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn a_report_is_computed_from_the_sites() -> anyhow::Result<()> {
    let mut run = crate::cluster::running().await?;
    make_history(&run).await?;
    until_all_applied(&run.cluster).await?;

    let written = run.audit(0, "report --from yesterday --to today --json")?;
    let (signed, _) = SignedReport::read(&fs::read(run.path("report.html"))?)?;
    ensure!(SignedReport::read(written.out.as_bytes())?.0 == signed, "the JSON is the same report");
    check_facts(&signed.report.facts, super::audit_search::signatures_at_most(&run).await?)?;
    let met = with_status(&signed, Status::Met);
    ensure!(met == "K6 R4 R5 A2", "{met}: {:#?}", signed.report.criteria);
    ensure_eq!(with_status(&signed, Status::NotMet), "K5 A1");
    ensure_contains!(signed.to_html(), "strict since its genesis");
    ensure_contains!(signed.to_html(), "Weaker than the strict default: key rule dealers");
    ensure_contains!(signed.to_html(), "Revocations that the CA owes: 2 ");
    ensure_contains!(signed.to_html(), "Revocations by the CA that are under way: 2,");
    ensure_lacks!(signed.to_html(), NAME);
    ensure_contains!(signed.to_html(), "=SUM(1) &lt;b&gt;");
    for (code, officer, words, expected) in [
        (1, 2, "--from today --to today", "exists"),
        (2, 2, "--from today --to yesterday --out other.html", "is empty"),
        (2, 2, "--from 2999-01 --to 2999-01 --out other.html", "in the future"),
        (1, 0, "--from today --to today --out other.html", "auditor"),
    ] {
        run.audit_by(officer, code, &format!("report {words}"))?.err_has(expected)?;
    }

    let renewals = signed.report.facts.supplement.and_then(|more| more.renewals).context("renewals")?;
    let mut revoked = Vec::new();
    for owed in &renewals.owed_revocations {
        let serial = warifu_pki::CertificateSerial::new(&hex::decode(&owed.serial)?)?;
        revoked.push((serial, warifu_client::clock::now().plus(1000)));
    }
    run.cluster.publish_revocations(2, &revoked).await?;
    until_all_applied(&run.cluster).await?;
    ensure_lacks!(run.audit(0, "report --from yesterday --to now --out listed.html --json")?.out, "the CA owes");

    run.admin(1, "archive close")?;
    run.cluster.stop_node(node(3));
    let partial = run.audit(3, "report --from yesterday --to now --out partial.json")?;
    let (signed, _) = SignedReport::read(&fs::read(run.path("partial.json"))?)?;
    ensure!(partial.err.contains("node 3") && with_status(&signed, Status::Met) == "K6", "{}", partial.out);

    run.cluster.kill_all_nodes();
    let line = "audit report --from yesterday --to now --out copy.html --json --archive cluster/node-1/data/archive";
    let copied = run.ends(0, line)?;
    let (signed, _) = SignedReport::read(copied.out.as_bytes())?;
    ensure!(signed.report.facts.endings.len() == 2 && with_status(&signed, Status::Met).is_empty(), "{}", copied.out);

    both_parties_attest(&run)?;
    // `.ci/trials/report-pdf` prints these pages.
    if let Some(directory) = std::env::var_os("KEEP_REPORTS") {
        for file in ["report.html", "copy.html"] {
            fs::copy(run.path(file), std::path::Path::new(&directory).join(file))?;
        }
    }
    run.ends(0, "audit verify report.html")?.out_has("for Trial ca; confirms")
}

/// Signs with an RSA key, revokes and destroys it, backs up a node, and changes the policy.
async fn make_history(run: &Running) -> anyhow::Result<()> {
    let doctor = rsa_doctor(run).await?;
    let credential = doctor.credential;
    let note = Note::try_from(format!("application {APPLICATION} (jpki signature; licence: register)"))?;
    run.cluster.order(OrderCommand::Annotate { credential, note }, None).await?;
    let mut session = run.log_in(&doctor, "session", 5).await?;
    for _ in 0..2 {
        session.sign(sample::prescription(document_id().as_str()), DocumentKind::Prescription).await?;
    }
    // The earlier certificate of the same key stays valid, so the CA must revoke both.
    run.cluster.certify(credential, &["Medical Doctor"]).await?;
    run.cluster.order(OrderCommand::Revoke { credential }, None).await?;
    let stop = run.cluster.order(OrderCommand::Destroy { credential }, None).await?.stop.context("a stop")?.stop;

    run.write("policy.toml", "session_signatures_max = 500\n")?;
    run.json("policy set policy.toml --order-out policy.order")?;
    run.submit_with_consents("policy.order", 0)?;

    let client = run.cluster.client(LocalCluster::CLIENT_OPERATIONS, Duration::from_secs(15))?;
    until("every node has destroyed its shares", async || Ok(client.stop(stop).await?.gone.len() == 3)).await
}

fn check_facts(facts: &Facts, signatures_max: u64) -> anyhow::Result<()> {
    let [group] = &facts.keys.as_ref().context("no keys")?.groups[..] else { anyhow::bail!("{:?}", facts.keys) };
    ensure_eq!((group.origin, group.suite.as_deref(), group.keys), (KeyOrigin::Imported, Some("rsa-2048"), 1));
    let [binding] = &facts.bindings[..] else { anyhow::bail!("{:?}", facts.bindings) };
    ensure!(binding.application.is_none() && binding.officers.len() == 2, "the note came later: {binding:?}");
    let [revoked, destroyed] = &facts.endings[..] else { anyhow::bail!("{:?}", facts.endings) };
    ensure!(revoked.kind == EndingKind::Revocation && revoked.receipts.len() >= 2, "{revoked:?}");
    ensure!(destroyed.erasures.len() == 3 && destroyed.officers.len() == 2, "{destroyed:?}");
    ensure!(destroyed.holder.name.as_deref() == Some(NAME), "{destroyed:?}");
    let [change] = &facts.changes[..] else { anyhow::bail!("{:?}", facts.changes) };
    ensure!(change.at.is_some() && change.differences[0].en.ends_with("2000 → 500"), "{change:?}");
    ensure!(facts.incidents.is_empty(), "{:?}", facts.incidents);
    ensure!((facts.sample.documents, facts.sample.roles_checked) == (2, 2), "{:?}", facts.sample);
    let [signatures, logins] = [&facts.activity.signatures, &facts.activity.logins].map(|all| all.iter().sum::<u64>());
    ensure!((2..=signatures_max).contains(&signatures), "{:?}, at most {signatures_max}", facts.activity);
    ensure_eq!(logins, 1);
    Ok(())
}

fn both_parties_attest(run: &Running) -> anyhow::Result<()> {
    let attest = |code, officer, party: &str| {
        run.audit_by(officer, code, &format!("attest report.html --as {party} --answers {party}.toml --yes"))
    };
    let verdict = || fs::read(run.path("report.html")).map(|file| verify(&file, run.cluster.genesis()).verdict);
    for party in ["custodian", "ca"] {
        run.ends(0, &format!("audit attest report.html --as {party} --write-answers {party}.toml"))?;
    }
    attest(1, 2, "custodian")?.err_has("must answer")?;
    for party in ["custodian", "ca"] {
        let path = run.path(format!("{party}.toml"));
        let filled = fs::read_to_string(&path)?
            .replace("answer = \"\"", "answer = \"confirmed\"")
            .replace("organization = \"\"", &format!("organization = \"Trial {party}\""))
            .replace("statement = \"\"", "statement = \"<i>記録</i>を確認した。\"");
        fs::write(path, format!("\u{feff}{}", filled.replace('\n', "\r\n")))?;
    }
    attest(1, 3, "ca")?.err_has("custodian must sign before")?;
    attest(0, 2, "custodian")?;
    ensure_eq!(verdict()?, ReportVerdict::Incomplete);
    attest(1, 2, "ca")?.err_has("another officer")?;

    let page = run.read("report.html")?;
    run.write("report.html", page.replacen("✗ Not met", "✓ Met", 1))?;
    attest(1, 3, "ca")?.err_has("was edited")?;
    ensure_eq!(verdict()?, ReportVerdict::Refuted);
    run.write("report.html", page)?;
    attest(0, 3, "ca")?;
    Ok(())
}

fn with_status(signed: &SignedReport, status: Status) -> String {
    let chosen = signed.report.criteria.iter().filter(|criterion| criterion.status == status);
    chosen.map(|criterion| criterion.id.as_str()).collect::<Vec<_>>().join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn unpinned_ca_or_retired_terminal_loses_trust() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let active = |name| {
        let report = run.audit(0, &format!("report --from today --to now --json --out {name}"))?;
        anyhow::Ok(report.json()?["report"]["facts"]["crls"]["active"].take())
    };
    until_all_applied(&run.cluster).await?;
    ensure!(active("before")? == 2);
    let new = warifu_trial::pki::TrialHpki::new(warifu_client::clock::now())?;
    run.write("new.der", new.certificate_der())?;
    let old = warifu_pki::Certificate::parse(run.cluster.hpki.certificate_der())?.hash();
    let policy = &new.anchor().policies[0];
    run.change("anchors", &format!("anchors update --add hpki-signing:{policy}:new.der --remove {old}"))?;
    until_all_applied(&run.cluster).await?;
    ensure!(active("after")? == 1);

    let key = warifu_client::keys::TerminalKey::load(&run.clinic)?;
    run.cluster.order(OrderCommand::RetireTerminal { terminal: key.terminal }, None).await?;
    let (id, key, pharmacy) = (key.terminal, key.public(), LocalCluster::PHARMACY);
    let again = format!("terminal enrol --terminal {id} --public-key {key} --facility {pharmacy} +0");
    run.ends(1, &again)?.err_has("needs a new key")
}
