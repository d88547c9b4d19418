//! Keys of either algorithm, made and used as officers and a coordinator do.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use frost_ed25519::keys::PublicKeyPackage;
use frost_ed25519::round1::SigningCommitments;
use frost_ed25519::{SigningPackage, round2};
use rand_core::OsRng;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{
    CredentialState, CredentialView, FreshCommitments, OrderCall, PacketAnswer, Read, SignAnswer, SignCall, SignItem,
    SignReply, SignWork, SignerCommitments, View,
};
use warifu_protocol::{
    Blob, Command, CredentialId, DealingView, DealtKey, Enrolment, Epoch, KeyMaking, KeyPacket, KeyToDeal, NodeId,
    NonceId, OrderCommand, OrderId, Sha256, TestedKey, seal_packet,
};
use warifu_testkit::{ensure_matches, eventually, trial_key, until_some};
use warifu_threshold::ed25519::{Commitments, identifier};
use warifu_threshold::rsa::{Gathering, KeyState, Members, PartialSignature, SecretKey, SiteSet};

use crate::cluster::calls::{BULK_CALL, CALL};
use crate::cluster::support::{TestCluster, node_id};

/// Gives a holder a key, by the order with this id. An RSA key is the trial key of the same number.
pub(crate) async fn give_key(cluster: &TestCluster, id: u8, enrolment: Enrolment) -> anyhow::Result<CredentialView> {
    let log = async |command| cluster.apply(node_id(1), command).await;
    let credential = enrolment.credential;
    if cluster.algorithm == KeyAlgorithm::Rsa {
        let key = trial_key(id.into());
        log(Command::Order(cluster.order(id, to_deal(enrolment, &key), 2))).await?;
        log(Command::KeyTested(deal(cluster, OrderId::new([id; 16]), credential, &key).await?)).await?;
    } else {
        log(Command::Order(cluster.order(id, OrderCommand::Enrol { enrolments: vec![enrolment] }, 1))).await?;
    }
    cluster.until_credential(node_id(1), credential, "generated", |view| view.state == CredentialState::Generated).await
}

pub(crate) fn to_deal(enrolment: Enrolment, key: &SecretKey) -> OrderCommand {
    let (key, made) = (Sha256::new(key.public_key().id().0), KeyMaking::Imported);
    OrderCommand::DealKeys {
        keys: vec![KeyToDeal { enrolment, key, bits: 2048, made, certificate: None, intermediates: Vec::new() }],
    }
}

/// Cuts the key and brings everybody's part of it, as the officers' tool and a coordinator do.
/// Returns the test signature, which is not logged yet.
pub(crate) async fn deal(
    cluster: &TestCluster,
    order: OrderId,
    credential: CredentialId,
    key: &SecretKey,
) -> anyhow::Result<TestedKey> {
    let (body, threshold) = (cluster.genesis.body(), cluster.genesis.body().threshold.0);
    let nodes = Vec::from_iter(body.nodes.iter().map(|node| node.id));
    let view = until_dealing(cluster, order, "open", |view| view.one_time_keys.len() == nodes.len()).await?;
    let dealt = key.deal(Members::new(threshold, sites(&nodes))?, &mut OsRng);
    let public = DealtKey { order, credential, dealing: Blob(dealt.order.encode()) };
    cluster.apply(node_id(1), Command::KeyDealt(public)).await?;
    for (place, one_time_key) in view.one_time_keys.iter().enumerate() {
        let node = one_time_key.node;
        let context = KeyPacket::context(cluster.genesis.cluster(), order, credential, node);
        let plaintext = dealt.packets.get(&node.get()).context("a packet for each")?.encode();
        let sealed = seal_packet(one_time_key.body.public.as_slice(), &context, &plaintext)?;
        let packet = KeyPacket { order, credential, node, sealed };
        // The next one has none yet: whoever has its own says so to any other.
        if let Some(next) = view.one_time_keys.get(place + 1) {
            let foreign = KeyPacket { node: next.node, ..packet.clone() };
            let answer = cluster.bring(next.node, OrderCall::KeyPacket(Box::new(foreign))).await?;
            ensure_matches!(answer, PacketAnswer::Refused(_), "a packet is taken at another node");
        }
        let answer = cluster.bring(node, OrderCall::KeyPacket(Box::new(packet))).await?;
        anyhow::ensure!(answer == PacketAnswer::Taken, "node {node} does not take its packet: {answer:?}");
    }
    let ready =
        until_dealing(cluster, order, "ready", |view| view.keys.iter().all(|key| key.ready.len() == nodes.len()))
            .await?;
    let state = ready.keys[0].state.as_ref().context("it is dealt")?;
    let dealt = KeyState::decode(state.as_slice())?;
    let test =
        item(cluster, SignWork::KeyTest { credential }, Epoch(dealt.epoch()), &nodes[..threshold.into()]).await?;
    let signature = Blob(signature(cluster, state, &test, dealt.test_line().as_bytes()).await?);
    Ok(TestedKey { order, credential, signature })
}

