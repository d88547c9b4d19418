//! A node's report on its keys, and its readiness when it falls behind.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use warifu_protocol::health::{KeyAlgorithm, KeyGroup};
use warifu_protocol::wire::{OrderCall, OrderReply};
use warifu_protocol::{NodeId, Policy};
use warifu_testkit::proxy::{Link, Party, Route};
use warifu_testkit::{SeedTree, until};

use crate::cluster::roster::admin_status;
use crate::cluster::signing::{enrolled, until_generated_at};
use crate::cluster::support::{TestCluster, node_id};

/// Waits until the node counts exactly one key, of this algorithm and with these holders.
pub(crate) async fn until_counted(
    cluster: &TestCluster,
    node: NodeId,
    algorithm: KeyAlgorithm,
    holders: &[u8],
) -> anyhow::Result<()> {
    let expected = vec![KeyGroup { algorithm, holders: holders.iter().copied().map(node_id).collect(), keys: 1 }];
    until("the key is counted", async || match cluster.call(node, &OrderCall::Health).await? {
        OrderReply::Health(health) => Ok(health.keys.as_ref() == Some(&expected)),
        other => bail!("{other:?}"),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_node_reports_lag_until_caught_up() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let (first, lagging) = (node_id(1), node_id(3));
    until_generated_at(&cluster, &[first, node_id(2), lagging]).await?;
    until_counted(&cluster, first, KeyAlgorithm::Rsa, &[1, 2, 3]).await?;
    cluster.stop_node(lagging).await?;
    cluster.write(first, 1).await?;

    // On another port it can call its peers, and they cannot call it.
    let (listen, socket) = (cluster.config(lagging).listen.quic, cluster.config(lagging).admin_socket());
    cluster.config_mut(lagging).listen.quic.set_port(0);
    cluster.start_node(lagging, false);
    let lags =
        async || admin_status(&socket).await.is_ok_and(|status| status.reasons.concat().contains("this node lags"));
    until("it says that it lags", async || Ok(lags().await)).await?;

    cluster.stop_node(lagging).await?;
    cluster.config_mut(lagging).listen.quic = listen;
    cluster.rejoin(&[lagging]).await?;
    assert!(!lags().await);
    until_counted(&cluster, lagging, KeyAlgorithm::Rsa, &[1, 2, 3]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_its_peers_cannot_call_hands_over() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy::default())?;
    let nodes = [1, 2, 3].map(node_id);
    let mut ways_in = BTreeMap::new();
    for to in nodes {
        let (from, target) = (Party::Coordinator(0), cluster.config(to).listen.quic);
        let (link_faults, seeds) = (Arc::default(), SeedTree::new(1));
        let route = Route { from, to: Party::Node(to), target, at: Ipv4Addr::LOCALHOST, link_faults, seeds };
        let link = Link::open(route).await?;
        for caller in nodes.into_iter().filter(|caller| *caller != to) {
            cluster.config_mut(caller).peers.insert(to.to_string(), link.address().to_string());
        }
        ways_in.insert(to, link);
    }
    cluster.start_all().await?;
    let leader = cluster.until_led(nodes[0]).await?;
    let follower = nodes.into_iter().find(|node| *node != leader).context("a follower")?;

    ways_in.remove(&leader);
    cluster.until(follower, "led by another", |status| status.leader.is_some_and(|one| one != leader)).await?;
    cluster.write(follower, 1).await?;
    cluster.until(leader, "saying why", |status| status.reasons.concat().contains("cannot call it")).await?;
    Ok(())
}
