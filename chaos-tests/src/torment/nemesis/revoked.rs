//! A physician's key is revoked while every link loses, duplicates and reorders datagrams. After the acknowledgement
//! nothing may be signed with it.

use anyhow::{Context as _, ensure};
use warifu_protocol::OrderCommand;
use warifu_testkit::proxy::Faults;

use super::Injection;
use crate::torment::cluster::Cluster;
use crate::torment::sessions::is_acknowledged;

/// Documents that are tried afterwards.
const TRIES: u32 = 5;

pub(super) async fn strike(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let Some((holder, session)) = cluster.condemned.take() else {
        return Ok(Injection::of(0, "the key was revoked before: not done again"));
    };
    cluster.everywhere(Faults::UNTIDY);
    let before = cluster.platform.sign(&session, 1).await;
    ensure!(before.is_ok(), "its key does not sign before the revocation: {before:?}");
    let credential = holder.credential;
    let answer = cluster.local().order(OrderCommand::Revoke { credential }, None).await?;
    let report = answer.stop.context("a revocation is a stop")?;
    ensure!(is_acknowledged(&report), "every node is up, but receipts are missing: {:?}", report.missing);
    let receipts = report.receipts.len();
    cluster.oracle.lock().stopped.push(report);
    for seq in 2..2 + TRIES {
        if cluster.platform.sign(&session, seq).await.is_ok() {
            let broken = format!("credential {credential} signed after its revocation was acknowledged");
            cluster.oracle.lock().broken.push(broken);
        }
    }
    cluster.mesh.link_faults().clear();
    let healed = cluster.until_all_serve().await?;
    Ok(Injection::of(1, format!("{receipts} receipts; {TRIES} documents tried afterwards")).healed_after(healed))
}
