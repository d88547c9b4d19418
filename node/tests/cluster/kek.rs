//! The key-encryption key of a running node: unreachable at the start, available later, and rotated during signing.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail};
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest, CustodyStatus, RotationOutcome};
use warifu_node::disk::kek::KekGeneration;
use warifu_protocol::wire::{OrderCall, SignAnswer, SignCall};
use warifu_protocol::{OrderCommand, StopCommand};
use warifu_testkit::{ensure_eq, ensure_matches, until};

use crate::cluster::keys::{answer, sign};
use crate::cluster::signing::{CREDENTIAL, csr_item, enrolled, metric, until_generated_at};
use crate::cluster::support::{free_port, node_id};

pub(crate) async fn custody(socket: &Path, request: AdminRequest) -> anyhow::Result<CustodyStatus> {
    match admin::ask(socket, &request).await? {
        AdminReply::Kek(status) => Ok(*status),
        other => bail!("{other:?}"),
    }
}

async fn rotate(socket: &Path) -> anyhow::Result<RotationOutcome> {
    custody(socket, AdminRequest::RotateKek).await?;
    until("rotated", async || Ok(!custody(socket, AdminRequest::Kek).await?.rotation_pending)).await?;
    custody(socket, AdminRequest::Kek).await?.last.context("an outcome")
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

    let says_why = |status: &warifu_protocol::wire::NodeStatus| {
        status.reasons.iter().any(|reason| reason.contains("the shares are locked"))
    };
    cluster.until(victim, "up and locked", says_why).await?;
    cluster.write(victim, 77).await?;
    let status = cluster.status(victim).await?;
    assert!(!status.confirmed && says_why(&status), "{status:?}");
    let reply = sign(&cluster, victim, &SignCall::Commitments { count: 1 }).await?;
    ensure_matches!(reply.commitments[..], [], "it gives no commitments");
    let socket = cluster.config(victim).admin_socket();
    assert!(!custody(&socket, AdminRequest::Kek).await?.kek.unlocked);
    ensure_matches!(admin::ask(&socket, &AdminRequest::RotateKek).await?, AdminReply::Error(_));

    std::fs::rename(&away, &keys)?;
    cluster.until_confirmed(&[victim]).await?;
    let item = csr_item(&cluster, &both).await?;
    let given = answer(&cluster, victim, &item).await?;
    assert!(matches!(given, SignAnswer::Part(_)), "{given:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn locked_node_does_not_blame_the_leader_for_its_holds() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let victim = node_id(2);
    until_generated_at(&cluster, &[victim]).await?;
    let keys = cluster.config(victim).kek_directory();
    cluster.stop_node(victim).await?;
    std::fs::rename(&keys, keys.with_extension("away"))?;
    let port = free_port()?;
    cluster.config_mut(victim).listen.http.set_port(port);
    cluster.until(node_id(1), "led by another", |status| status.leader.is_some_and(|one| one != victim)).await?;
    cluster.start_node(victim, false);
    cluster.until(victim, "following", |status| status.leader.is_some()).await?;

    // The node cannot end this hold, although the leader logs the stop.
    let stop = StopCommand::Order(cluster.order(2, OrderCommand::Revoke { credential: CREDENTIAL }, 2));
    cluster.call(victim, &OrderCall::Stop(Box::new(stop))).await?;
    until("held", async || Ok(metric(port, "warifu_node_holds_open").await? == 1)).await?;
    // A node waits 5 s for the leader to log a stop.
    tokio::time::sleep(Duration::from_secs(7)).await;
    ensure_eq!(metric(port, "warifu_node_leaders_replaced_total").await?, 0);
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
                let item = csr_item(&cluster, &both).await?;
                let given = answer(&cluster, node, &item).await?;
                anyhow::ensure!(matches!(given, SignAnswer::Part(_)), "{given:?}");
                signed += 1;
            }
            Ok(signed)
        })
    };
    let socket = cluster.config(node).admin_socket();
    for round in 1..=3_u32 {
        let outcome = rotate(&socket).await?;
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
