//! Replaced and copied disks are detected, refused, and useless.

use std::path::Path;
use std::time::Duration;

use tokio::task::block_in_place;
use warifu_node::commands::offline_store;
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest};
use warifu_node::daemon::assembly;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{BootId, NodeId};
use warifu_testkit::{ensure_contains, ensure_matches};

use crate::cluster::calls::CALL;
use crate::cluster::roster::admit_new_store;
use crate::cluster::signing::{csr, enrol, enrolled, must_give_part, until_credential, until_generated_at};
use crate::cluster::support::{TestCluster, copy_directory, fails, node_id};

/// Changes bytes in the middle of what the file holds, so that pages that are in use are among them.
fn must_damage(path: &Path) {
    let mut bytes = std::fs::read(path).expect("a store");
    let used = bytes.len() - bytes.iter().rev().take_while(|byte| **byte == 0).count();
    for at in (4096..used).step_by(1024) {
        bytes[at] ^= 0x01;
    }
    std::fs::write(path, bytes).expect("written");
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_store_prevents_start() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let victim = node_id(3);
    until_generated_at(&cluster, &[victim]).await?;
    cluster.stop_node(victim).await?;
    let config = cluster.config(victim).clone();
    let report = offline_store::check(&config)?;
    assert!(report.audit_entries > 3, "{report:?}");
    assert_eq!((report.damage.len(), report.files.len(), report.shares, report.locked), (0, 3, 1, None));

    let (data, sound) = (config.node.data.clone(), cluster.path("sound"));
    copy_directory(&data, &sound)?;
    for file in ["raft/raft.redb", "state.redb", "local.redb"] {
        let kept = std::fs::read(data.join(file))?;
        must_damage(&data.join(file));
        let report = offline_store::check(&config)?;
        assert!(report.damage.iter().any(|damage| damage.contains(file)), "{file}: {report:?}");
        ensure_contains!(cluster.start_fails(victim, file).await?, "damaged");
        std::fs::write(data.join(file), kept)?;
    }

    // One commit less is damage, too: of each store something was acknowledged since the copy was made.
    cluster.rejoin(&[victim]).await?;
    cluster.stop_node(victim).await?;
    ensure_matches!(offline_store::check(&config)?.damage[..], []);
    for file in ["raft/raft.redb", "state.redb", "local.redb"] {
        let kept = std::fs::read(data.join(file))?;
        std::fs::copy(sound.join(file), data.join(file))?;
        let report = offline_store::check(&config)?;
        assert!(report.damage.iter().any(|damage| damage.contains(file)), "{file}: {report:?}");
        std::fs::write(data.join(file), kept)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_store_needs_order_to_join() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let victim = node_id(3);
    until_generated_at(&cluster, &[victim]).await?;
    let backup = cluster.path("backup");
    let config = cluster.config(victim).clone();
    let made = cluster.back_up_shares(victim, &backup).await?;
    assert_eq!(made.shares, 1);
    let restore = |from: &Path| block_in_place(|| offline_store::restore(&config, from));
    fails(restore(&backup), "is the node stopped?")?;

    cluster.stop_node(victim).await?;
    std::fs::remove_dir_all(&config.node.data)?;
    fails(restore(&backup), "has run before")?;
    cluster.delete_markers(victim);
    assert!(restore(&backup.with_extension("typo")).is_err());
    assert!(!config.node.data.exists());
    let restored = restore(&backup)?;
    assert_eq!(restored.backup, made);
    assert_ne!(restored.store, made.store);
    cluster.start_fails(victim, "a different store").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_brings_signing_back_when_fewer_than_t_sites_are_left() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(5, 4, Default::default())?;
    // What a site keeps of its key-encryption key survives its disk.
    cluster.configure(|config| config.kek.directory = Some(config.kek_directory()));
    cluster.start_all().await?;
    let credential = enrol(&cluster).await?;
    let victim = node_id(5);
    until_generated_at(&cluster, &[victim]).await?;
    let backup = cluster.path("backup");
    assert_eq!(cluster.back_up_shares(victim, &backup).await?.shares, 1);
    admit_new_store(&mut cluster, victim, 1, |config| {
        let restored = offline_store::restore(config, &backup)?;
        anyhow::ensure!(restored.backup.shares == 1 && restored.destroyed == 0, "{restored:?}");
        Ok(())
    })
    .await?;
    // One of the sites that consented is lost before the new store starts.
    cluster.stop_node(node_id(4)).await?;
    cluster.start_node(victim, false);
    let nodes = [1, 2, 3, 5].map(node_id);
    let back = until_credential(&cluster, node_id(1), "held again", |view| view.holders.contains(&victim)).await?;
    assert_eq!(back.public_key_package, credential.public_key_package, "the key is the same");
    for node in nodes {
        until_credential(&cluster, node, "held again", |view| view.holders.contains(&victim)).await?;
    }
    csr(&cluster, &back, &nodes).await
}

/// The same node once more, on a copy of its disk and another port.
fn twin(cluster: &TestCluster, of: NodeId, data: &Path) -> anyhow::Result<warifu_node::disk::config::NodeConfig> {
    let mut config = cluster.config(of).clone();
    config.node.data = data.to_owned();
    config.listen.quic = "127.0.0.1:0".parse()?;
    Ok(config)
}

#[tokio::test(flavor = "multi_thread")]
async fn clone_of_running_node_is_refused() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    let (original, both) = (node_id(3), [node_id(2), node_id(3)]);
    until_generated_at(&cluster, &both).await?;
    cluster.stop_node(original).await?;
    let copy = cluster.path("clone");
    copy_directory(&cluster.config(original).node.data, &copy)?;
    cluster.rejoin(&[original]).await?;

    let (_stop, stopped) = tokio::sync::watch::channel(false);
    let outcome =
        tokio::time::timeout(Duration::from_secs(20), assembly::run(twin(&cluster, original, &copy)?, stopped)).await?;
    fails(outcome, "older than the cluster remembers")?;
    must_give_part(&cluster, original, &both).await
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_clones_that_start_at_once_never_both_may_sign() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled(3, 2).await?;
    until_generated_at(&cluster, &[1, 2, 3].map(node_id)).await?;
    // The worst case: the leader's place is free, and both stand for election at the same moments, before the others.
    let original = cluster.until_led(node_id(1)).await?;
    let raft = &mut cluster.config_mut(original).raft;
    [raft.heartbeat, raft.election_min, raft.election_max] = [50, 200, 201].map(Duration::from_millis);
    cluster.stop_node(original).await?;
    let copy = cluster.path("clone");
    copy_directory(&cluster.config(original).node.data, &copy)?;
    let config = twin(&cluster, original, &copy)?;
    let sockets = [cluster.config(original).admin_socket(), config.admin_socket()];
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let clone = tokio::spawn(assembly::run(config, stopped));
    cluster.start_node(original, false);
    let mut ever = [false; 2];
    for _ in 0..60 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let (mut open, mut leads) = ([false; 2], [false; 2]);
        for (which, socket) in sockets.iter().enumerate() {
            if let Ok(AdminReply::Status(status)) = admin::ask(socket, &AdminRequest::Status).await {
                (open[which], leads[which]) = (status.confirmed, status.leader == Some(original));
            }
        }
        assert_ne!(leads, [true, true], "two of one node lead");
        assert_ne!(open, [true, true], "two of one node may sign");
        ever = [ever[0] | open[0], ever[1] | open[1]];
    }
    assert_ne!(ever, [true, true], "first one, then the other");
    // Either may have ended by itself, with the reason.
    let _ = stop.send(true);
    let _ = clone.await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn node_cannot_join_while_clone_start_is_pending() -> anyhow::Result<()> {
    let mut cluster = TestCluster::start(3, 2).await?;
    let (original, other) = (node_id(3), node_id(1));
    let logged = cluster.status(original).await?.boot;
    cluster.stop_node(original).await?;

    let clone = cluster.client_of(original)?;
    let call = CeremonyCall::Starting { boot: BootId::new([9; 16]), earlier: vec![logged] };
    let reply = clone.call(other, Role::Ceremony, &postcard::to_vec(&call)?, CALL).await?;
    ensure_matches!(postcard::from_bytes::<CeremonyReply>(&reply)?, CeremonyReply::Remembered(Some(_)));
    ensure_contains!(cluster.start_fails(original, "a copy of it is starting elsewhere").await?, "30 s");
    cluster.write(other, 2).await.map(drop)
}
