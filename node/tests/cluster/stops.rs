//! Stops sent directly to a node are enforced immediately, with or without a leader, and logged when there is one.

use crate::cluster::keys::answer;
use crate::cluster::signing::{CREDENTIAL, csr_item, enrolled, until_generated_at};
use crate::cluster::support::{CALL, TestCluster, node_id};
use anyhow::{Context as _, bail};
use warifu_node::disk::keys::NodeKeys;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::{Database, DatabaseOptions};
use warifu_protocol::facts::{FactQuery, Question};
use warifu_protocol::transport::{CallError, PeerClient, PeerEntry, PeerId, PeerRoster, Role};
use warifu_protocol::wire::{CredentialState, OrderCall, OrderReply, Read, SignAnswer, StopAnswer, StopReceipts, View};
use warifu_protocol::{
    Challenge, ClusterId, Command, DestructionReceipt, NodeId, NodeSigned, OrderCommand, Receipt, Refusal, StopCommand,
    StopId, StopKind, StopObject, check_gone, check_receipt,
};
use warifu_testkit::{eventually, until};

async fn stop(cluster: &TestCluster, node: NodeId, stop: &StopCommand) -> anyhow::Result<StopAnswer> {
    match cluster.call(node, &OrderCall::Stop(Box::new(stop.clone()))).await? {
        OrderReply::Stop(answer) => Ok(answer),
        other => bail!("no answer to a stop: {other:?}"),
    }
}

async fn must_obey(cluster: &TestCluster, node: NodeId, command: &StopCommand) -> anyhow::Result<NodeSigned<Receipt>> {
    match stop(cluster, node, command).await? {
        StopAnswer::Obeyed(receipt) => Ok(receipt),
        other => bail!("node {node} gives no receipt: {other:?}"),
    }
}

async fn kept(cluster: &TestCluster, node: NodeId, stop: StopId) -> anyhow::Result<Option<StopReceipts>> {
    match cluster.call(node, &OrderCall::Receipts(stop)).await? {
        OrderReply::Receipts(kept) => Ok(kept.map(|kept| *kept)),
        other => bail!("no receipts: {other:?}"),
    }
}

async fn until_logged(cluster: &TestCluster, node: NodeId, stop: StopId) -> anyhow::Result<()> {
    until("logged", async || Ok(kept(cluster, node, stop).await?.is_some_and(|kept| kept.logged.is_some()))).await
}

/// A node's word that nothing is left of what a stop destroyed.
pub(crate) async fn gone(
    cluster: &TestCluster,
    at: NodeId,
    stop: StopId,
) -> anyhow::Result<NodeSigned<DestructionReceipt>> {
    eventually(async || kept(cluster, at, stop).await?.and_then(|kept| kept.gone).context("something is left")).await
}

