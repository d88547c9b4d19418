//! An RSA key is dealt to full nodes, signs, and gets new shares after a node lost its disk.

use anyhow::Context as _;
use rand_core::OsRng;
use warifu_node::admin::{AdminRequest, RotationOutcome};
use warifu_node::kek::KekGeneration;
use warifu_pki::{CertificateKey, assemble_csr, render_csr, verify_csr};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::wire::{
    CredentialState, CredentialView, OrderCall, OrderReply, PacketAnswer, Read, SignAnswer, SignItem, SignWork,
    SignerCommitments, View,
};
use warifu_protocol::{
    Blob, Command, DealingView, DealtKey, Enrolment, KeyMaking, KeyPacket, KeyToDeal, NodeId, NonceId, OrderCommand,
    OrderId, Refusal, Sha256, SubjectFields, TestedKey, seal_packet,
};
use warifu_testkit::{eventually, until, until_some};
use warifu_threshold::PublicKeyBytes;
use warifu_threshold::rsa::{Gathering, KeySize, KeyState, Members, PartialSignature, SecretKey, SiteSet};

use crate::cluster::health::until_counted;
use crate::cluster::kek::custody;
use crate::cluster::roster::lose_and_replace;
use crate::cluster::signing::{CREDENTIAL, answer, until_credential};
use crate::cluster::support::{TestCluster, name, node_id};

const ORDER: OrderId = OrderId::new([1; 16]);

fn subject() -> anyhow::Result<SubjectFields> {
    Ok(SubjectFields::new("JP", None, "Taro Yamada", "123456")?)
}

fn to_deal(key: &SecretKey) -> anyhow::Result<OrderCommand> {
    let enrolment = Enrolment { credential: CREDENTIAL, holder: name("doctor-1"), subject: subject()? };
    let (key, made) = (Sha256::new(key.public_key().id().0), KeyMaking::Imported);
    Ok(OrderCommand::DealKeys {
        keys: vec![KeyToDeal { enrolment, key, bits: 2048, made, certificate: None, intermediates: Vec::new() }],
    })
}

async fn until_dealing(
    cluster: &TestCluster,
    what: &str,
    reached: impl Fn(&DealingView) -> bool,
) -> anyhow::Result<DealingView> {
    let look = async || match cluster.call(node_id(1), &OrderCall::Read(Read::Dealing(ORDER))).await? {
        OrderReply::View(Some(View::Dealing(view))) if reached(&view) => Ok(*view),
        _ => anyhow::bail!("the dealing is not {what} in time"),
    };
    eventually(look).await
}

/// Cuts the key and brings everybody's part of it, as the officers' tool and a coordinator do.
async fn deal(cluster: &TestCluster, key: &SecretKey) -> anyhow::Result<DealingView> {
    let view = until_dealing(cluster, "open", |view| view.one_time_keys.len() == 5).await?;
    let dealt = key.deal(Members::new(3, SiteSet::new(&[1, 2, 3, 4, 5])?)?, &mut OsRng);
    let public = DealtKey { order: ORDER, credential: CREDENTIAL, dealing: Blob(dealt.order.encode()) };
    cluster
        .until_proposed(node_id(1), Command::KeyDealt(public))
        .await?
        .outcome
        .map_err(|refusal| anyhow::anyhow!("{refusal}"))?;
    for (place, one_time_key) in view.one_time_keys.iter().enumerate() {
        let node = one_time_key.node;
        let context = KeyPacket::context(cluster.genesis.cluster(), ORDER, CREDENTIAL, node);
        let plaintext = dealt.packets.get(&node.get()).context("a packet for each")?.encode();
        let sealed = seal_packet(one_time_key.body.public.as_slice(), &context, &plaintext)?;
        let packet = KeyPacket { order: ORDER, credential: CREDENTIAL, node, sealed };
        // The next one has none yet: whoever has its own says so to any other.
        if let Some(next) = view.one_time_keys.get(place + 1) {
            let foreign = KeyPacket { node: next.node, ..packet.clone() };
            let answer = bring(cluster, next.node, foreign).await?;
            anyhow::ensure!(
                matches!(answer, PacketAnswer::Refused(_)),
                "a packet of node {node} is taken at {}",
                next.node
            );
        }
        anyhow::ensure!(
            matches!(bring(cluster, node, packet).await?, PacketAnswer::Taken),
            "node {node} does not take its packet"
        );
    }
    until_dealing(cluster, "ready", |view| view.keys.iter().all(|key| key.ready.len() == 5)).await
}

/// Brings a packet until the node has applied what it needs.
async fn bring(cluster: &TestCluster, to: NodeId, packet: KeyPacket) -> anyhow::Result<PacketAnswer> {
    let bring = async || match cluster.call(to, &OrderCall::KeyPacket(Box::new(packet.clone()))).await? {
        OrderReply::ImportPacket(answer) => Ok((answer != PacketAnswer::NotYet).then_some(answer)),
        other => anyhow::bail!("no answer to a packet: {other:?}"),
    };
    until_some("an answer to a packet", bring).await
}

