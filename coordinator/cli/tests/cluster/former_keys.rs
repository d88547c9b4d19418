//! An auditor's commands after a switch from an imported key to a generated one.

use std::fs;

use anyhow::Context as _;
use rcgen::SigningKey as _;
use serde_json::json;
use warifu_client::clock::now;
use warifu_document::{Embedding, canonical_digest, sample};
use warifu_pki::Certificate;
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::{DocumentKind, UnixMillis};
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, eventually, trial_key_pair};
use warifu_threshold::rsa::KeySize;

use crate::cluster::commands::until_all_applied;
use crate::cluster::{DOCTOR, Running, running_under_the_root};
use crate::support::command::must_contain;

/// Leaves in `signed` a document of each key, and one that a copy of the imported key has signed. Returns the old
/// certificate once every site has attested that key's destruction.
async fn switch(run: &Running) -> anyhow::Result<Certificate> {
    let doctor = run.holder("dr-1", DOCTOR).await?;
    let kind = DocumentKind::Prescription;
    let signing_time = UnixMillis(now().0.next_multiple_of(1000));
    let mut session = run.log_in(&doctor, "session", 5).await?;
    fs::create_dir(run.path("signed"))?;
    run.write("signed/old.xml", session.sign(sample::prescription("rx-1"), kind).await?.xml)?;
    let fetch = "receipts fetch dr-1 --out former.json";
    run.ends(2, fetch)?.err_has("has no former key")?;
    run.cluster.next_key(doctor.credential, KeySize::Rsa2048).await?;
    run.cluster.switch_key(doctor.credential, &[DOCTOR]).await?;
    eventually(async || run.ends(0, fetch)).await?;
    run.write("signed/new.xml", session.sign(sample::prescription("rx-2"), kind).await?.xml)?;

    let old = Certificate::parse(run.cluster.keys_of(doctor.credential).await?.keys.former[0].certificate.as_slice())?;
    let xml = sample::prescription("rx-3");
    let document = canonical_digest(xml.as_bytes(), kind)?;
    let fields = SignatureFields { kind, request: [1; 32].into(), document, signing_time, certificate: old.der() };
    let rendered = render_with(&fields, old.key().suite().context("a suite")?)?;
    let element = rendered.signature_element(&trial_key_pair(1).sign(&rendered.signed_info)?);
    run.write("signed/outside.xml", Embedding::new(xml, kind)?.signed(&element))?;
    for (name, code) in [("old", 0), ("new", 0), ("outside", 1)] {
        run.audit(code, &format!("prove signed/{name}.xml --out {name}.evidence --json"))?;
    }
    Ok(old)
}

fn report(run: &Running, file: &str) -> anyhow::Result<String> {
    run.audit(0, &format!("report --from yesterday --to now --out {file} --json"))?;
    run.ends(3, &format!("audit verify {file}"))?.out_has("the page shows exactly")?;
    Ok(run.read(file)?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn audit_outputs_cover_both_keys() -> anyhow::Result<()> {
    let run = running_under_the_root().await?;
    let old = Box::pin(switch(&run)).await?;
    let verify = |code, name| run.ends(code, &format!("audit verify {name}.evidence --document signed/{name}.xml"));
    verify(0, "old")?.out_has("counts as dealt or imported")?;
    verify(0, "new")?.out_has("the key was never whole")?;
    verify(4, "outside")?.out_has("the key of holder dr-1 was imported")?;
    let reconciled = run.audit(4, "reconcile signed --json")?.json()?;
    ensure_eq!(reconciled["counts"], json!({ "absent": 1, "logged": 2 }));
    ensure_eq!(run.json("receipts verify former.json")?["level"], json!("one-key-destroyed"));
    run.ends(2, "receipts update former.json")?.err_has("for one key")?;

    let page = report(&run, "switched.html")?;
    for finding in [
        "1 generated jointly by the sites",
        "Imported keys: 1.",
        "recorded as generated, 1 have a valid proof",
        "Second keys of a holder: 0.",
        "destroyed in the period: 1. Those without a destruction receipt from every site: 0.",
        &format!("the CA owes: 1 (serial numbers {})", hex::encode(old.serial().as_bytes())),
    ] {
        ensure_contains!(page, finding);
    }
    run.cluster.publish_revocations(2, &[(*old.serial(), now())]).await?;
    until_all_applied(&run.cluster).await?;
    let page = report(&run, "revoked.html")?;
    ensure_lacks!(page, "the CA owes: ");
    ensure_contains!(page, "in the period: 1. Documents signed after their date of revocation: 0.");
    ensure_contains!(page, "Earlier, by order");
    let found = run.audit(0, "search --holder dr-1 --json")?;
    must_contain(&found.out, &["next-keys-ordered", "key-switched", "only key", "suspended nothing"])
}
