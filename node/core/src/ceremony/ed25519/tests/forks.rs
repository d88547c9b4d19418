//! A leader that takes part in a ceremony shows one node another version of its own log entry.

use warifu_protocol::{Command, Epoch};

use super::cluster::{CREDENTIALS, Cluster, identity, node};
use super::repair::{helped_by_node_3, open};
use crate::registry::CeremonyStep;

/// The sum of the commitments stays the same, so the registry accepts both versions.
fn other_commitments(command: &mut Command) {
    if let Command::RepairCommitted(message) = command
        && message.node == node(3)
    {
        message.body.commitments.iter_mut().for_each(|points| points.rotate_left(1));
        *message = identity(3).sign(message.body.clone());
    }
}

fn other_round1(command: &mut Command) {
    if let Command::CeremonyRound1(message) = command
        && message.node == node(3)
    {
        message.body.packages.swap(0, 1);
        *message = identity(3).sign(message.body.clone());
    }
}

#[test]
fn equivocating_helper_causes_no_scalar_release() {
    for deceives_receiver in [true, false] {
        let mut cluster = helped_by_node_3(1);
        let helper = open(&cluster, 1).1.helpers.into_iter().find(|helper| *helper != node(3)).unwrap();
        cluster.fork = Some((if deceives_receiver { 2 } else { helper.get() }, other_commitments));
        (0..10).for_each(|_| cluster.tick());
        let published =
            cluster.logged(
                |command| {
                    if let Command::RepairAccused(said) = command { Some(said.body.part.node) } else { None }
                },
            );
        assert_eq!(published, [], "the log has scalars of these helpers");
        assert!(cluster.site(2).shares.is_empty());
    }
}

/// An honest node has two versions of its round 1 if it restarts before the first is in the log.
#[test]
fn two_versions_of_round_1_make_nobody_publish_or_use_a_package() {
    for epoch in [1, 2] {
        let mut cluster = Cluster::new(2);
        if epoch == 2 {
            cluster.run_until(1, CeremonyStep::Done);
            cluster.open_refresh(warifu_protocol::CeremonyId::new([7; 16]));
        }
        cluster.fork = Some((2, other_round1));
        (0..4).for_each(|_| cluster.tick());
        assert_eq!(cluster.accusations(), [], "epoch {epoch}");
        let made = cluster.sites.values().any(|site| site.shares.contains_key(&(CREDENTIALS[0], Epoch(epoch))));
        assert!(!made, "epoch {epoch}");
    }
}

/// Nodes of different releases must compute the same hashes.
#[test]
fn the_terms_are_frozen() {
    let sent = [Cluster::new(1), helped_by_node_3(1)].map(|mut cluster| {
        cluster.tick();
        cluster.tick_without_delivery();
        cluster.network[0].2.to_string()[..16].to_owned()
    });
    assert_eq!(sent, ["9eece0c171536451", "7b30dde3d98151b1"]);
}
