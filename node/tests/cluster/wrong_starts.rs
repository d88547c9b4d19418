//! A node refuses to start with another node's or cluster's files.

use std::path::Path;

use warifu_node::disk::keys::NodeKeys;
use warifu_node::disk::store::{Database, DatabaseOptions};
use warifu_protocol::Policy;

use crate::cluster::support::{TestCluster, node_id};

fn replace(keys: &Path, by: &Path, file: &str) -> anyhow::Result<()> {
    std::fs::remove_file(keys.join(file))?;
    std::fs::copy(by.join(file), keys.join(file))?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_store_or_keys_prevent_start() -> anyhow::Result<()> {
    let mut cluster = TestCluster::start(3, 2).await?;
    let foreign = TestCluster::found(3, 2, Policy::default())?;
    let own_id = cluster.genesis.cluster();
    let node = node_id(1);
    cluster.stop_node(node).await?;
    let config = cluster.config(node).node.clone();
    let (genesis, local) = (std::fs::read(&config.genesis)?, config.data.join("local.redb"));

    std::fs::copy(&foreign.config(node).node.genesis, &config.genesis)?;
    cluster.start_fails(node, &format!("the store belongs to node 1 of cluster {own_id}")).await?;
    // Beside an empty local store, the state store still says whose it is.
    let (kept, beside, apart) =
        (config.data.join("kept.redb"), config.data.join("local.redb.acknowledged"), config.data.join("kept"));
    std::fs::rename(&local, &kept)?;
    std::fs::rename(&beside, &apart)?;
    drop(Database::open(&local, DatabaseOptions::default())?);
    cluster.start_fails(node, &format!("the state store belongs to cluster {own_id}")).await?;
    std::fs::rename(&kept, &local)?;
    std::fs::rename(&apart, &beside)?;
    std::fs::write(&config.genesis, genesis)?;

    cluster.config_mut(node).node.id = node_id(3);
    cluster.start_fails(node, &format!("the store belongs to node 1 of cluster {own_id}")).await?;
    cluster.config_mut(node).node.id = node;

    let (keys, others, own) = (config.keys.clone(), cluster.path("others"), cluster.path("own"));
    NodeKeys::init(&others, node, "127.0.0.1:1")?;
    std::fs::create_dir(&own)?;
    for (files, named) in [
        (&["identity.key"][..], "identity.key is not the key that the locally known roster names for node 1"),
        (&["tls.crt", "tls.key"][..], "tls.crt is not the identity that the locally known roster names for node 1"),
    ] {
        for file in files {
            std::fs::copy(keys.join(file), own.join(file))?;
            replace(&keys, &others, file)?;
        }
        cluster.start_fails(node, named).await?;
        for file in files {
            replace(&keys, &own, file)?;
        }
    }
    cluster.rejoin(&[node]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_for_a_node_that_cannot_start_says_that_it_ended() -> anyhow::Result<()> {
    let (mut cluster, node) = (TestCluster::found(3, 2, Default::default())?, node_id(1));
    std::fs::write(cluster.config(node).node.keys.join("identity.key"), "damaged")?;
    cluster.start_node(node, true);
    let error = cluster.until_confirmed(&[node]).await.expect_err("it has no key");
    assert_eq!(format!("{error:#}"), "waiting at node 1 until it is confirmed: the node has ended");
    Ok(())
}
