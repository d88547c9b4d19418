//! Orders that a site's administrator submits at the node's socket.

use anyhow::{Context as _, bail, ensure};
use warifu_node::admin::{self, AdminReply, AdminRequest};
use warifu_node::service::{LogOutcome, Submission};
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{CredentialId, Order, OrderCommand};
use warifu_testkit::{ensure_contains, ensure_eq, eventually, name};

use crate::cluster::clinic::Clinic;
use crate::cluster::support::{TestCluster, node_id};

async fn submit(cluster: &TestCluster, order: &Order) -> anyhow::Result<Submission> {
    let request = AdminRequest::Submit { order: Box::new(order.clone()) };
    match admin::ask(&cluster.config(node_id(1)).admin_socket(), &request).await? {
        AdminReply::Submitted(submission) => Ok(*submission),
        other => bail!("{other:?}"),
    }
}

/// Submits an order until it has this outcome: `done`, or the code of a refusal.
async fn ends(cluster: &TestCluster, order: &Order, outcome: &str) -> anyhow::Result<()> {
    eventually(async || match submit(cluster, order).await? {
        Submission { log: LogOutcome::Refused { code, .. }, .. } if code == outcome => Ok(()),
        Submission { log: LogOutcome::Applied, stop, .. }
            if outcome == "done" && stop.iter().all(|stop| stop.over_at.is_some()) =>
        {
            Ok(())
        }
        other => bail!("not {outcome}: {other:?}"),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_socket_takes_approved_orders_and_holds_a_stop_without_a_leader() -> anyhow::Result<()> {
    let Clinic { mut cluster, physician, .. } = Clinic::open().await?;
    let credential = physician.view.credential;
    let revoke = OrderCommand::Revoke { credential };
    let unknown = OrderCommand::Revoke { credential: CredentialId::new([99; CredentialId::LEN]) };
    let minority = OrderCommand::SetMinorityThreshold { allowed: true };
    ends(&cluster, &cluster.order(202, revoke.clone(), 1), "revocation-incomplete").await?;
    ends(&cluster, &cluster.order(203, unknown, 2), "credential-unknown").await?;
    ends(&cluster, &cluster.change(204, 1, minority, &[1]).await?, "consents-missing").await?;
    let dealing = submit(&cluster, &cluster.order(205, OrderCommand::DealKeys { keys: Vec::new() }, 2)).await;
    ensure_contains!(format!("{dealing:?}"), "only a coordinator delivers");

    let suspension = cluster.order(206, OrderCommand::Suspend { credential }, 1);
    for _ in 0..2 {
        ends(&cluster, &suspension, "done").await?;
    }
    let socket = cluster.config(node_id(1)).admin_socket();
    let version_of = async |object| admin::ask(&socket, &AdminRequest::ObjectVersion(object)).await;
    ensure!(matches!(version_of(ObjectRef::Facility(name("nowhere"))).await?, AdminReply::Error(_)));
    let AdminReply::ObjectVersion(version) = version_of(ObjectRef::Credential(credential)).await? else {
        bail!("the credential has no version")
    };
    ends(&cluster, &cluster.order_at(207, version.0, OrderCommand::Resume { credential }, 2), "done").await?;
    ends(&cluster, &suspension, "order-replayed").await?;

    cluster.stop_node(node_id(2)).await?;
    cluster.stop_node(node_id(3)).await?;
    let revocation = cluster.order(208, revoke, 2);
    let alone = submit(&cluster, &revocation).await?;
    ensure!(matches!(alone.log, LogOutcome::Unknown { .. }), "{alone:?}");
    let stop = alone.stop.context("it is a stop")?;
    ensure_eq!((stop.receipts.len(), stop.over_at, Vec::from_iter(stop.missing.into_keys())), (1, None, vec![2, 3]));
    cluster.start_node(node_id(2), false);
    ends(&cluster, &revocation, "done").await
}
