//! Orders that a site's administrator submits at the node's socket.

use std::fs;

use anyhow::{Context as _, bail, ensure};
use warifu_node::daemon::admin::{AdminReply, AdminRequest};
use warifu_node::services::submission::{LogOutcome, SubmittedOrder};
use warifu_protocol::directory::SEARCH_BYTES_MAX;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{ObjectRef, OrderCall};
use warifu_protocol::{Command, CredentialId, Order, OrderCommand, Policy};
use warifu_testkit::{ensure_contains, ensure_eq, eventually, name, until};

use crate::cluster::calls::CALL;
use crate::cluster::clinic::Clinic;
use crate::cluster::support::{TestCluster, fails, node_id};

async fn submit(cluster: &TestCluster, order: &Order) -> anyhow::Result<SubmittedOrder> {
    match cluster.ask(node_id(1), AdminRequest::Submit { order: Box::new(order.clone()) }).await? {
        AdminReply::Submitted(submission) => Ok(*submission),
        other => bail!("{other:?}"),
    }
}

/// Submits an order until it has this outcome: `done`, or the code of a refusal.
async fn ends(cluster: &TestCluster, order: &Order, outcome: &str) -> anyhow::Result<()> {
    eventually(async || match submit(cluster, order).await? {
        SubmittedOrder { log: LogOutcome::Refused { code, .. }, .. } if code == outcome => Ok(()),
        SubmittedOrder { log: LogOutcome::Applied, stop, .. }
            if outcome == "done" && stop.iter().all(|stop| stop.over_at.is_some()) =>
        {
            Ok(())
        }
        other => bail!("not {outcome}: {other:?}"),
    })
    .await
}

/// Repeats the administrator's command until it has this exit code and says these words.
async fn command_ends(
    cluster: &TestCluster,
    order: &Order,
    options: &[&str],
    code: i32,
    words: &str,
) -> anyhow::Result<()> {
    fs::write(cluster.path("order.json"), serde_json::to_vec(order)?)?;
    eventually(async || {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_warifu-node"));
        command.args(["admin", "--socket"]).arg(cluster.config(node_id(1)).admin_socket());
        command.args(["submit", "--order", "order.json"]).args(options);
        let output = command.current_dir(cluster.directory.path()).output()?;
        ensure!(output.status.code() == Some(code), "{output:?}");
        ensure!(String::from_utf8_lossy(&output.stderr).contains(words), "{output:?}");
        Ok(())
    })
    .await
}

async fn a_node_relays_no_closing(clinic: &Clinic) -> anyhow::Result<()> {
    let Clinic { cluster, physician, .. } = clinic;
    let closing = Command::SessionClosed(clinic.session(physician, 1).closing()).as_stop().context("it is a stop")?;
    let call = postcard::to_vec(&OrderCall::Stop(Box::new(closing)))?;
    let peer = cluster.client_of(node_id(2))?;
    let reply = peer.call(node_id(1), Role::Order, &call, CALL).await;
    ensure_contains!(format!("{reply:?}"), "only relay stop orders");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_journal_is_gone_does_not_take_the_leaders_word() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy::default())?;
    let [trial, unmounted] = ["trial", "unmounted"].map(|name| cluster.path(name));
    cluster.config_mut(node_id(1)).node.journal = Some(trial.clone());
    cluster.config_mut(node_id(1)).node.allow_backups_on_data_disk = Some(true);
    cluster.config_mut(node_id(2)).node.journal = Some(unmounted.clone());
    cluster.start_all().await?;
    ensure!(trial.exists() && !unmounted.exists(), "only a trial's node creates the directory");
    let has_line = |file: fs::DirEntry| file.metadata().is_ok_and(|file| file.len() > 1);
    until("the journal has a line", async || Ok(fs::read_dir(&trial)?.flatten().any(has_line))).await?;
    let order = cluster.order(1, OrderCommand::EnrolFacility { facility: name("clinic") }, 2);
    ends(&cluster, &order, "done").await?;

    cluster.stop_node(node_id(1)).await?;
    fs::remove_dir_all(&trial)?;
    cluster.start_node(node_id(1), false);
    command_ends(&cluster, &order, &[], 3, "the leader reports it as applied").await?;
    ensure!(!trial.exists(), "only the first journal gets a directory");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn socket_accepts_orders_including_stops_without_leader() -> anyhow::Result<()> {
    let clinic = Clinic::open().await?;
    a_node_relays_no_closing(&clinic).await?;
    let Clinic { mut cluster, physician, .. } = clinic;
    let credential = physician.view.credential;
    let revoke = OrderCommand::Revoke { credential };
    let unknown = OrderCommand::Revoke { credential: CredentialId::new([99; CredentialId::LEN]) };
    let minority = OrderCommand::SetMinorityThreshold { allowed: true };
    ends(&cluster, &cluster.order(202, revoke.clone(), 1), "revocation-incomplete").await?;
    command_ends(&cluster, &cluster.order(203, unknown, 2), &[], 1, "credential-unknown").await?;
    ends(&cluster, &cluster.change(204, 1, minority, &[1]).await?, "consents-missing").await?;
    let dealing = submit(&cluster, &cluster.order(205, OrderCommand::DealKeys { keys: Vec::new() }, 2)).await;
    fails(dealing, "only a coordinator delivers")?;

    let suspension = cluster.order(206, OrderCommand::Suspend { credential }, 1);
    let receipts = ["--receipts", "receipts.json"];
    command_ends(&cluster, &suspension, &receipts, 0, "3 are needed").await?;
    command_ends(&cluster, &suspension, &receipts, 0, "is kept").await?;
    command_ends(&cluster, &suspension, &["--receipts", "order.json"], 1, "with a new file name").await?;
    let long_search = AdminRequest::Find { text: "x".repeat(SEARCH_BYTES_MAX + 1) };
    ensure_contains!(cluster.refusal(node_id(1), long_search).await?, "a search has at most");
    cluster.refusal(node_id(1), AdminRequest::ObjectVersion(ObjectRef::Facility(name("nowhere")))).await?;
    let request = AdminRequest::ObjectVersion(ObjectRef::Credential(credential));
    let AdminReply::ObjectVersion(version) = cluster.ask(node_id(1), request).await? else {
        bail!("the credential has no version")
    };
    ends(&cluster, &cluster.order_at(207, version.0, OrderCommand::Resume { credential }, 2), "done").await?;
    ends(&cluster, &suspension, "order-replayed").await?;

    cluster.stop_nodes(&[node_id(2), node_id(3)]).await?;
    let revocation = cluster.order(208, revoke, 2);
    let alone = submit(&cluster, &revocation).await?;
    ensure!(matches!(alone.log, LogOutcome::Unknown { .. }), "{alone:?}");
    let stop = alone.stop.context("it is a stop")?;
    ensure_eq!((stop.receipts.len(), stop.over_at, Vec::from_iter(stop.missing.into_keys())), (1, None, vec![2, 3]));
    cluster.start_node(node_id(2), false);
    cluster.start_node(node_id(3), false);
    ends(&cluster, &revocation, "done").await
}
