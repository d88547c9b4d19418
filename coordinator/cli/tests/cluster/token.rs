//! A PKCS#11 token in the place of the trial card: the commands that a person types.

use rcgen::PublicKeyData as _;
use warifu_client::card::Card as _;
use warifu_pki::CertificateSerial;
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::Validity;

use crate::cluster::{Running, running};
use crate::support::command::{Ended, Ends as _, write_secret};
use crate::support::softhsm::{SoftHsm, USER_PIN, must_make_rsa, must_store, pin, with_softhsm};

#[test]
#[ignore = "needs SoftHSM2"]
fn pkcs11_login_yields_valid_prescription() {
    with_softhsm(|hsm| {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.block_on(scenario(hsm)).expect("the scenario succeeds");
    });
}

async fn scenario(hsm: &SoftHsm) -> anyhow::Result<()> {
    let run = running().await?;
    let credential = run.certified("doctor-with-a-token", "Medical Doctor").await?;
    make_card(hsm, &run)?;
    let mut card = crate::support::softhsm::open(hsm, "JPKI")?;
    run.cluster.bind(credential, &mut card, &pin(USER_PIN)).await?;
    anyhow::ensure!(!card.describe().trial, "a token is no trial card");
    drop(card);

    let at_clinic = |line: &str| run.command(LocalCluster::CLIENT_CLINIC, line);
    let login = |pin: &str, code| {
        write_secret(&run.path("pin"), pin)?;
        let mut command = at_clinic(&format!("terminal login --credential {credential} --pin-file pin --out session"));
        command.args(["--facility", LocalCluster::CLINIC, "--pkcs11-module"]).arg(&hsm.module);
        command.arg("--terminal-key").arg(&run.clinic).ends(code)
    };
    login("0000", 1)?.err_has("PIN")?;
    login(USER_PIN, 0)?;

    run.write("prescription.xml", warifu_document::sample::new_prescription())?;
    let sign = "terminal sign prescription.xml --session session --kind prescription --out";
    at_clinic(&format!("{sign} signed.xml")).ends(0)?;
    run.must_be_valid(run.read("signed.xml")?)?;

    at_clinic("terminal logout --session session").ends(0)?;
    let after = Ended::of(&mut at_clinic(&format!("{sign} after.xml")))?;
    anyhow::ensure!(after.code != Some(0), "nothing is signed after the logout: {after:?}");
    Ok(())
}

fn make_card(hsm: &SoftHsm, run: &Running) -> anyhow::Result<()> {
    let (_, session) = crate::support::softhsm::must_make_card(hsm, "JPKI");
    let key = must_make_rsa(&session, 1, 2048);
    let spki = key.subject_public_key_info();
    let now = warifu_client::clock::now();
    let validity = Validity { not_before: now.minus(60_000), not_after: now.plus(24 * 60 * 60 * 1000) };
    let serial = CertificateSerial::new(&[7, 7, 7])?;
    let certificate = run.cluster.jpki.issue_card_certificate(&spki, &serial, validity)?;
    must_store(&session, 1, "User Authentication Certificate", &certificate);
    Ok(())
}
