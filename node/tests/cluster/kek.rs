//! The key-encryption key of a running node: unreachable at the start, available later, and rotated during signing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail};
use warifu_node::daemon::admin::{AdminReply, AdminRequest, CustodyStatus, RotationOutcome};
use warifu_node::disk::kek::KekGeneration;
use warifu_protocol::wire::{NodeStatus, SignCall};
use warifu_protocol::{NodeId, OrderCommand, StopCommand};
use warifu_testkit::{ensure_eq, ensure_matches, until};

use crate::cluster::keys::sign;
use crate::cluster::signing::{CREDENTIAL, enrolled, must_give_part, until_generated_at};
use crate::cluster::support::{TestCluster, node_id};

pub(crate) async fn custody(cluster: &TestCluster, node: NodeId) -> anyhow::Result<CustodyStatus> {
    match cluster.ask(node, AdminRequest::Kek).await? {
        AdminReply::Kek(status) => Ok(*status),
        other => bail!("{other:?}"),
    }
}

async fn rotate(cluster: &TestCluster, node: NodeId) -> anyhow::Result<RotationOutcome> {
    ensure_matches!(cluster.ask(node, AdminRequest::RotateKek).await?, AdminReply::Kek(_));
    until("rotated", async || Ok(!custody(cluster, node).await?.rotation_pending)).await?;
    custody(cluster, node).await?.last.context("an outcome")
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_kek_signs_once_it_returns() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let (victim, both) = (node_id(2), [node_id(2), node_id(3)]);
    until_generated_at(&cluster, &both).await?;
    let keys = cluster.config(victim).kek_directory();
    let away = keys.with_extension("away");
    cluster.stop_node(victim).await?;
    std::fs::rename(&keys, &away)?;
    cluster.start_node(victim, false);

    let says_why = |status: &NodeStatus| status.reasons.iter().any(|reason| reason.contains("the shares are locked"));
    cluster.until(victim, "up and locked", says_why).await?;
    cluster.write(victim, 77).await?;
    let status = cluster.status(victim).await?;
    assert!(!status.confirmed && says_why(&status), "{status:?}");
    let reply = sign(&cluster, victim, &SignCall::Commitments { count: 1 }).await?;
    ensure_matches!(reply.commitments[..], [], "it gives no commitments");
    assert!(!custody(&cluster, victim).await?.kek.unlocked);
    cluster.refusal(victim, AdminRequest::RotateKek).await?;

    std::fs::rename(&away, &keys)?;
    cluster.until_confirmed(&[victim]).await?;
    must_give_part(&cluster, victim, &both).await
}

#[tokio::test(flavor = "multi_thread")]
async fn locked_node_does_not_blame_the_leader_for_its_holds() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let victim = node_id(2);
    until_generated_at(&cluster, &[victim]).await?;
    let keys = cluster.config(victim).kek_directory();
    cluster.stop_node(victim).await?;
    std::fs::rename(&keys, keys.with_extension("away"))?;
    cluster.serve_pages(victim)?;
    cluster.until(node_id(1), "led by another", |status| status.leader.is_some_and(|one| one != victim)).await?;
    cluster.start_node(victim, false);
    cluster.until(victim, "following", |status| status.leader.is_some()).await?;

    // The node cannot end this hold, although the leader logs the stop.
    let stop = StopCommand::Order(cluster.order(2, OrderCommand::Revoke { credential: CREDENTIAL }, 2));
    cluster.send_stop(victim, &stop).await?;
    until("held", async || Ok(cluster.metric(victim, "warifu_node_holds_open").await? == 1)).await?;
    // A node waits 5 s for the leader to log a stop.
    tokio::time::sleep(Duration::from_secs(7)).await;
    ensure_eq!(cluster.metric(victim, "warifu_node_leaders_replaced_total").await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_continues_through_rotations() -> anyhow::Result<()> {
    let (cluster, _) = enrolled(3, 2).await?;
    let (node, both) = (node_id(2), [node_id(2), node_id(3)]);
    until_generated_at(&cluster, &both).await?;
    let (cluster, done) = (Arc::new(cluster), Arc::new(AtomicBool::new(false)));
    let signer = {
        let (cluster, done) = (Arc::clone(&cluster), Arc::clone(&done));
        tokio::spawn(async move {
            let mut signed = 0_u32;
            while !done.load(Ordering::SeqCst) {
                must_give_part(&cluster, node, &both).await?;
                signed += 1;
            }
            anyhow::Ok(signed)
        })
    };
    for round in 1..=3_u32 {
        let outcome = rotate(&cluster, node).await?;
        let RotationOutcome::Done { current, destroyed, resealed, proves_destruction } = outcome else {
            bail!("{outcome:?}")
        };
        assert_eq!((current, destroyed), (KekGeneration(round + 1), vec![KekGeneration(round)]));
        assert_eq!((resealed, proves_destruction), (1, false));
    }
    done.store(true, Ordering::SeqCst);
    assert!(signer.await?? > 0);
    let files: Vec<_> = std::fs::read_dir(cluster.config(node).kek_directory())?.collect::<Result<_, _>>()?;
    let keys = files.iter().filter(|file| file.file_name().to_string_lossy().starts_with("kek-"));
    assert_eq!(keys.count(), 1, "{files:?}");
    Ok(())
}
