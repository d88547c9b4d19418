use warifu_core::ceremony::{
    ATTEMPTS_MAX, CEREMONIES_BEGUN_MAX, CeremonyEffect, DEADLINE_GRACE_MILLIS, PROPOSE_RETRY_MILLIS, SEND_RETRY_MILLIS,
};
use warifu_core::registry::{CeremonyRecord, CeremonyStep, encode, table};
use warifu_core::site::Parcel;
use warifu_protocol::{Blob, CeremonyAccusation, Command, NodeId};
use warifu_testkit::sites::{Sites, honest};
use warifu_testkit::{NOW, node};

use super::mischief::{node_2_lies_to_node_3, node_2_proposes, round1_package, run_roughly, withheld_by};
use super::steps::{
    CEREMONY, CREDENTIALS, aborts, accusations, assert_signs, generating, logged, record, run_to, share_nodes,
};

/// Nodes that said that a deadline has passed.
fn overdue(all: &Sites) -> Vec<NodeId> {
    logged(all, |command| if let Command::CeremonyOverdue(said) = command { Some(said.node) } else { None })
}

/// The second attempt makes the keys, with all nodes but one.
#[track_caller]
fn must_finish_without(all: &mut Sites, left_out: u8) {
    run_to(all, 2, CeremonyStep::Done);
    let others = Vec::from_iter((1..=5).filter(|number| *number != left_out));
    assert_eq!(record(all, CEREMONY).participants, Vec::from_iter(others.iter().copied().map(node)));
    assert_signs(all, [others[0], others[1], others[3]]);
}

#[test]
fn five_nodes_end_with_shares_of_one_key_that_three_of_them_sign_with() {
    let mut all = generating();
    run_to(&mut all, 1, CeremonyStep::Done);
    assert!(aborts(&all).is_empty());
    for credential in CREDENTIALS {
        assert_eq!(share_nodes(&all, credential), [1, 2, 3, 4, 5].map(node));
    }
    assert_ne!(all.world.group_key(CREDENTIALS[0]), all.world.group_key(CREDENTIALS[1]));
    assert_signs(&all, [1, 2, 3]);
    assert_signs(&all, [2, 4, 5]);
}

#[test]
fn unreliable_message_delivery_is_harmless() {
    for seed in 10..16 {
        let mut all = generating();
        run_roughly(&mut all, seed, |all| record(all, CEREMONY).step == CeremonyStep::Done);
        assert!(aborts(&all).is_empty() && record(&all, CEREMONY).attempt == 1, "seed {seed}");
        assert_signs(&all, [1, 3, 5]);
    }
}

#[test]
fn cheater_in_round_2_is_excluded() {
    let mut all = generating();
    let lies = node_2_lies_to_node_3(&mut all, CEREMONY, true);
    all.carry_out(2, lies);
    must_finish_without(&mut all, 2);
    let accusations = accusations(&all);
    assert_eq!((aborts(&all).len(), accusations.len(), accusations[0].node), (0, 1, node(3)));
    let body = &accusations[0].body;
    assert_eq!((body.attempt, body.culprit, body.credential), (1, node(2), CREDENTIALS[0]));
}

#[test]
fn a_false_accusation_costs_the_accuser_its_place() {
    for round in [1, 2] {
        let mut all = generating();
        let mut received = None;
        // Node 3 says that what node 2 sent it is wrong, which it is not.
        all.mischief = Box::new(move |who, mut effect| {
            match (who.node().get(), &mut effect) {
                (2, CeremonyEffect::SendRound2 { to, message, .. }) if *to == node(3) && round == 2 => {
                    received = Some(Box::new(message.clone()));
                }
                (3, CeremonyEffect::Propose(command @ Command::CeremonyConfirm(_))) => {
                    let (culprit, credential, round2) = (node(2), CREDENTIALS[1], received.take());
                    let body = CeremonyAccusation { ceremony: CEREMONY, attempt: 1, culprit, credential, round2 };
                    *command = Command::CeremonyAccused(who.sign(body));
                }
                _ => {}
            }
            Some(effect)
        });
        must_finish_without(&mut all, 3);
    }
}

#[test]
fn a_fast_clock_costs_nobody_its_place() {
    let mut all = generating();
    all.site(1).ahead_millis = 15_000;
    all.site(5).is_up = false;
    all.run_until(|all| !overdue(all).is_empty());
    assert!(all.world.now < NOW.plus(10_000), "the fast clock asks long before the deadline");
    all.site(5).is_up = true;
    run_to(&mut all, 1, CeremonyStep::Done);
    assert_eq!(record(&all, CEREMONY).participants, [1, 2, 3, 4, 5].map(node));
}

#[test]
fn bad_round_1_package_excludes_sender() {
    let (other_degree, other_proof) = (round1_package(2, 2), round1_package(4, 3));
    for bad in [Vec::new(), vec![0; 200], other_degree, other_proof] {
        let mut all = generating();
        node_2_proposes(&mut all, Blob(bad));
        must_finish_without(&mut all, 2);
        assert!(!accusations(&all).is_empty());
        for body in accusations(&all).into_iter().map(|accusation| accusation.body) {
            assert_eq!((body.culprit, body.credential, body.round2), (node(2), CREDENTIALS[1], None));
        }
    }
}

#[test]
fn packages_contradicting_the_log_blame_their_sender() {
    for are_hashes_last in [false, true] {
        let mut all = generating();
        let mut lies = node_2_lies_to_node_3(&mut all, CEREMONY, false);
        lies.rotate_left(are_hashes_last.into());
        all.carry_out(2, lies);
        must_finish_without(&mut all, 2);
        let accusations = accusations(&all);
        assert_eq!((accusations.len(), accusations[0].node, accusations[0].body.culprit), (1, node(3), node(2)));
    }
}

