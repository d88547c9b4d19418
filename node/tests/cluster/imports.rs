//! An existing key reaches full nodes in sealed packets, and then behaves like any other key.

use rand_core::OsRng;
use warifu_core::import::{ImportSeed, prepare};
use warifu_protocol::wire::{OrderCall, OrderReply, PacketAnswer, Read};
use warifu_protocol::{
    ClusterRecord, Command, ImportPacket, OrderCommand, OrderId, Policy, Refusal, canonical, seal_packet,
};
use warifu_testkit::until;

use crate::cluster::signing::{CREDENTIAL, doctor};
use crate::cluster::support::{TestCluster, node_id};

/// The shares on a node's disk.
const STORED: &str = "warifu_node_shares_stored";

/// Orders an import, and returns the packets that are still to be brought.
async fn ordered(cluster: &TestCluster, id: u8) -> anyhow::Result<Vec<ImportPacket>> {
    let record = ClusterRecord::founded(&cluster.genesis);
    let seed = ImportSeed::parse(&canonical::sha256(b"a key of many years"))?;
    let (import, packets) = prepare(&record, OrderId::new([id; 16]), doctor()?, &seed, &mut OsRng, seal_packet)?;
    let command = OrderCommand::Import { import };
    let refused =
        cluster.until_proposed(node_id(1), Command::Order(cluster.order(id, command.clone(), 1))).await?.outcome;
    anyhow::ensure!(matches!(refused, Err(Refusal::ApprovalsMissing { .. })), "one officer is not enough: {refused:?}");
    cluster.apply_order(node_id(1), cluster.order(id, command, 2)).await?;
    Ok(packets)
}

async fn bring(cluster: &TestCluster, packet: &ImportPacket) -> anyhow::Result<PacketAnswer> {
    cluster.bring(packet.node, OrderCall::ImportPacket(Box::new(packet.clone()))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn import_missing_one_node_is_rolled_back() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy { ceremony_millis_max: 1_000, ..Policy::default() })?;
    for node in [1, 2].map(node_id) {
        cluster.serve_pages(node)?;
    }
    cluster.start_all().await?;
    let packets = ordered(&cluster, 1).await?;
    for packet in &packets[..2] {
        assert_eq!(bring(&cluster, packet).await?, PacketAnswer::Taken);
    }
    until("stored", async || Ok(cluster.metric(node_id(1), STORED).await? == 1)).await?;
    let read = OrderCall::Read(Read::Credential(CREDENTIAL));
    for node in [1, 2, 3] {
        until("forgotten", async || Ok(cluster.call(node_id(node), &read).await? == OrderReply::View(None))).await?;
    }
    for node in [1, 2] {
        until("without the share", async || Ok(cluster.metric(node_id(node), STORED).await? == 0)).await?;
    }
    let late = bring(&cluster, &packets[2]).await?;
    assert!(matches!(late, PacketAnswer::Refused(Refusal::CeremonyStep)), "{late:?}");
    Ok(())
}
