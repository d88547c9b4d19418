//! An existing key reaches full nodes in sealed packets, and then behaves like any other key.

use rand_core::OsRng;
use warifu_core::import::{ImportSeed, prepare};
use warifu_protocol::wire::{OrderCall, OrderReply, PacketAnswer, Read};
use warifu_protocol::{
    ClusterRecord, Command, Enrolment, ImportPacket, KeyImport, NodeId, OrderCommand, OrderId, Policy, Refusal,
    SubjectFields, canonical, seal_packet,
};
use warifu_testkit::{until, until_some};

use crate::cluster::signing::CREDENTIAL;
use crate::cluster::signing::metric;
use crate::cluster::support::{TestCluster, free_port, name, node_id};

fn seed() -> anyhow::Result<ImportSeed> {
    Ok(ImportSeed::parse(&canonical::sha256(b"a key of many years"))?)
}

/// An import that has been ordered, with its packets still to be brought.
async fn ordered(cluster: &TestCluster, id: u8) -> anyhow::Result<(KeyImport, Vec<ImportPacket>)> {
    let record = ClusterRecord::founded(&cluster.genesis);
    let subject = SubjectFields::new("JP", None, "Taro Yamada", "123456")?;
    let enrolment = Enrolment { credential: CREDENTIAL, holder: name("doctor-1"), subject };
    let (import, packets) = prepare(&record, OrderId::new([id; 16]), enrolment, &seed()?, &mut OsRng, seal_packet)?;
    let command = OrderCommand::Import { import: import.clone() };
    let refused =
        cluster.until_proposed(node_id(1), Command::Order(cluster.order(id, command.clone(), 1))).await?.outcome;
    anyhow::ensure!(matches!(refused, Err(Refusal::ApprovalsMissing { .. })), "one officer is not enough: {refused:?}");
    let verdict = cluster.until_proposed(node_id(1), Command::Order(cluster.order(id, command, 2))).await?;
    verdict.outcome.map_err(|refusal| anyhow::anyhow!("{refusal}"))?;
    Ok((import, packets))
}

async fn bring(cluster: &TestCluster, packet: &ImportPacket) -> anyhow::Result<PacketAnswer> {
    let bring = async || match cluster.call(packet.node, &OrderCall::ImportPacket(Box::new(packet.clone()))).await? {
        OrderReply::ImportPacket(answer) => Ok((answer != PacketAnswer::NotYet).then_some(answer)),
        other => anyhow::bail!("no answer to a packet: {other:?}"),
    };
    until_some("an answer to a packet", bring).await
}

#[tokio::test(flavor = "multi_thread")]
async fn import_missing_one_node_is_rolled_back() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy { ceremony_millis_max: 1_000, ..Policy::default() })?;
    for node in [1, 2].map(node_id) {
        cluster.config_mut(node).listen.http.set_port(free_port()?);
    }
    cluster.start_all().await?;
    let (_, packets) = ordered(&cluster, 1).await?;
    for packet in &packets[..2] {
        assert_eq!(bring(&cluster, packet).await?, PacketAnswer::Taken);
    }
    until("stored", async || Ok(shares(&cluster, node_id(1)).await? == 1)).await?;
    let read = OrderCall::Read(Read::Credential(CREDENTIAL));
    for node in [1, 2, 3] {
        until("forgotten", async || Ok(cluster.call(node_id(node), &read).await? == OrderReply::View(None))).await?;
    }
    for node in [1, 2] {
        until("without the share", async || Ok(shares(&cluster, node_id(node)).await? == 0)).await?;
    }
    let late = bring(&cluster, &packets[2]).await?;
    assert!(matches!(late, PacketAnswer::Refused(Refusal::CeremonyStep)), "{late:?}");
    Ok(())
}

/// The shares on a node's disk.
async fn shares(cluster: &TestCluster, node: NodeId) -> anyhow::Result<u64> {
    metric(cluster.config(node).listen.http.port(), "warifu_node_shares_stored").await
}
