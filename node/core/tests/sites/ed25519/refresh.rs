use frost_ed25519::keys::refresh::refresh_dkg_part1;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::CeremonyEffect;
use warifu_core::registry::{CeremonyStep, table};
use warifu_protocol::{Blob, Command, Epoch, EpochReceipt, EpochRetired, NodeId, Refusal};
use warifu_testkit::node;
use warifu_testkit::sites::{Sites, honest};
use warifu_threshold::ed25519::identifier;

use super::mischief::{node_2_lies_to_node_3, node_2_proposes, round1_package, withheld_by};
use super::steps::{
    CREDENTIALS, REFRESH, accusations, ask_for_repair, assert_signs, has_shares, logged, record, records_in,
    refreshing, run_refresh_to, share_nodes, signed, signs, verdict,
};
use crate::support::replace_store;

/// A refresh in which these nodes do not say that they have the new epoch.
fn without_receipts_of(numbers: &'static [u8]) -> Sites {
    let is_receipt = |effect: &CeremonyEffect| matches!(effect, CeremonyEffect::Propose(Command::EpochReceived(_)));
    Sites { mischief: withheld_by(numbers, is_receipt), ..refreshing() }
}

fn retirement(all: &Sites, number: u8) -> Command {
    Command::EpochRetired(signed(all, number, EpochRetired { ceremony: REFRESH, attempt: 1 }))
}

fn retired(all: &Sites) -> Vec<NodeId> {
    logged(all, |command| if let Command::EpochRetired(said) = command { Some(said.node) } else { None })
}

#[test]
fn both_epochs_sign_until_refresh_completes() {
    let mut all = without_receipts_of(&[5]);
    let before = all.world.credential(CREDENTIALS[0]);
    run_refresh_to(&mut all, CeremonyStep::Switch);
    all.run_for(4_000);
    let during = all.world.credential(CREDENTIALS[0]);
    assert_eq!((during.epoch, during.share_nodes_of(Epoch(1)).is_some()), (Epoch(2), true));
    assert_eq!(during.version, before.version, "nothing that an order could have been written about has changed");
    let (old, new) = (before.key.unwrap(), during.key.unwrap());
    assert!(old.group_key == new.group_key && old.public_key_package != new.public_key_package);
    for epoch in [Epoch(1), Epoch(2)] {
        for credential in CREDENTIALS {
            assert!(signs(&all, credential, [(1, epoch), (3, epoch), (5, epoch)]));
        }
    }
    let again = Command::EpochReceived(signed(&all, 1, EpochReceipt { ceremony: REFRESH, attempt: 1 }));
    assert_eq!(verdict(&all, again), Err(Refusal::CeremonyDuplicate { node: node(1) }));
    assert_eq!(verdict(&all, retirement(&all, 1)).unwrap_err().code(), "ceremony-not-overdue");
    all.mischief = honest();
    run_refresh_to(&mut all, CeremonyStep::Done);
    let after = all.world.credential(CREDENTIALS[0]);
    assert_eq!((after.epoch, after.previous, after.share_nodes.len()), (Epoch(2), None, 5));
    assert_eq!(records_in(&all, table::CREDENTIAL_CEREMONY), 0);
    assert_signs(&all, [2, 4, 5]);
    assert_eq!(retired(&all), [node(1)], "the others would say no more than is known");
}

#[test]
fn old_epoch_ends_despite_a_silent_participant() {
    let mut all = refreshing();
    all.mischief = withheld_by(&[1], |effect| matches!(effect, CeremonyEffect::Propose(Command::EpochRetired(_))));
    run_refresh_to(&mut all, CeremonyStep::Done);
    assert_eq!(retired(&all), [node(2)]);
}

