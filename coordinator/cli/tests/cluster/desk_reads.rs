//! The checks that the CA's desk sees before it approves: the holder of a credential, and listed holders who already
//! have one.

use anyhow::{Context as _, ensure};
use warifu_protocol::Policy;

use crate::cluster::commands::{Desk, words};

#[tokio::test(flavor = "multi_thread")]
async fn an_officer_sees_the_holder_before_stopping_a_key() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let session = doctor
        .log_in(&run.cluster, &run.directory.path().join("session.json"), warifu_client::keys::KeyKind::Ed25519, 5)
        .await?;
    let desk = Desk { run: &run };
    let (credential, session) = (doctor.credential.to_string(), session.session().to_string());

    let said = desk.ends(0, &["credential", "destroy", &credential, "--order-out", "destroy.json"])?.out;
    let claim = format!(
        "credential {credential} is of holder doctor, C=JP, CN=TRIAL doctor, serialNumber=doctor\n      active\n      certificate "
    );
    ensure!(said.contains(&claim) && said.contains("      card "), "{said}");
    let officer = run.cluster.officers.files[2].display().to_string();
    let passphrase = run.cluster.officers.passphrase_file.display().to_string();
    let approve =
        ["officer", "approve", "--order", "destroy.json", "--key", &officer, "--passphrase-file", &passphrase, "--yes"];
    let said = desk.ends(0, &approve)?.out;
    ensure!(said.contains(&claim) && !said.contains("NOT CHECKED"), "{said}");

    let said = desk.ends(0, &["session", "close", &session, "--order-out", "close.json"])?.out;
    ensure!(said.contains(&session), "{said}");
    let nobody = "00112233445566778899aabbccddeeff";
    let said = desk.ends(0, &["credential", "revoke", nobody, "--order-out", "revoke.json"])?.out;
    ensure!(said.contains(&format!("NO SOURCE IDENTIFIES credential {nobody}")), "{said}");
    run.cluster.stop();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_enrolment_list_flags_holders_with_keys() -> anyhow::Result<()> {
    // Keys are generated at the lowest priority: on a full machine 256 take longer than the usual attempts last.
    let run =
        crate::cluster::running_under(Policy { ceremony_millis_max: 60 * 60 * 1000, ..Policy::default() }).await?;
    let desk = Desk { run: &run };
    let list =
        |count: usize| (1..=count).map(|number| format!("h-{number},Holder {number},{number}\n")).collect::<String>();
    std::fs::write(desk.path("few.csv"), format!("id,name,serial\n{}", list(2)))?;
    std::fs::write(desk.path("many.csv"), format!("id,name,serial\n{}", list(260)))?;
    desk.approved(1, &words("credential enrol --suite ed25519 --csv few.csv"))?;

    let refused = desk.ends(1, &words("credential enrol --suite ed25519 --csv many.csv --order-out many.json"))?.err;
    ensure!(
        refused.contains("2 invalid line(s)")
            && refused.contains("line 2: holder h-1 has credential ")
            && refused.contains("line 3: "),
        "{refused}"
    );
    let written = desk.approved(1, &words("credential enrol --suite ed25519 --csv many.csv --skip-existing"))?;
    ensure!(written.as_array().is_some_and(|orders| orders.len() == 2), "256 and 2: {written}");
    std::fs::write(desk.path("more.csv"), "h-300,A,300\n")?;
    desk.json(&words("credential enrol --suite ed25519 --csv more.csv --order-out more-1.json"))?;
    std::fs::write(desk.path("more.csv"), "h-301,B,301\n")?;
    desk.json(&words("credential enrol --suite ed25519 --csv more.csv --order-out more-2.json"))?;
    desk.approve("more-1.json", &[0])?;
    desk.json(&["officer", "submit", "--order", "more-1.json"])?;
    let refused = desk.ends(1, &["officer", "submit", "--order", "more-1.json", "more-2.json"])?;
    ensure!(
        refused.out.contains("1 of 2 orders were applied") && refused.err.contains("approval"),
        "{}{}",
        refused.out,
        refused.err
    );
    desk.approve("more-2.json", &[0])?;
    let both = desk.json(&["officer", "submit", "--order", "more-1.json", "more-2.json"])?;
    ensure!(
        both.as_array().is_some_and(|answers| answers.len() == 2),
        "what was applied before stands in no way: {both}"
    );

    desk.json(&["officer", "submit", "--order", "more-2.json"])?;

    let listed = desk.json(&["credential", "list", "--limit", "1000"])?;
    ensure!(listed["credentials"].as_array().context("credentials")?.len() == 262, "{listed}");
    let again = desk.ends(0, &words("credential enrol --suite ed25519 --csv many.csv --skip-existing"))?.out;
    ensure!(again.contains("260 were skipped"), "{again}");
    run.cluster.stop();
    Ok(())
}