#[test]
fn a_node_that_is_away_is_left_out_after_the_deadline() {
    let mut all = generating();
    all.site(4).is_up = false;
    must_finish_without(&mut all, 4);
    assert!(all.world.now >= NOW.plus(20_000 + DEADLINE_GRACE_MILLIS));
    assert!(aborts(&all).is_empty() && accusations(&all).is_empty() && !overdue(&all).is_empty());
}

#[test]
fn nobody_is_left_out_before_the_deadline() {
    let mut all = generating();
    all.site(4).is_up = false;
    all.world.now = NOW.plus(DEADLINE_GRACE_MILLIS - 1);
    all.run_for(20_000);
    assert!(aborts(&all).is_empty() && overdue(&all).is_empty());
}

#[test]
fn a_node_that_restarts_after_its_round_1_gives_the_attempt_up() {
    for step in [CeremonyStep::Round1, CeremonyStep::Round2, CeremonyStep::Confirm] {
        let mut all = generating();
        all.step(3);
        run_to(&mut all, 1, step);
        all.restart(3);
        must_finish_without(&mut all, 3);
        let abort = &aborts(&all)[0];
        assert_eq!((abort.node, abort.body.culprit), (node(3), None), "at {step:?}");
    }
}

#[test]
fn packages_that_were_logged_after_a_restart_are_known_as_lost() {
    let mut all = generating();
    let before = all.effects(3);
    all.restart(3);
    let after = all.effects(3);
    // The proposal of before wins the race.
    all.carry_out(3, [before, after].concat());
    must_finish_without(&mut all, 3);
    assert_eq!(aborts(&all)[0].node, node(3));
}

#[test]
fn a_node_that_restarts_after_its_confirmation_has_nothing_left_to_do() {
    let mut all = generating();
    // Node 5 is kept from confirming, so that the ceremony stays open.
    all.mischief = withheld_by(&[5], |effect| matches!(effect, CeremonyEffect::Propose(Command::CeremonyConfirm(_))));
    all.run_until(|all| record(all, CEREMONY).confirmed.contains(&node(3)));
    all.restart(3);
    assert_eq!(all.effects(3), []);
    all.mischief = honest();
    run_to(&mut all, 1, CeremonyStep::Done);
    assert_signs(&all, [1, 3, 5]);
}

#[test]
fn nothing_is_asked_for_twice_before_its_interval_has_passed() {
    let mut all = generating();
    assert_eq!(all.effects(1).len(), 1);
    assert!(all.effects(1).is_empty());
    all.world.now = NOW.plus(PROPOSE_RETRY_MILLIS);
    assert_eq!(all.effects(1).len(), 1);

    run_to(&mut all, 1, CeremonyStep::Round2);
    let sent = |effects: &[CeremonyEffect]| {
        effects.iter().filter(|effect| matches!(effect, CeremonyEffect::SendRound2 { .. })).count()
    };
    let first = all.effects(1);
    assert_eq!((first.len(), sent(&first)), (5, 4));
    assert!(all.effects(1).is_empty());
    for attempt in [2, 1] {
        all.site(1).ceremonies.delivered(node(2), Parcel::Round2 { ceremony: CEREMONY, attempt });
    }
    all.world.now = all.world.now.plus(SEND_RETRY_MILLIS);
    assert_eq!(sent(&all.effects(1)), 3);
}

#[test]
fn shares_are_asked_to_be_stored_again_with_each_confirmation() {
    let mut all = generating();
    all.sites.values_mut().for_each(|site| site.is_disk_full = true);
    run_to(&mut all, 1, CeremonyStep::Confirm);
    all.run_for(4_000);
    assert!(record(&all, CEREMONY).confirmed.is_empty());
    all.sites.values_mut().for_each(|site| site.is_disk_full = false);
    run_to(&mut all, 1, CeremonyStep::Done);
    assert_signs(&all, [1, 2, 3]);
}

#[test]
fn what_is_under_way_does_not_print_its_secrets() {
    let mut all = generating();
    run_to(&mut all, 1, CeremonyStep::Round2);
    assert!(format!("{:?}", all.effects(1)).contains("<redacted>"));
    assert!(format!("{:?}", all.site(1).ceremonies).contains("Dkg(node 1, 1 ceremonies, <redacted>)"));
}

#[test]
fn running_ceremony_survives_new_ones_with_smaller_ids() {
    let mut all = generating();
    run_to(&mut all, 1, CeremonyStep::Round2);
    let other = CeremonyRecord { round1: Vec::new(), step: CeremonyStep::Round1, ..record(&all, CEREMONY) };
    for number in 0..=u8::try_from(ATTEMPTS_MAX).unwrap() {
        all.world.put(table::CEREMONY, &[number; 16], encode(&other));
        all.world.put(table::CEREMONY_OPEN, &[number; 16], Vec::new());
    }
    all.run_for(1_000);
    let round1 = logged(&all, |command| if let Command::CeremonyRound1(said) = command { Some(said) } else { None });
    let begun = round1.iter().filter(|said| said.node == node(1) && said.body.ceremony != CEREMONY);
    assert_eq!(begun.count(), CEREMONIES_BEGUN_MAX);
    run_to(&mut all, 1, CeremonyStep::Done);
    assert!(aborts(&all).is_empty());
}