#[test]
fn old_epoch_stays_until_t_stores_have_new_one() {
    let mut all = without_receipts_of(&[4, 5]);
    all.run_until(|all| record(all, REFRESH).receipts == [1, 2, 3].map(node));
    replace_store(&mut all, 1);
    let end = record(&all, REFRESH).deadline.plus(10_000);
    all.run_until(|all| all.world.now > end);
    assert_eq!(retired(&all), [], "nobody asks for what would be refused");
    let refusal = verdict(&all, retirement(&all, 2)).unwrap_err();
    assert_eq!(refusal.code(), "shares-lost", "two stores would be left with shares, and three sign");
    assert!(signs(&all, CREDENTIALS[0], [(2, Epoch(1)), (3, Epoch(1)), (4, Epoch(1))]));
    all.mischief = honest();
    run_refresh_to(&mut all, CeremonyStep::Done);
    assert_signs(&all, [2, 3, 5]);
}

#[test]
fn old_share_cannot_sign_with_new_shares() {
    let mut all = refreshing();
    run_refresh_to(&mut all, CeremonyStep::Done);
    let (old, new) = (Epoch(1), Epoch(2));
    for credential in CREDENTIALS {
        assert!(!signs(&all, credential, [(1, old), (2, new), (3, new)]));
        assert!(!signs(&all, credential, [(1, old), (2, old), (3, new)]));
        assert!(signs(&all, credential, [(1, new), (2, new), (3, new)]));
    }
}

#[test]
fn package_with_wrong_threshold_excludes_sender() {
    let (_, other_degree) = refresh_dkg_part1(identifier(node(2)), 5, 2, ChaCha20Rng::seed_from_u64(5)).unwrap();
    let with_constant = round1_package(2, 3);
    for bad in [other_degree.serialize().unwrap(), with_constant, Vec::new()] {
        let mut all = refreshing();
        node_2_proposes(&mut all, Blob(bad));
        run_refresh_to(&mut all, CeremonyStep::Done);
        assert!(accusations(&all).iter().any(|accusation| accusation.body.culprit == node(2)));
        assert_eq!(share_nodes(&all, CREDENTIALS[0]), [1, 3, 4, 5].map(node));
        assert_signs(&all, [1, 3, 5]);
    }
}

#[test]
fn cheater_in_round_2_is_excluded() {
    let mut all = refreshing();
    let lies = node_2_lies_to_node_3(&mut all, REFRESH, true);
    all.carry_out(2, lies);
    run_refresh_to(&mut all, CeremonyStep::Done);
    assert!(accusations(&all).iter().any(|said| (said.node, said.body.culprit) == (node(3), node(2))));
    assert_eq!(share_nodes(&all, CREDENTIALS[0]), [1, 3, 4, 5].map(node));
    assert_signs(&all, [1, 3, 4]);
}

#[test]
fn absent_node_is_repaired_into_new_epoch() {
    let mut all = refreshing();
    all.site(4).is_up = false;
    run_refresh_to(&mut all, CeremonyStep::Done);
    assert_eq!(share_nodes(&all, CREDENTIALS[0]), [1, 2, 3, 5].map(node));
    all.site(4).is_up = true;
    ask_for_repair(&mut all, 4, &CREDENTIALS);
    all.run_until(|all| has_shares(all, 4));
    assert_signs(&all, [1, 4, 5]);
}

#[test]
fn switch_skips_absent_participant_after_deadline() {
    let mut all = without_receipts_of(&[3]);
    run_refresh_to(&mut all, CeremonyStep::Switch);
    let deadline = record(&all, REFRESH).deadline;
    all.site(3).is_up = false;
    run_refresh_to(&mut all, CeremonyStep::Done);
    assert!(all.world.now >= deadline);
    assert_eq!(share_nodes(&all, CREDENTIALS[0]), [1, 2, 4, 5].map(node));
    assert_signs(&all, [1, 2, 4]);
}

#[test]
fn a_crash_at_each_step_leaves_the_old_epoch_or_the_new() {
    for step in [CeremonyStep::Round1, CeremonyStep::Round2, CeremonyStep::Confirm, CeremonyStep::Switch] {
        let mut all = refreshing();
        all.step(3);
        run_refresh_to(&mut all, step);
        all.restart(3);
        assert_signs(&all, [1, 2, 4]);
        run_refresh_to(&mut all, CeremonyStep::Done);
        assert_eq!(all.world.credential(CREDENTIALS[0]).epoch, Epoch(2), "at {step:?}");
        assert_signs(&all, [1, 2, 4]);
    }
}
