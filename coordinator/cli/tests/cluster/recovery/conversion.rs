//! Making a legacy cluster strict, which needs a backup point before and after.

use anyhow::Context as _;
use warifu_protocol::CredentialId;
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, eventually};

use super::DOCTOR;
use crate::cluster::Running;
use crate::cluster::commands::until_all_applied;
use crate::support::command::must_contain;

/// Converts a cluster in which sites 1 and 2 have a complete point. Returns its first holder, `doctor`, who is in
/// their next point and is suspended.
pub(super) async fn convert(run: &Running) -> anyhow::Result<CredentialId> {
    let refused = run.certified("doctor", DOCTOR).await.err().context("a legacy cluster has taken a key")?;
    ensure_contains!(format!("{refused:#}"), "roster make-strict");
    eventually(async || run.json("roster make-strict --order-out strict.json")).await?;
    a_waiting_conversion_is_compared(run).await?;
    run.submit_with_consents("strict.json", 3)?;
    until_all_applied(&run.cluster).await?;
    let credential = run.certified("doctor", DOCTOR).await?;
    until_all_applied(&run.cluster).await?;
    eventually(async || {
        run.complete_point(&[1, 2]).await?;
        ensure_eq!(run.json("roster make-strict")?["stage"], "done");
        Ok(())
    })
    .await?;
    a_desk_that_misses_the_conversion_still_suspends(run).await?;
    Ok(credential)
}

async fn a_waiting_conversion_is_compared(run: &Running) -> anyhow::Result<()> {
    let post = |code, options| run.ends(code, &format!("roster make-strict{options} --inbox --json +2"));
    let posted = post(0, "")?.json()?;
    until_all_applied(&run.cluster).await?;
    let again = post(3, "")?.err;
    ensure_contains!(again, "is in the inbox");
    ensure_lacks!(again, "DIFFERS");
    let reference = posted["reference"].as_str().context("a reference")?;
    must_contain(&post(3, " --administrator operator-2")?.err, &[reference, "DIFFERS"])
}

/// With no memory and a wrong pin, the desk refuses the chain, and believes that one operator may revoke.
async fn a_desk_that_misses_the_conversion_still_suspends(run: &Running) -> anyhow::Result<()> {
    run.ends(0, "roster forget --yes")?;
    let revoke = format!("credential revoke doctor --roster-pin {} --no-wait --json +0", "7".repeat(64));
    run.ends(3, &revoke)?.err_has("NOT REVOKED")?;
    run.until_state("doctor", "suspended").await
}
