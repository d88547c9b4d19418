//! A node with Ed25519 shares is shown a state that no log leads to, as a forged snapshot would.

use warifu_core::ceremony::{CeremonyEffect, CeremonyError};
use warifu_core::registry::{
    CeremonyKind, CeremonyMessage, CeremonyRecord, CeremonyStep, ceremony_message_key, encode, key, repair_message_key,
    table,
};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Command, Epoch, NodeSigned, Order, RepairCommitments, Round1};
use warifu_testkit::sites::Sites;
use warifu_testkit::{identity, node};

use super::steps::{
    CEREMONY, CREDENTIALS, REFRESH, forge_ceremony, forge_repair, generating, open_repair, records_in, refreshing,
    repairing, run_refresh_to, run_to, run_until_committed,
};
use crate::support::forge;

fn finds_forgery(all: &mut Sites, number: u8) -> bool {
    let failures = all.decide(number).failures;
    failures.iter().any(|(_, cause)| matches!(cause.downcast_ref(), Some(CeremonyError::StateForged { .. })))
}

fn only_aborts(all: &mut Sites, number: u8) -> bool {
    matches!(all.effects(number)[..], [CeremonyEffect::Propose(Command::CeremonyAbort(_) | Command::RepairAborted(_))])
}

/// All sites decide before any of them acts, so that each step completes one round.
fn step_together(all: &mut Sites, steps: usize) {
    for _ in 0..steps {
        for (number, effects) in [1, 2, 3, 4, 5].map(|number| (number, all.effects(number))) {
            all.carry_out(number, effects);
        }
    }
}

#[test]
fn helpers_are_exactly_t_other_nodes_of_the_roster() {
    let mut all = repairing();
    for helpers in [&[1, 3][..], &[1, 3, 4, 5], &[1, 3, 3], &[1, 3, 9], &[1, 2, 3]] {
        forge_repair(&mut all, |record| record.helpers = helpers.iter().copied().map(node).collect());
        for number in [2, 3] {
            assert!(finds_forgery(&mut all, number), "{helpers:?} at node {number}");
        }
    }
}

#[test]
fn participants_are_more_than_t_nodes_of_the_roster() {
    let mut all = generating();
    for participants in [&[1, 2, 3][..], &[1, 2, 3, 3], &[1, 2, 3, 9]] {
        let nodes = participants.iter().copied().map(node).collect();
        forge_ceremony(&mut all, CEREMONY, |record| record.participants = nodes);
        assert!(finds_forgery(&mut all, 3), "{participants:?}");
    }
}

#[test]
fn refresh_with_removed_node_is_forged_unless_keys_ended() {
    let mut all = refreshing();
    forge_ceremony(&mut all, REFRESH, |record| {
        record.candidates = [1, 2, 3, 9].map(node).to_vec();
        record.participants.clone_from(&record.candidates);
    });
    for credential in CREDENTIALS {
        assert!(finds_forgery(&mut all, 3), "a key is still in use");
        all.world.edit_credential(credential, |record| record.state = CredentialState::Revoked);
    }
    assert!(only_aborts(&mut all, 3));
    all.run_until(|all| records_in(all, table::CEREMONY_OPEN) == 0);
}

#[test]
fn a_commitment_counts_only_with_its_authors_signature() {
    let mut all = generating();
    run_to(&mut all, 1, CeremonyStep::Round2);
    let place = ceremony_message_key(CEREMONY, 1, CeremonyMessage::Round1, node(1));
    forge(&mut all, &place, |said: &mut NodeSigned<Round1>| said.body.packages.swap(0, 1));
    assert!(finds_forgery(&mut all, 3));

    let mut all = repairing();
    run_until_committed(&mut all);
    let place = repair_message_key(open_repair(&all).0, node(1));
    forge(&mut all, &place, |said: &mut NodeSigned<RepairCommitments>| said.body.commitments.swap(0, 1));
    assert!(finds_forgery(&mut all, 3));
}

#[test]
fn a_share_is_not_used_for_another_key_at_any_step() {
    for steps in 0..3 {
        for (what, mut all) in [("refresh", refreshing()), ("repair", repairing())] {
            step_together(&mut all, steps);
            let other = all.world.credential(CREDENTIALS[1]).key;
            all.world.edit_credential(CREDENTIALS[0], |record| record.key = other);
            assert!(only_aborts(&mut all, 3), "{what} after {steps} steps");
        }
    }
}

#[test]
fn a_helper_adds_up_nothing_after_the_commitments_have_changed() {
    let mut all = repairing();
    step_together(&mut all, 2);
    let (place, liar) = (repair_message_key(open_repair(&all).0, node(1)), identity(all.world.cluster(), 1));
    forge(&mut all, &place, |said: &mut NodeSigned<RepairCommitments>| {
        said.body.commitments[0].rotate_left(1);
        *said = liar.sign(said.body.clone());
    });
    assert!(only_aborts(&mut all, 3));
}

#[test]
fn no_refresh_or_repair_changes_the_key_of_a_record() {
    let mut all = refreshing();
    let other = all.world.credential(CREDENTIALS[1]).key.unwrap().public_key_package;
    all.world.edit_credential(CREDENTIALS[0], |record| record.key.as_mut().unwrap().public_key_package = other);
    run_refresh_to(&mut all, CeremonyStep::Confirm);
    assert!(only_aborts(&mut all, 3));

    let mut all = repairing();
    let of_other_key = all.site(3).disk.0[&(CREDENTIALS[1], Epoch(1))].clone();
    all.site(2).disk.0.insert((CREDENTIALS[0], Epoch(2)), of_other_key);
    forge_repair(&mut all, |record| record.credentials[0].1 = Epoch(2));
    assert!(finds_forgery(&mut all, 2));
}

#[test]
fn a_generation_without_the_officers_order_replaces_no_share() {
    let mut all = generating();
    forge(&mut all, &key(table::CEREMONY_ORDER, &[CEREMONY.as_ref(), &[0]]), |kept: &mut Order| kept.approvals.clear());
    run_to(&mut all, 1, CeremonyStep::Done);
    assert_eq!(records_in(&all, table::CEREMONY_ORDER), 0);
    let (nodes, deadline) = ((1..=5).map(node).collect(), all.world.now.plus(20_000));
    let again = CeremonyRecord::opened(CeremonyKind::Generate, CREDENTIALS.to_vec(), nodes, deadline);
    all.world.put(table::CEREMONY, &[7; 16], encode(&again));
    all.world.put(table::CEREMONY_OPEN, &[7; 16], Vec::new());
    assert!(only_aborts(&mut all, 3));
}
