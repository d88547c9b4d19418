//! Making a legacy cluster strict, which needs a backup point before and after.

use anyhow::Context as _;
use warifu_protocol::CredentialId;
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, eventually};

use super::DOCTOR;
use crate::cluster::Running;
use crate::cluster::commands::{Desk, until_all_applied, words};

/// Converts a cluster in which sites 1 and 2 have a complete point. Returns its first holder, `doctor`, who is in
/// their next point and is suspended.
pub(super) async fn convert(run: &Running) -> anyhow::Result<CredentialId> {
    let desk = run.desk();
    let refused = run.certified("doctor", DOCTOR).await.err().context("a legacy cluster has taken a key")?;
    ensure_contains!(format!("{refused:#}"), "roster make-strict");
    eventually(async || desk.json(&words("roster make-strict --order-out strict.json"))).await?;
    a_waiting_conversion_is_compared(&desk).await?;
    desk.submit_with_consents("strict.json", 3)?;
    until_all_applied(&run.cluster).await?;
    let credential = run.certified("doctor", DOCTOR).await?;
    until_all_applied(&run.cluster).await?;
    eventually(async || {
        run.complete_point(&[1, 2]).await?;
        ensure_eq!(desk.json(&words("roster make-strict"))?["stage"], "done");
        Ok(())
    })
    .await?;
    a_desk_that_misses_the_conversion_still_suspends(&desk).await?;
    Ok(credential)
}

async fn a_waiting_conversion_is_compared(desk: &Desk<'_>) -> anyhow::Result<()> {
    let post = |code, options| {
        desk.by("security-1", code, &format!("roster make-strict{options} --inbox --yes --approve-with"))
    };
    let posted = post(0, "")?.json()?;
    until_all_applied(&desk.run.cluster).await?;
    let again = post(3, "")?.err;
    ensure_contains!(again, "is in the inbox");
    ensure_lacks!(again, "DIFFERS");
    let other = post(3, " --administrator operator-2")?;
    other.err_has(posted["reference"].as_str().context("a reference")?)?;
    other.err_has("DIFFERS")
}

/// With no memory and a wrong pin, the desk refuses the chain, and believes that one operator may revoke.
async fn a_desk_that_misses_the_conversion_still_suspends(desk: &Desk<'_>) -> anyhow::Result<()> {
    desk.ends(0, &words("roster forget --yes"))?;
    let revoke = format!("credential revoke doctor --roster-pin {} --no-wait --yes --approve-with", "7".repeat(64));
    desk.by("operator-1", 3, &revoke)?.err_has("NOT REVOKED")?;
    desk.until_state("doctor", "suspended").await
}
