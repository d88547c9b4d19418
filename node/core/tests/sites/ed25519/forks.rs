//! A leader that takes part in a ceremony shows one node another version of its own log entry.

use warifu_core::ceremony::CeremonyEffect;
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{key, table};
use warifu_protocol::{ClusterId, ClusterRecord, Command, Epoch, LogEntry};
use warifu_testkit::identity;
use warifu_testkit::sites::Sites;

use super::steps::{CREDENTIALS, accusations, accused_helpers, generating, refreshing, repairing};
use crate::support::forge;

/// Lets each site step so many times, while one is shown other commitments or round-1 packages of node 3.
fn run_forked(all: &mut Sites, deceived: u8, steps: usize) {
    let (mut fork, leader) = (all.world.clone(), identity(all.world.cluster(), 3));
    for number in (1..=5).cycle().take(5 * steps) {
        all.world.now = all.world.now.plus(100);
        for bytes in &all.world.entries[fork.entries.len()..] {
            let mut entry = LogEntry::decode(bytes).unwrap();
            change(&leader, &mut entry.command);
            fork.apply_bytes(entry.encode().unwrap());
        }
        all.site(deceived).shown = Some(fork.store.clone());
        all.step(number);
    }
}

fn change(leader: &NodeIdentity, command: &mut Command) {
    match command {
        // The sum of the commitments stays the same, so the registry accepts both versions.
        Command::RepairCommitted(message) if message.node == leader.node() => {
            message.body.commitments.iter_mut().for_each(|points| points.rotate_left(1));
            *message = leader.sign(message.body.clone());
        }
        Command::CeremonyRound1(message) if message.node == leader.node() => {
            message.body.packages.swap(0, 1);
            *message = leader.sign(message.body.clone());
        }
        _ => {}
    }
}

#[test]
fn equivocating_helper_causes_no_scalar_release() {
    for (who, deceived) in [("the receiver", 2), ("a helper", 1)] {
        let mut all = repairing();
        run_forked(&mut all, deceived, 10);
        assert_eq!(accused_helpers(&all), [], "{who} has put scalars of these helpers into the log");
        assert!(all.site(2).disk.0.is_empty());
    }
}

/// An honest node has two versions of its round 1 if it restarts before the first is in the log.
#[test]
fn two_versions_of_round_1_make_nobody_publish_or_use_a_package() {
    for (epoch, mut all) in [(1, generating()), (2, refreshing())] {
        run_forked(&mut all, 2, 4);
        assert_eq!(accusations(&all), [], "epoch {epoch}");
        let made = all.sites.values().any(|site| site.disk.0.contains_key(&(CREDENTIALS[0], Epoch(epoch))));
        assert!(!made, "epoch {epoch}");
    }
}

/// Nodes of different releases must compute the same hashes.
#[test]
fn the_terms_are_frozen() {
    // The terms cover signatures, and these cover the cluster's id, which is new in each world.
    let (mut generating, id) = (generating(), ClusterId::new([1; 32]));
    forge(&mut generating, &key(table::CLUSTER, &[]), |cluster: &mut ClusterRecord| cluster.cluster = id);
    (1..=5).for_each(|number| generating.start(identity(id, number)));
    let sent = [generating, repairing()].map(|mut all| {
        all.run_for(1_000);
        match all.effects(1).pop() {
            Some(CeremonyEffect::SendRound2 { terms, .. } | CeremonyEffect::SendRepair { terms, .. }) => {
                terms.to_string()[..16].to_owned()
            }
            other => panic!("no secret is sent: {other:?}"),
        }
    });
    assert_eq!(sent, ["727aa848209a927b", "0fa572dc097d5fe4"]);
}
