//! The checks that the CA's desk sees before it approves: the holder of a credential, and listed holders who already
//! have one.

use anyhow::{Context as _, ensure};
use warifu_protocol::Policy;

use crate::cluster::commands::{Desk, words};

/// Writes stops for the holder `doctor` and her session, and submits none.
pub(super) fn an_officer_sees_the_holder_before_stopping_a_key(
    desk: &Desk<'_>,
    credential: &str,
    session: &str,
) -> anyhow::Result<()> {
    let said = desk.ends(0, &["credential", "destroy", credential, "--order-out", "unsent.json"])?.out;
    let claim = format!(
        "credential {credential} is of holder doctor, C=JP, CN=TRIAL doctor, serialNumber=doctor\n      active\n      certificate "
    );
    ensure!(said.contains(&claim) && said.contains("      card "), "{said}");
    let said = desk.types(0, "officer approve --order unsent.json --yes @2")?.out;
    ensure!(said.contains(&claim) && !said.contains("NOT CHECKED"), "{said}");

    let said = desk.ends(0, &["session", "close", session, "--order-out", "close.json"])?.out;
    ensure!(said.contains(session) && said.contains("of holder doctor") && !said.contains("NOT CHECKED"), "{said}");
    let nobody = "00112233445566778899aabbccddeeff";
    let revocation = desk.ends(0, &["credential", "revoke", nobody, "--order-out", "revoke.json"])?;
    revocation.out_has(&format!("NO SOURCE IDENTIFIES credential {nobody}"))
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

    let refused = desk.ends(1, &words("credential enrol --suite ed25519 --csv many.csv --order-out many.json"))?;
    ["2 invalid line(s)", "line 2: holder h-1 has credential ", "line 3: "]
        .iter()
        .try_for_each(|part| refused.err_has(part))?;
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
    desk.ends(0, &words("credential enrol --suite ed25519 --csv many.csv --skip-existing"))?.out_has("260 were skipped")
}
