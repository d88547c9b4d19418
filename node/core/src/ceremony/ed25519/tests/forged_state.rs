//! A node with Ed25519 shares is shown a state that no log leads to, as a forged snapshot would.

use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CeremonyId, Command, Epoch, NodeSigned, Order, RepairCommitments, Round1};

use super::cluster::{CEREMONY, CREDENTIALS, Cluster, identity, node};
use super::repair::{helped_by_node_3, open};
use crate::ceremony::{CeremonyEffect, CeremonyError};
use crate::registry::{
    CeremonyKind, CeremonyMessage, CeremonyRecord, CeremonyStep, CredentialRecord, RepairRecord, ceremony_message_key,
    encode, key, read, repair_message_key, table,
};

const REFRESH: CeremonyId = CeremonyId::new([7; 16]);

pub(super) fn forge<T: Serialize + DeserializeOwned>(
    cluster: &mut Cluster,
    number: u8,
    key: Vec<u8>,
    change: impl FnOnce(&mut T),
) {
    let store = &mut cluster.site(number).store;
    let mut record = read(store, &key).unwrap().unwrap();
    change(&mut record);
    store.0.insert(key, encode(&record));
}

/// Shows the first credential with the key of the second.
fn swap_key(cluster: &mut Cluster, number: u8) {
    let other = cluster.credential(number, CREDENTIALS[1]).key;
    forge(cluster, number, key(table::CREDENTIAL, &[CREDENTIALS[0].as_ref()]), |record: &mut CredentialRecord| {
        record.key = other
    });
}

fn finds_forgery(cluster: &mut Cluster, number: u8) -> bool {
    let (now, site) = (cluster.now, cluster.site(number));
    let generation = site.dkg.step(now, &site.store, &site.shares, &mut site.rng);
    let repair = site.repairs.step(now, &site.store, &site.shares, &mut site.rng);
    matches!(generation.and(repair), Err(CeremonyError::StateForged { .. }))
}

fn only_aborts(cluster: &mut Cluster, number: u8) -> bool {
    matches!(cluster.step(number)[..], [CeremonyEffect::Propose(Command::CeremonyAbort(_) | Command::RepairAborted(_))])
}

fn generated() -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.run_until(1, CeremonyStep::Done);
    cluster
}

#[test]
fn helpers_are_exactly_t_other_nodes_of_the_roster() {
    let mut cluster = helped_by_node_3(1);
    let place = key(table::REPAIR, &[open(&cluster, 1).0.as_ref()]);
    for helpers in [&[1, 3][..], &[1, 3, 4, 5], &[1, 3, 3], &[1, 3, 9], &[1, 2, 3]] {
        for number in [2, 3] {
            forge(&mut cluster, number, place.clone(), |record: &mut RepairRecord| {
                record.helpers = helpers.iter().copied().map(node).collect();
            });
            assert!(finds_forgery(&mut cluster, number), "{helpers:?} at node {number}");
        }
    }
}

#[test]
fn participants_are_more_than_t_nodes_of_the_roster() {
    let mut cluster = Cluster::new(1);
    for participants in [&[1, 2, 3][..], &[1, 2, 3, 3], &[1, 2, 3, 9]] {
        forge(&mut cluster, 3, key(table::CEREMONY, &[CEREMONY.as_ref()]), |record: &mut CeremonyRecord| {
            record.participants = participants.iter().copied().map(node).collect();
        });
        assert!(finds_forgery(&mut cluster, 3), "{participants:?}");
    }
}

#[test]
fn refresh_with_removed_node_is_forged_unless_keys_ended() {
    let mut cluster = generated();
    cluster.open_refresh(REFRESH);
    for number in 1..=5 {
        forge(&mut cluster, number, key(table::CEREMONY, &[REFRESH.as_ref()]), |record: &mut CeremonyRecord| {
            record.candidates = [1, 2, 3, 9].map(node).to_vec();
            record.participants.clone_from(&record.candidates);
        });
    }
    for credential in CREDENTIALS {
        assert!(finds_forgery(&mut cluster, 3), "a key is still in use");
        let place = key(table::CREDENTIAL, &[credential.as_ref()]);
        for number in 1..=5 {
            forge(&mut cluster, number, place.clone(), |record: &mut CredentialRecord| {
                record.state = CredentialState::Revoked;
            });
        }
    }
    assert!(only_aborts(&mut cluster, 3));
    cluster.run_while(|cluster| cluster.sites.values().any(|site| site.store.scan_table(table::CEREMONY_OPEN) > 0));
}

