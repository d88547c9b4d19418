//! The checks that the CA's desk sees before it approves: the holder of a credential, and listed holders who already
//! have one.

use anyhow::{Context as _, ensure};
use warifu_protocol::Policy;
use warifu_testkit::ensure_eq;

use crate::cluster::Running;
use crate::support::command::must_contain;

/// Writes stops for the holder `doctor` and her session, and submits none.
pub(super) fn an_officer_sees_the_holder_before_stopping_a_key(
    run: &Running,
    credential: &str,
    session: &str,
) -> anyhow::Result<()> {
    let said = run.ends(0, &format!("credential destroy {credential} --order-out unsent.json"))?.out;
    let holder = "holder doctor, C=JP, CN=TRIAL doctor, serialNumber=doctor";
    let claim = format!("credential {credential} is of {holder}\n      active\n      certificate ");
    must_contain(&said, &[&claim, "      card "])?;
    let said = run.ends(0, "officer approve --order unsent.json --yes @2")?.out;
    ensure!(said.contains(&claim) && !said.contains("NOT CHECKED"), "{said}");

    let said = run.ends(0, &format!("session close {session} --order-out close.json"))?.out;
    ensure!(said.contains(session) && said.contains("of holder doctor") && !said.contains("NOT CHECKED"), "{said}");
    let nobody = "00112233445566778899aabbccddeeff";
    let revocation = run.ends(0, &format!("credential revoke {nobody} --order-out revoke.json"))?;
    revocation.out_has(&format!("NO SOURCE IDENTIFIES credential {nobody}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn long_enrolment_list_flags_holders_with_keys() -> anyhow::Result<()> {
    // Keys are generated at the lowest priority: on a full machine 256 take longer than the usual attempts last.
    let run =
        crate::cluster::running_under(Policy { ceremony_millis_max: 60 * 60 * 1000, ..Policy::default() }).await?;
    let list =
        |count: usize| (1..=count).map(|number| format!("h-{number},Holder {number},{number}\n")).collect::<String>();
    run.write("few.csv", format!("id,name,serial\n{}", list(2)))?;
    run.write("many.csv", format!("id,name,serial\n{}", list(260)))?;
    run.json("credential enrol --suite ed25519 --csv few.csv +0")?;

    let refused = run.ends(1, "credential enrol --suite ed25519 --csv many.csv --order-out many.json")?;
    must_contain(&refused.err, &["2 invalid line(s)", "line 2: holder h-1 has credential ", "line 3: "])?;
    let written = run.json("credential enrol --suite ed25519 --csv many.csv --skip-existing +0")?;
    ensure!(written.as_array().is_some_and(|orders| orders.len() == 2), "256 and 2: {written}");
    run.write("more.csv", "h-300,A,300\n")?;
    run.json("credential enrol --suite ed25519 --csv more.csv --order-out more-1.json")?;
    run.write("more.csv", "h-301,B,301\n")?;
    run.json("credential enrol --suite ed25519 --csv more.csv --order-out more-2.json")?;
    run.approve("more-1.json", &[0])?;
    run.json("officer submit --order more-1.json")?;
    let refused = run.ends(1, "officer submit --order more-1.json more-2.json")?;
    refused.out_has("1 of 2 orders were applied")?;
    refused.err_has("approval")?;
    run.approve("more-2.json", &[0])?;
    let both = run.json("officer submit --order more-1.json more-2.json")?;
    ensure_eq!(both.as_array().map(Vec::len), Some(2), "what was applied before stands in no way");

    run.json("officer submit --order more-2.json")?;

    let listed = run.json("credential list --limit 1000")?;
    ensure!(listed["credentials"].as_array().context("credentials")?.len() == 262, "{listed}");
    run.ends(0, "credential enrol --suite ed25519 --csv many.csv --skip-existing")?.out_has("260 were skipped")
}
