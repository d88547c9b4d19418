//! A doctor's life with OCSP alone, from her application to a renewed card.

use std::time::Duration;

use warifu_client::card::SoftwareCard;
use warifu_client::files::{self, MODE_SECRET};
use warifu_testkit::{ensure_eq, until};
use warifu_trial::cluster::{Holder, OcspCa};

use super::{NAME, OPERATORS, Office, SECURITY_OFFICERS, apply, text};
use crate::cluster::ocsp::{OpensslResponder, running_by_ocsp};

#[tokio::test(flavor = "multi_thread")]
async fn a_doctor_applies_signs_and_renews_her_card_with_no_crl_of_jpki() -> anyhow::Result<()> {
    let office = Office::open_in(running_by_ocsp().await?, 1).await?;
    let run = &office.run;
    let mut cards = OpensslResponder::start(run, OcspCa::Cards, "-ndays 1").await?;
    // These answers have no nextUpdate.
    let mut signatures = OpensslResponder::start(run, OcspCa::Applicants, "").await?;

    let old = office.card("old", NAME, 1)?;
    let signature_key = SoftwareCard::signature_path(&old.card_file);
    cards.learn(&old.card_file)?;
    signatures.revoke(&signature_key, "certificateHold")?;
    office.refused(&apply("old", 1, ""), &["revoked"])?;
    // Answers are dated to the second, and a hold outranks a good answer of the same second.
    tokio::time::sleep(Duration::from_secs(1)).await;
    signatures.learn(&signature_key)?;
    let credential = text(&office.json(&apply("old", 1, ""))?, "credential")?.parse()?;
    let old = Holder { credential, ..old };
    office.signs(SECURITY_OFFICERS[0], "accept --all")?;
    office.all_continue(&[SECURITY_OFFICERS[1], OPERATORS[0], OPERATORS[1]])?;
    office.all_are_done().await?;
    run.sign_as(&old, "first").await?;
    run.must_be_valid(run.read("first")?)?;
    run.proves("first").await?;
    office.output("audit verify evidence --document first")?.out_has("the OCSP answer of the card's issuer")?;

    let code = old.make_handover(&run.cluster).await?.reveal();
    files::write_new(&office.path("code"), code.as_bytes(), MODE_SECRET)?;
    let renewed = Holder { credential, ..office.card("renewed", NAME, 1)? };
    cards.learn(&renewed.card_file)?;
    signatures.learn(&SoftwareCard::signature_path(&renewed.card_file))?;
    cards.revoke(&old.card_file, "superseded")?;
    office.json(&apply("renewed", 1, "--handover-file code"))?;
    let mut orders = office.signs(OPERATORS[0], "accept --all")?;
    until("the first operator has signed", async || {
        orders += office.signs(OPERATORS[0], "continue")?;
        Ok(orders > 0)
    })
    .await?;
    ensure_eq!(office.signs(OPERATORS[1], "continue")?, 1);
    office.all_are_done().await?;
    run.sign_as(&renewed, "second").await?;
    run.proves("second").await?;
    office.output("audit verify evidence --document second")?.out_has("signed its handover")?;
    run.proves("first").await?;
    ensure_eq!(run.json("crl list")?["crls"].as_array().map(Vec::len), Some(1), "only that of the signing CA");
    Ok(())
}