#[test]
fn a_commitment_counts_only_with_its_authors_signature() {
    let mut cluster = Cluster::new(1);
    cluster.tick();
    let place = ceremony_message_key(CEREMONY, 1, CeremonyMessage::Round1, node(1));
    forge(&mut cluster, 3, place, |said: &mut NodeSigned<Round1>| said.body.packages.swap(0, 1));
    assert!(finds_forgery(&mut cluster, 3));

    let mut cluster = helped_by_node_3(1);
    cluster.tick();
    let (id, record) = open(&cluster, 3);
    let other = record.helpers.into_iter().find(|helper| *helper != node(3)).unwrap();
    forge(&mut cluster, 3, repair_message_key(id, other), |said: &mut NodeSigned<RepairCommitments>| {
        said.body.commitments.swap(0, 1)
    });
    assert!(finds_forgery(&mut cluster, 3));
}

#[test]
fn a_share_is_not_used_for_another_key_at_any_step() {
    for ticks in 0..3 {
        let mut refreshing = generated();
        refreshing.open_refresh(REFRESH);
        for (what, mut cluster) in [("refresh", refreshing), ("repair", helped_by_node_3(1))] {
            (0..ticks).for_each(|_| cluster.tick());
            swap_key(&mut cluster, 3);
            assert!(only_aborts(&mut cluster, 3), "{what} after {ticks} steps");
        }
    }
}

#[test]
fn a_helper_adds_up_nothing_after_the_commitments_have_changed() {
    let mut cluster = helped_by_node_3(1);
    (0..2).for_each(|_| cluster.tick());
    let (id, record) = open(&cluster, 3);
    let liar = record.helpers.into_iter().find(|helper| *helper != node(3)).unwrap();
    forge(&mut cluster, 3, repair_message_key(id, liar), |said: &mut NodeSigned<RepairCommitments>| {
        said.body.commitments[0].rotate_left(1);
        *said = identity(liar.get()).sign(said.body.clone());
    });
    assert!(only_aborts(&mut cluster, 3));
}

#[test]
fn no_refresh_or_repair_changes_the_key_of_a_record() {
    let mut cluster = generated();
    cluster.open_refresh(REFRESH);
    let other = cluster.credential(3, CREDENTIALS[1]).key.unwrap().public_key_package;
    forge(&mut cluster, 3, key(table::CREDENTIAL, &[CREDENTIALS[0].as_ref()]), |record: &mut CredentialRecord| {
        record.key.as_mut().unwrap().public_key_package = other;
    });
    (0..2).for_each(|_| cluster.tick());
    assert!(only_aborts(&mut cluster, 3));

    let mut cluster = helped_by_node_3(1);
    let of_other_key = cluster.site(3).shares[&(CREDENTIALS[1], Epoch(1))].clone();
    cluster.site(2).shares.insert((CREDENTIALS[0], Epoch(2)), of_other_key);
    let place = key(table::REPAIR, &[open(&cluster, 2).0.as_ref()]);
    forge(&mut cluster, 2, place, |record: &mut RepairRecord| record.credentials[0].1 = Epoch(2));
    assert!(finds_forgery(&mut cluster, 2));
}

#[test]
fn a_generation_without_the_officers_order_replaces_no_share() {
    let mut cluster = Cluster::new(1);
    for number in 1..=5 {
        forge(&mut cluster, number, key(table::CEREMONY_ORDER, &[CEREMONY.as_ref(), &[0]]), |order: &mut Order| {
            order.approvals.clear()
        });
    }
    cluster.run_until(1, CeremonyStep::Done);
    assert_eq!(cluster.site(3).store.scan_table(table::CEREMONY_ORDER), 0);
    let (all, deadline) = ((1..=5).map(node).collect(), cluster.now.plus(20_000));
    cluster.put_ceremony(REFRESH, &CeremonyRecord::opened(CeremonyKind::Generate, CREDENTIALS.to_vec(), all, deadline));
    assert!(only_aborts(&mut cluster, 3));
}
