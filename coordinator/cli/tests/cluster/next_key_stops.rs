//! A suspension and a revocation in the middle of a change of key.

use anyhow::{Context as _, ensure};
use warifu_protocol::OrderCommand;
use warifu_testkit::{ensure_contains, ensure_eq};
use warifu_threshold::rsa::KeySize;

use crate::cluster::commands::until_all_applied;
use crate::cluster::{DOCTOR, running_under_the_root};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn stops_apply_across_key_switch() -> anyhow::Result<()> {
    let run = running_under_the_root().await?;
    let cluster = &run.cluster;
    let doctor = run.holder("dr-1", DOCTOR).await?;
    let credential = doctor.credential;
    let sign = async |step: &str| {
        until_all_applied(cluster).await?;
        run.sign_as(&doctor, step).await
    };
    let is_refused = async |step: &str, state: &str| {
        let refusal = sign(step).await.err().with_context(|| format!("she signs at the step {step}"))?;
        ensure_contains!(format!("{refusal:#}"), state);
        anyhow::Ok(())
    };

    let next = cluster.order_next_key(credential, KeySize::Rsa2048).await?;
    sign("ordered").await?;
    cluster.order(OrderCommand::Suspend { credential }, None).await?;
    cluster.await_next_key(&next).await?;
    is_refused("generated", "suspended").await?;
    cluster.switch_key(credential, &[DOCTOR]).await?;
    is_refused("switched", "suspended").await?;
    ensure_eq!(cluster.keys_of(credential).await?.keys.in_use, next.key);
    cluster.order(OrderCommand::Resume { credential }, None).await?;
    sign("resumed").await?;

    cluster.order_next_key(credential, KeySize::Rsa2048).await?;
    cluster.order(OrderCommand::Revoke { credential }, None).await?;
    is_refused("last", "revoked").await?;
    ensure!(cluster.keys_of(credential).await?.keys.next.is_none(), "her next key outlives the revocation");
    Ok(())
}
