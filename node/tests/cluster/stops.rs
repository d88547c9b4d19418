//! Stops sent directly to a node are enforced immediately, with or without a leader, and logged when there is one.

use crate::cluster::calls::CALL;
use crate::cluster::keys::answer;
use crate::cluster::signing::{CREDENTIAL, csr_item, enrolled, must_give_part, until_generated_at};
use crate::cluster::support::{TestCluster, node_id};
use anyhow::{Context as _, bail};
use warifu_protocol::facts::{FactQuery, Question};
use warifu_protocol::transport::{CallError, Role};
use warifu_protocol::wire::{CredentialState, OrderCall, OrderReply, Read, SignAnswer, StopAnswer, StopReceipts};
use warifu_protocol::{
    Challenge, ClusterId, Command, DestructionReceipt, NodeId, NodeSigned, OrderCommand, Receipt, Refusal, StopCommand,
    StopId, StopKind, StopObject, check_gone, check_receipt,
};
use warifu_testkit::{eventually, until};

pub(crate) async fn must_obey(
    cluster: &TestCluster,
    node: NodeId,
    command: &StopCommand,
) -> anyhow::Result<NodeSigned<Receipt>> {
    match cluster.send_stop(node, command).await? {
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

#[tokio::test(flavor = "multi_thread")]
async fn stop_without_leader_is_obeyed_then_logged() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let alone = node_id(1);
    until_generated_at(&cluster, &[alone, node_id(2)]).await?;
    let (before, after) =
        (csr_item(&cluster, &[alone, node_id(2)]).await?, csr_item(&cluster, &[alone, node_id(2)]).await?);
    let given = answer(&cluster, alone, &before).await?;
    assert!(matches!(given, SignAnswer::Part(_)), "{given:?}");
    cluster.stop_nodes(&[node_id(2), node_id(3)]).await?;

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
    assert_eq!(cluster.credential(alone, CREDENTIAL).await?.state, CredentialState::Generated);
    assert_eq!(must_obey(&cluster, alone, &command).await?, receipt, "the same stop, the same receipt");

    cluster.restart(alone).await?;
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
    cluster.stop_nodes(&all).await?;
    cluster.start_node(node_id(1), false);
    cluster.until(node_id(1), "back", |_| true).await?;
    let command = StopCommand::Order(cluster.order(2, OrderCommand::Revoke { credential: CREDENTIAL }, 2));
    assert_eq!(cluster.send_stop(node_id(1), &command).await?, StopAnswer::Unconfirmed);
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
    eventually(async || must_give_part(&cluster, nodes[0], &nodes).await).await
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
        match cluster.send_stop(node_id(1), &StopCommand::Order(order)).await? {
            StopAnswer::Refused(refusal) => assert_eq!(refusal.code(), code),
            other => bail!("{code}: {other:?}"),
        }
    }
    let peer = cluster.client_of(node_id(2))?;
    let call = postcard::to_vec(&OrderCall::Stop(Box::new(StopCommand::Order(revoke(7, 1)))))?;
    let relayed: OrderReply = postcard::from_bytes(&peer.call(node_id(1), Role::Order, &call, CALL).await?)?;
    assert!(matches!(relayed, OrderReply::Stop(StopAnswer::Refused(_))), "a node has no authority: {relayed:?}");
    let query = FactQuery { nonce: Challenge::new([1; 32]), questions: vec![Question::Shares(CREDENTIAL)] };
    let call = postcard::to_vec(&OrderCall::Read(Read::Facts(query)))?;
    let error = peer.call(node_id(1), Role::Order, &call, CALL).await.expect_err("a node asks only about journals");
    assert!(matches!(error, CallError::Refused { .. }), "{error}");
    must_give_part(&cluster, node_id(1), &nodes).await.context("none of this stops anything")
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
        assert_eq!(cluster.credential(node, CREDENTIAL).await?.state, CredentialState::Destroyed);
    }
    for node in all {
        cluster.stop_node(node).await?;
        let path = cluster.config(node).local_store();
        let count = tokio::task::block_in_place(|| anyhow::Ok(cluster.open_locked(node, &path)?.share_count()?))?;
        assert_eq!(count, 0, "node {node} has a share");
    }
    Ok(())
}
