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

use crate::cluster::commands::{Desk, until_all_applied, words};
use crate::cluster::{Running, running_under_the_root};

const DOCTOR: &str = "Medical Doctor";

/// Leaves in `signed` a document of each key, and one that a copy of the imported key has signed. Returns the old
/// certificate once every site has attested that key's destruction.
async fn switch(run: &Running) -> anyhow::Result<Certificate> {
    let desk = Desk { run };
    let doctor = run.holder("dr-1", DOCTOR).await?;
    let kind = DocumentKind::Prescription;
    let signing_time = UnixMillis(now().0.next_multiple_of(1000));
    let mut session = run.log_in(&doctor, "session", 5).await?;
    fs::create_dir(desk.path("signed"))?;
    fs::write(desk.path("signed/old.xml"), session.sign(sample::prescription("rx-1"), kind).await?.xml)?;
    let fetch = words("receipts fetch dr-1 --out former.json");
    desk.ends(2, &fetch)?.err_has("has no former key")?;
    run.cluster.next_key(doctor.credential, KeySize::Rsa2048).await?;
    run.cluster.switch_key(doctor.credential, &[DOCTOR]).await?;
    eventually(async || desk.ends(0, &fetch)).await?;
    fs::write(desk.path("signed/new.xml"), session.sign(sample::prescription("rx-2"), kind).await?.xml)?;

    let old = Certificate::parse(run.cluster.keys_of(doctor.credential).await?.keys.former[0].certificate.as_slice())?;
    let xml = sample::prescription("rx-3");
    let document = canonical_digest(xml.as_bytes(), kind)?;
    let fields = SignatureFields { kind, request: [1; 32].into(), document, signing_time, certificate: old.der() };
    let rendered = render_with(&fields, old.key().suite().context("a suite")?)?;
    let element = rendered.signature_element(&trial_key_pair(1).sign(&rendered.signed_info)?);
    fs::write(desk.path("signed/outside.xml"), Embedding::new(xml, kind)?.signed(&element))?;
    for (name, code) in [("old", 0), ("new", 0), ("outside", 1)] {
        desk.by("security-1", code, &format!("audit prove signed/{name}.xml --out {name}.evidence --officer"))?;
    }
    Ok(old)
}

fn verify(name: &str) -> String {
    format!("audit verify {name}.evidence --document signed/{name}.xml")
}

fn report(desk: &Desk<'_>, file: &str) -> anyhow::Result<String> {
    desk.by("security-1", 0, &format!("audit report --from yesterday --to now --out {file} --officer"))?;
    desk.ends(3, &["audit", "verify", file])?.out_has("the page shows exactly")?;
    Ok(fs::read_to_string(desk.path(file))?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn audit_outputs_cover_both_keys() -> anyhow::Result<()> {
    let run = running_under_the_root().await?;
    let desk = Desk { run: &run };
    let old = Box::pin(switch(&run)).await?;
    desk.ends(0, &words(&verify("old")))?.out_has("counts as dealt or imported")?;
    desk.ends(0, &words(&verify("new")))?.out_has("the key was never whole")?;
    desk.ends(4, &words(&verify("outside")))?.out_has("the key of holder dr-1 was imported")?;
    let reconciled = desk.by("security-1", 4, "audit reconcile signed --officer")?.json()?;
    ensure_eq!(reconciled["counts"], json!({ "absent": 1, "logged": 2 }));
    ensure_eq!(desk.json(&words("receipts verify former.json"))?["level"], json!("one-key-destroyed"));
    desk.ends(2, &words("receipts update former.json"))?.err_has("for one key")?;

    let page = report(&desk, "switched.html")?;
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
    let page = report(&desk, "revoked.html")?;
    ensure_lacks!(page, "the CA owes: ");
    ensure_contains!(page, "in the period: 1. Documents signed after their date of revocation: 0.");
    ensure_contains!(page, "Earlier, by order");
    let found = desk.by("security-1", 0, "audit search --holder dr-1 --officer")?;
    ["next-keys-ordered", "key-switched", "only key", "suspended nothing"]
        .iter()
        .try_for_each(|text| found.out_has(text))
}