async fn until_dealing(
    cluster: &TestCluster,
    order: OrderId,
    what: &str,
    reached: impl Fn(&DealingView) -> bool,
) -> anyhow::Result<DealingView> {
    let look = async || match cluster.read(node_id(1), Read::Dealing(order)).await? {
        Some(View::Dealing(view)) if reached(&view) => Ok(*view),
        other => anyhow::bail!("the dealing is not {what} in time: {other:?}"),
    };
    eventually(look).await
}

pub(crate) async fn sign(cluster: &TestCluster, node: NodeId, call: &SignCall) -> anyhow::Result<SignReply> {
    let is_key_test = |item: &SignItem| matches!(item.work, SignWork::KeyTest { .. });
    let time = match call {
        SignCall::SignBatch { items, .. } if !items.is_empty() && items.iter().all(is_key_test) => BULK_CALL,
        _ => CALL,
    };
    let reply = cluster.client.call(node, Role::Sign, &postcard::to_vec(call)?, time).await?;
    Ok(postcard::from_bytes(&reply)?)
}

pub(crate) async fn commitments(cluster: &TestCluster, node: NodeId) -> anyhow::Result<FreshCommitments> {
    let reply = sign(cluster, node, &SignCall::Commitments { count: 1 }).await?;
    reply.commitments.into_iter().next().context("no commitments")
}

pub(crate) async fn answer(cluster: &TestCluster, node: NodeId, item: &SignItem) -> anyhow::Result<SignAnswer> {
    let reply = sign(cluster, node, &SignCall::SignBatch { items: vec![item.clone()], refill: 0 }).await?;
    reply.answers.into_iter().next().context("no answer")
}

/// Returns what a coordinator sends to these nodes. RSA needs no commitments.
pub(crate) async fn item(
    cluster: &TestCluster,
    work: SignWork,
    epoch: Epoch,
    nodes: &[NodeId],
) -> anyhow::Result<SignItem> {
    let mut signers = Vec::new();
    for &node in nodes {
        signers.push(if cluster.algorithm == KeyAlgorithm::Rsa {
            SignerCommitments { node, nonce: NonceId::new([0; 16]), commitments: Blob(Vec::new()) }
        } else {
            let fresh = commitments(cluster, node).await?;
            SignerCommitments { node, nonce: fresh.nonce, commitments: fresh.commitments }
        });
    }
    Ok(SignItem { work, epoch, signers })
}

/// Has an item's signers sign it, and returns the signature once it verifies for `message` under the public `material`.
pub(crate) async fn signature(
    cluster: &TestCluster,
    material: &Blob,
    item: &SignItem,
    message: &[u8],
) -> anyhow::Result<Vec<u8>> {
    if cluster.algorithm == KeyAlgorithm::Rsa {
        let (state, nodes) =
            (KeyState::decode(material.as_slice())?, Vec::from_iter(item.signers.iter().map(|signer| signer.node)));
        let mut gathering = Gathering::new(&state, sites(&nodes), message)?;
        for node in nodes {
            let ask = async || match answer(cluster, node, item).await? {
                SignAnswer::Part(part) => Ok(Some(part)),
                SignAnswer::NotYet { .. } => Ok(None),
                other => bail!("node {node} gives no part: {other:?}"),
            };
            let part = until_some("a part", ask).await?;
            gathering.take(node.get(), PartialSignature::decode(state.key(), part.as_slice())?)?;
        }
        return Ok(gathering.signature()?);
    }
    let (mut all, mut shares) = (BTreeMap::new(), BTreeMap::new());
    for SignerCommitments { node, commitments, .. } in &item.signers {
        let commitments = Commitments::without_witnesses(commitments.as_slice());
        all.insert(identifier(*node), SigningCommitments::deserialize(commitments)?);
        let given = answer(cluster, *node, item).await?;
        let SignAnswer::CommittedShare { share, .. } = given else { bail!("node {node} gave no share: {given:?}") };
        shares.insert(identifier(*node), round2::SignatureShare::deserialize(&share)?);
    }
    let package = PublicKeyPackage::deserialize(material.as_slice())?;
    Ok(frost_ed25519::aggregate(&SigningPackage::new(all, message), &shares, &package)?.serialize()?)
}

fn sites(nodes: &[NodeId]) -> SiteSet {
    nodes.iter().fold(SiteSet::EMPTY, |set, node| set.with(node.get()))
}