/// Has t sites sign `message`, which is what `work` stands for.
async fn sign(
    cluster: &TestCluster,
    state: &KeyState,
    work: SignWork,
    message: &[u8],
    nodes: [u8; 3],
) -> anyhow::Result<Vec<u8>> {
    let mut gathering = Gathering::new(state, SiteSet::new(&nodes)?, message)?;
    let signer = |node: &u8| SignerCommitments {
        node: node_id(*node),
        nonce: NonceId::new([0; 16]),
        commitments: Blob(Vec::new()),
    };
    let item =
        SignItem { work, epoch: warifu_protocol::Epoch(state.epoch()), signers: nodes.iter().map(signer).collect() };
    for node in nodes {
        let ask = async || match answer(cluster, node_id(node), &item).await? {
            SignAnswer::Part(part) => Ok(Some(part)),
            SignAnswer::NotYet { .. } => Ok(None),
            other => anyhow::bail!("node {node} gives no part: {other:?}"),
        };
        let part = until_some("a part", ask).await?;
        gathering.take(node, PartialSignature::decode(state.key(), part.as_slice())?)?;
    }
    Ok(gathering.signature()?)
}

async fn sign_csr(cluster: &TestCluster, view: &CredentialView, nodes: [u8; 3]) -> anyhow::Result<()> {
    let state = KeyState::decode(view.public_key_package.as_ref().context("a key")?.as_slice())?;
    let key = CertificateKey::of_threshold(&PublicKeyBytes::Rsa(state.key().modulus()));
    let info = render_csr(&subject()?, &key).info;
    let signature = sign(cluster, &state, SignWork::Csr { credential: CREDENTIAL }, &info, nodes).await?;
    let (named, certified) = verify_csr(&assemble_csr(&info, &signature)?)?;
    anyhow::ensure!(named == subject()? && certified == key, "the request is of {named}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dealt_key_is_in_use_once_it_has_signed_and_is_refreshed_after_a_site_lost_its_disk() -> anyhow::Result<()> {
    let mut cluster = TestCluster::start(5, 3).await?;
    let key = SecretKey::generate(KeySize::Rsa2048, &mut OsRng);
    let order = cluster.order(1, to_deal(&key)?, 1);
    let refused = cluster.propose(node_id(1), Command::Order(order)).await?.outcome;
    assert!(matches!(refused, Err(Refusal::ApprovalsMissing { .. })), "one officer is not enough: {refused:?}");
    let verdict = cluster.until_proposed(node_id(1), Command::Order(cluster.order(1, to_deal(&key)?, 2))).await?;
    verdict.outcome.map_err(|refusal| anyhow::anyhow!("{refusal}"))?;
    let ready = deal(&cluster, &key).await?;

    let state = KeyState::decode(ready.keys[0].state.as_ref().context("it is dealt")?.as_slice())?;
    let line = state.test_line();
    let test = SignWork::KeyTest { credential: CREDENTIAL };
    let signature = Blob(sign(&cluster, &state, test.clone(), line.as_bytes(), [1, 3, 5]).await?);
    let tested = TestedKey { order: ORDER, credential: CREDENTIAL, signature };
    let wrong = TestedKey { signature: Blob(vec![1; 256]), ..tested.clone() };
    let refused = cluster.until_proposed(node_id(1), Command::KeyTested(wrong)).await?.outcome;
    assert!(matches!(refused, Err(Refusal::SignatureInvalid { .. })), "{refused:?}");
    cluster
        .until_proposed(node_id(1), Command::KeyTested(tested))
        .await?
        .outcome
        .map_err(|refusal| anyhow::anyhow!("{refusal}"))?;
    let view =
        until_credential(&cluster, node_id(1), "in use", |view| view.state == CredentialState::Generated).await?;
    assert_eq!(view.holders, [1, 2, 3, 4, 5].map(node_id));
    sign_csr(&cluster, &view, [2, 3, 4]).await?;
    let again = cluster.until_proposed(node_id(1), Command::Order(cluster.order(2, to_deal(&key)?, 2))).await?.outcome;
    assert!(matches!(again, Err(Refusal::KeyUsed { .. })), "{again:?}");

    lose_and_replace(&mut cluster, node_id(4), 1).await?;
    let is_refreshed = |later: &CredentialView| later.epoch > view.epoch && later.holders == view.holders;
    let refreshed = until_credential(&cluster, node_id(2), "refreshed", is_refreshed).await?;
    until_counted(&cluster, node_id(4), KeyAlgorithm::Rsa, &[1, 2, 3, 4, 5]).await?;
    sign_csr(&cluster, &refreshed, [1, 4, 5]).await?;

    // A site that was never lost has erased its old shares and rotated its key-encryption key.
    let socket = cluster.config(node_id(2)).admin_socket();
    let rotation = until_some("a rotation", async || Ok(custody(&socket, AdminRequest::Kek).await?.last)).await?;
    assert!(matches!(rotation, RotationOutcome::Done { current: KekGeneration(2), resealed: 1, .. }), "{rotation:?}");
    until("no key to be due", async || Ok(cluster.work(node_id(2)).await?.refreshes_due == 0)).await?;
    sign_csr(&cluster, &refreshed, [2, 3, 4]).await
}