async fn state(cluster: &TestCluster, node: NodeId) -> anyhow::Result<CredentialState> {
    match cluster.call(node, &OrderCall::Read(Read::Credential(CREDENTIAL))).await? {
        OrderReply::View(Some(View::Credential(view))) => Ok(view.state),
        other => bail!("no credential: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_without_leader_is_obeyed_then_logged() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let alone = node_id(1);
    until_generated_at(&cluster, &[alone, node_id(2)]).await?;
    let (before, after) =
        (csr_item(&cluster, &[alone, node_id(2)]).await?, csr_item(&cluster, &[alone, node_id(2)]).await?);
    let given = answer(&cluster, alone, &before).await?;
    assert!(matches!(given, SignAnswer::Part(_)), "{given:?}");
    cluster.stop_node(node_id(2)).await?;
    cluster.stop_node(node_id(3)).await?;

    let command = StopCommand::Order(cluster.order(2, OrderCommand::Revoke { credential: CREDENTIAL }, 2));
    let object = StopObject::Credential(CREDENTIAL);
    let receipt = must_obey(&cluster, alone, &command).await?;
    check_receipt(cluster.genesis.cluster(), &cluster.genesis.body().nodes, &command, &receipt)?;
    assert_eq!((receipt.body.object, receipt.body.kind), (object, StopKind::Revoke));
    assert_eq!(
        answer(&cluster, alone, &after).await?,
        SignAnswer::Refused(Refusal::Stopped { object }),
        "no log entry says so yet"
    );
    assert_eq!(state(&cluster, alone).await?, CredentialState::Generated);
    assert_eq!(must_obey(&cluster, alone, &command).await?, receipt, "the same stop, the same receipt");

    cluster.stop_node(alone).await?;
    cluster.start_node(alone, false);
    cluster.until(alone, "back", |_| true).await?;
    let kept_receipts = kept(&cluster, alone, command.id()).await?.context("the stop is remembered")?;
    assert_eq!(
        kept_receipts,
        StopReceipts { stop: command.clone(), receipt: Some(receipt.clone()), logged: None, gone: None }
    );

    // Nobody else has heard of the stop, and nobody sends it again: the node brings it into the log.
    cluster.start_node(node_id(2), false);
    cluster.start_node(node_id(3), false);
    cluster.until_confirmed(&[alone, node_id(2), node_id(3)]).await?;
    until_logged(&cluster, alone, command.id()).await?;
    cluster.until_credential(node_id(3), CREDENTIAL, "revoked", |view| view.state == CredentialState::Revoked).await?;
    let item = csr_item(&cluster, &[alone, node_id(2)]).await?;
    let given = answer(&cluster, alone, &item).await?;
    assert!(matches!(given, SignAnswer::Refused(Refusal::CredentialState { .. })), "{given:?}");
    let late = must_obey(&cluster, node_id(3), &command).await?;
    check_receipt(cluster.genesis.cluster(), &cluster.genesis.body().nodes, &command, &late)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn unconfirmed_node_holds_stop_without_receipt() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let all = [node_id(1), node_id(2), node_id(3)];
    until_generated_at(&cluster, &all).await?;
    for node in all {
        cluster.stop_node(node).await?;
    }
    cluster.start_node(node_id(1), false);
    cluster.until(node_id(1), "back", |_| true).await?;
    let command = StopCommand::Order(cluster.order(2, OrderCommand::Revoke { credential: CREDENTIAL }, 2));
    assert_eq!(stop(&cluster, node_id(1), &command).await?, StopAnswer::Unconfirmed);
    let held = kept(&cluster, node_id(1), command.id()).await?.context("it is held")?;
    assert_eq!((held.receipt, held.logged), (None, None));
    cluster.start_node(node_id(2), false);
    cluster.start_node(node_id(3), false);
    cluster.until_confirmed(&all).await?;
    until_logged(&cluster, node_id(1), command.id()).await?;
    must_obey(&cluster, node_id(1), &command).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_that_the_credentials_state_refuses_is_not_held_for_ever() -> anyhow::Result<()> {
    let (cluster, _) = enrolled(3, 2).await?;
    let nodes = [node_id(1), node_id(2)];
    until_generated_at(&cluster, &nodes).await?;
    let suspension = StopCommand::Order(cluster.order(2, OrderCommand::Suspend { credential: CREDENTIAL }, 1));
    must_obey(&cluster, nodes[0], &suspension).await?;
    until("the node signs a CSR again", async || {
        Ok(matches!(answer(&cluster, nodes[0], &csr_item(&cluster, &nodes).await?).await?, SignAnswer::Part(_)))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_without_its_authority_is_not_obeyed() -> anyhow::Result<()> {
    let (cluster, _) = enrolled(3, 2).await?;
    let nodes = [node_id(1), node_id(2)];
    until_generated_at(&cluster, &nodes).await?;
    let revoke = |id, approvals| cluster.order(id, OrderCommand::Revoke { credential: CREDENTIAL }, approvals);
    let mut foreign = revoke(3, 1);
    foreign.body.cluster = ClusterId::new([9; 32]);
    let mut forged = revoke(4, 1);
    forged.approvals[0].signature.0[0] ^= 1;
    let mut twice = revoke(5, 1);
    twice.approvals.push(twice.approvals[0].clone());
    let resume = cluster.order(6, OrderCommand::Resume { credential: CREDENTIAL }, 2);
    let table = [
        (cluster.order(8, OrderCommand::Suspend { credential: CREDENTIAL }, 0), "approvals-missing"),
        (revoke(2, 1), "revocation-incomplete"),
        (foreign, "wrong-cluster"),
        (forged, "signature-invalid"),
        (twice, "approval-duplicate"),
        (resume, "not-stopping"),
    ];
    for (order, code) in table {
        match stop(&cluster, node_id(1), &StopCommand::Order(order)).await? {
            StopAnswer::Refused(refusal) => assert_eq!(refusal.code(), code),
            other => bail!("{code}: {other:?}"),
        }
    }
    let entries = cluster.genesis.body().nodes.iter();
    let entries =
        entries.map(|node| (PeerId::Node(node.id), PeerEntry { spki: node.tls_spki, address: node.address.clone() }));
    let keys = NodeKeys::load(&cluster.config(node_id(2)).node.keys)?;
    let peer =
        PeerClient::new(&keys.tls, std::sync::Arc::new(PeerRoster::new(cluster.genesis.cluster(), entries.collect())))?;
    let call = postcard::to_vec(&OrderCall::Stop(Box::new(StopCommand::Order(revoke(7, 1)))))?;
    let relayed: OrderReply = postcard::from_bytes(&peer.call(node_id(1), Role::Order, &call, CALL).await?)?;
    assert!(matches!(relayed, OrderReply::Stop(StopAnswer::Refused(_))), "a node has no authority: {relayed:?}");
    let query = FactQuery { nonce: Challenge::new([1; 32]), questions: vec![Question::Shares(CREDENTIAL)] };
    let call = postcard::to_vec(&OrderCall::Read(Read::Facts(query)))?;
    let error = peer.call(node_id(1), Role::Order, &call, CALL).await.expect_err("a node asks only about journals");
    assert!(matches!(error, CallError::Refused { .. }), "{error}");
    let item = csr_item(&cluster, &nodes).await?;
    let given = answer(&cluster, node_id(1), &item).await?;
    assert!(matches!(given, SignAnswer::Part(_)), "none of this stopped anything: {given:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn destroyed_key_is_shredded_even_at_absent_node() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let all = [node_id(1), node_id(2), node_id(3)];
    until_generated_at(&cluster, &all).await?;
    cluster.stop_node(node_id(3)).await?;
    let order = cluster.order(2, OrderCommand::Destroy { credential: CREDENTIAL }, 2);
    let command = StopCommand::Order(order.clone());
    for node in [node_id(1), node_id(2)] {
        must_obey(&cluster, node, &command).await?;
    }
    // Those that hold it log it too, and the node that is away may have led.
    let verdict = cluster.until_proposed(node_id(1), Command::Order(order)).await?;
    anyhow::ensure!(matches!(verdict.outcome, Ok(_) | Err(Refusal::OrderReplayed)), "{verdict:?}");
    cluster.start_node(node_id(3), false);
    cluster.until_confirmed(&all).await?;
    must_obey(&cluster, node_id(3), &command).await?;
    for node in all {
        let gone = gone(&cluster, node, command.id()).await?;
        check_gone(cluster.genesis.cluster(), &cluster.genesis.body().nodes, &command, &gone)?;
        assert!(
            !gone.body.destroyed.is_empty() && !gone.body.proves_destruction,
            "a KEK in a file proves nothing: {gone:?}"
        );
        assert_eq!(state(&cluster, node).await?, CredentialState::Destroyed);
    }
    for node in all {
        cluster.stop_node(node).await?;
        let (path, genesis) = (cluster.config(node).node.data.join("local.redb"), cluster.genesis.cluster());
        let count = tokio::task::spawn_blocking(move || -> anyhow::Result<u64> {
            let database = Database::open(&path, DatabaseOptions::default())?;
            Ok(LocalStore::open_locked(database, node, genesis)?.share_count()?)
        });
        assert_eq!(count.await??, 0, "node {node} has a share");
    }
    Ok(())
}
