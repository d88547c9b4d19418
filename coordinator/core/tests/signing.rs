//! One document, t of n nodes, and everything that can go wrong on the way.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;
use rand_core::SeedableRng as _;
use warifu_coordinator_core::limits::{
    ANNOUNCED_MILLIS, BUSY_LOOK_MILLIS, BUSY_MILLIS_MAX, EXCLUSION_MILLIS, HEDGE_MILLIS_MAX, HEDGE_MILLIS_MIN,
    SHARED_SET_DOCUMENTS_MAX, SHARED_SET_MILLIS, SIGNING_DEADLINE_MILLIS, SPARE_COMMITMENTS,
};
use warifu_coordinator_core::{Effect, Fleet, GroupKey, MonotonicMillis, NodeNote, SignFailure, Signing};
use warifu_protocol::limits::LOG_AHEAD_MILLIS_MAX;
use warifu_protocol::wire::NotYet;
use warifu_protocol::{NodeId, Refusal, SessionId, StopObject, Threshold};
use warifu_testkit::{dealt, node};

use crate::driver::{Behaviour, Driver, distinct};

#[test]
fn t_of_n_honest_nodes_sign_in_one_attempt() {
    for (nodes, threshold) in [(3, 2), (5, 3), (7, 5), (15, 14)] {
        let mut driver = Driver::new(nodes, threshold, 0, 1);
        let signed = driver.must_sign();
        assert_eq!((signed.attempts, signed.hedges), (1, 0));
        assert_eq!(signed.signers.len(), usize::from(threshold));
        assert_eq!(driver.sent.len(), usize::from(threshold), "nobody is asked who need not be");
    }
}

#[test]
fn wrong_group_commitments_cost_no_attempt() {
    let mut driver = Driver::new(5, 3, 1, 1);
    driver.all_behave(1..=5, &Behaviour::FalseGroupCommitment);
    assert_eq!(driver.must_sign().attempts, 1);
}

#[test]
fn equal_nodes_share_the_load() {
    let mut driver = Driver::new(5, 3, 1, 2);
    driver.must_sign_many(60);
    for number in 1..=5 {
        let asked = driver.sent.iter().filter(|sent| **sent == node(number)).count();
        assert!((20..=52).contains(&asked), "node {number} was asked {asked} times of 180");
    }
}

#[test]
fn burst_of_single_documents_spreads_despite_a_slow_node() {
    let mut driver = Driver::new(5, 3, 1, 2);
    for number in 1..=5 {
        driver.fleet.call_answered(node(number), 0, 1_000 * u64::from(number), MonotonicMillis(0));
    }
    let asked = driver.must_launch(10);
    for number in 1..=5 {
        let times = asked.iter().filter(|node| node.get() == number).count();
        assert!((3..=9).contains(&times), "node {number} was asked {times} times of 30");
    }
}

/// Five nodes of which three sign, to which a call of so many documents was announced.
fn announced(documents: usize) -> Driver {
    let mut driver = Driver::new(5, 3, 1, 2);
    driver.fleet = Fleet::with_spare((1..=5).map(node), 256);
    driver.refill();
    driver.fleet.announce(documents, Threshold(3), driver.now);
    driver
}

/// The nodes whose frames wait for further items.
fn held_back(driver: &Driver) -> BTreeSet<NodeId> {
    (1..=5).map(node).filter(|node| driver.fleet.more_items_until(*node, driver.now).is_some()).collect()
}

#[test]
fn documents_of_one_call_share_one_signer_set() {
    let mut driver = announced(10);
    let set = distinct(&driver.must_launch(9));
    assert_eq!((set.len(), held_back(&driver)), (3, set.clone()));
    assert_eq!((distinct(&driver.must_launch(1)), held_back(&driver).len()), (set, 0));
    driver.must_launch(1);
    assert_eq!(held_back(&driver).len(), 0, "a single document waits for nobody");
}

#[test]
fn a_large_call_spreads_over_all_nodes_set_by_set() {
    let mut driver = announced(5 * SHARED_SET_DOCUMENTS_MAX);
    let sets = [(); 5].map(|()| distinct(&driver.must_launch(SHARED_SET_DOCUMENTS_MAX)));
    assert!(sets.iter().all(|set| set.len() == 3), "{sets:?}");
    for number in 1..=5 {
        assert!((2..=4).contains(&sets.iter().filter(|set| set.contains(&node(number))).count()), "{sets:?}");
    }
}

#[test]
fn call_after_idle_time_uses_all_spare_commitments() {
    let (mut driver, documents) = (Driver::new(5, 3, 1, 2), 5 * SPARE_COMMITMENTS / 3);
    driver.fleet.announce(documents + 1, Threshold(3), driver.now);
    assert_eq!((driver.must_launch(documents).len(), held_back(&driver).len()), (3 * documents, 0));
}

#[test]
fn documents_that_never_come_hold_frames_back_for_a_moment_only() {
    let mut driver = announced(10);
    driver.must_launch(1);
    driver.now = driver.now.plus(SHARED_SET_MILLIS - 1);
    driver.must_launch(1);
    assert_eq!(held_back(&driver).len(), 3);
    driver.now = driver.now.plus(1);
    assert_eq!(held_back(&driver).len(), 0);
    driver.now = driver.now.plus(ANNOUNCED_MILLIS - SHARED_SET_MILLIS);
    driver.must_launch(1);
    assert_eq!(held_back(&driver).len(), 0, "this one is of no call");
}

#[test]
fn a_shared_set_does_without_a_node_that_is_no_longer_well() {
    for note in [NodeNote::Slow, NodeNote::Culprit, NodeNote::CommitmentsGone, NodeNote::Unready { millis: 100 }] {
        let mut driver = announced(10);
        let unwell = driver.must_launch(2)[0];
        driver.fleet.note(unwell, driver.now, note);
        let set = distinct(&driver.must_launch(8));
        assert!(set.len() == 3 && !set.contains(&unwell), "{note:?}: {set:?}");
    }
}

#[test]
fn once_slow_node_regains_work_after_status_answer() {
    let mut driver = Driver::new(5, 3, 1, 2);
    (1..=4).for_each(|number| driver.fleet.call_answered(node(number), 0, 3_000, MonotonicMillis(0)));
    driver.fleet.call_answered(node(5), 0, 1_000_000, MonotonicMillis(0));
    let asked = |driver: &Driver| driver.sent.iter().filter(|sent| **sent == node(5)).count();
    driver.must_sign_many(20);
    assert_eq!(asked(&driver), 0, "others are faster");
    for _ in 0..12 {
        (1..=5).for_each(|number| driver.fleet.status_answered(node(number), 1_000));
        driver.must_sign_many(3);
    }
    assert!(asked(&driver) >= 5, "asked {} times", asked(&driver));
}

#[test]
fn node_giving_false_share_is_blamed_then_replaced() {
    for behaviour in [Behaviour::FalseShare, Behaviour::Garbage, Behaviour::FalseCommitments] {
        let mut driver = Driver::new(5, 3, 1, 3);
        driver.behave(2, behaviour);
        // Those that it gave before were good.
        driver.fleet.note(node(2), driver.now, NodeNote::CommitmentsGone);
        driver.refill();
        let mut met = false;
        for _ in 0..20 {
            let signed = driver.must_sign();
            assert!(!signed.signers.contains(&node(2)));
            met |= signed.attempts > 1;
            driver.refill();
        }
        assert!(met, "the liar was never in a set");
        let culprits: Vec<_> = driver.notes.iter().filter(|(_, note)| *note == NodeNote::Culprit).collect();
        assert_eq!(culprits, [&(node(2), NodeNote::Culprit)], "named once, and nobody else");
        assert!(driver.fleet.view(node(2), driver.now).expect("a member").excluded);
        assert!(!driver.fleet.view(node(2), driver.now.plus(EXCLUSION_MILLIS)).expect("a member").excluded);
    }
}

#[test]
fn busy_signers_get_bounded_wait() {
    let signed = |answers_others: bool, behaviour: Behaviour| {
        let mut driver = Driver::new(7, 3, 1, 8);
        driver.all_behave(1..=7, &behaviour);
        let heard = driver.now.plus(u64::from(answers_others));
        (1..=7).for_each(|number| driver.fleet.call_answered(node(number), 0, 3_000, heard));
        driver.must_sign().attempts
    };
    assert_eq!(signed(true, Behaviour::Slow(300)), 1, "nobody else is asked");
    assert!(signed(false, Behaviour::Slow(300)) > 1, "they may be gone");
    assert!(signed(true, Behaviour::Slow(2_000)) > 1);
}

#[test]
fn the_first_document_of_a_burst_waits_as_long_as_those_behind_it() {
    let asked_again_after = |behind: usize| {
        let mut driver = Driver::new(7, 3, 1, 9);
        driver.fleet.announce(behind + 1, Threshold(3), driver.now);
        driver.refill();
        let (started, mut signing) = (driver.now, driver.start());
        driver.must_launch(behind);
        driver.refill();
        let asked = |signing: &mut Signing| {
            std::iter::from_fn(|| signing.poll_effect()).filter(|effect| matches!(effect, Effect::Send { .. })).count()
                > 0
        };
        assert!(asked(&mut signing));
        let is_due = |millis: &u64| {
            let now = started.plus(*millis);
            signing.handle_timeout(now);
            signing.launch(&mut driver.fleet, now, &mut rand_chacha::ChaCha20Rng::seed_from_u64(1));
            asked(&mut signing)
        };
        (1..SIGNING_DEADLINE_MILLIS).find(is_due).expect("others are asked at last")
    };
    let (alone, in_burst) = (asked_again_after(0), asked_again_after(90));
    assert!(alone <= 2 * HEDGE_MILLIS_MIN, "{alone} ms");
    assert!(in_burst >= 100, "{in_burst} ms for 39 items of each node");
    assert!(in_burst <= BUSY_MILLIS_MAX + BUSY_LOOK_MILLIS);
}

#[test]
fn two_liars_of_five_are_both_named() {
    let mut driver = Driver::new(5, 3, 1, 4);
    driver.behave(1, Behaviour::FalseShare);
    driver.behave(4, Behaviour::Garbage);
    driver.must_sign_many(20);
    let culprits: BTreeSet<_> =
        driver.notes.iter().filter(|(_, note)| *note == NodeNote::Culprit).map(|(node, _)| *node).collect();
    assert_eq!(culprits, BTreeSet::from([node(1), node(4)]));
}

#[test]
fn all_signers_failing_means_stale_view_not_blame() {
    let mut driver = Driver::new(5, 3, 0, 5);
    driver.key = Arc::new(GroupKey::parse(&dealt(6).serialize().unwrap(), Threshold(3)).unwrap());
    assert_eq!(driver.sign(), Err(SignFailure::ViewStale));
    assert_eq!(driver.notes, []);
}

#[test]
fn node_death_amid_slow_answers_delays_under_a_second() {
    let mut driver = Driver::new(5, 3, 1, 7);
    for number in 1..=5 {
        driver.fleet.call_answered(node(number), 1, 5_000_000, MonotonicMillis(0));
    }
    driver.behave(1, Behaviour::Silent);
    let mut hedged = 0;
    for _ in 0..10 {
        let before = driver.now;
        hedged += driver.must_sign().hedges;
        assert!(driver.now.since(before) < 1_000);
        driver.refill();
    }
    assert_eq!(hedged, 1, "it was asked, and has not answered");
}

#[test]
fn slow_node_is_hedged_then_avoided() {
    let mut driver = Driver::new(5, 3, 1, 7);
    driver.behave(1, Behaviour::Silent);
    let mut hedged = 0;
    for _ in 0..10 {
        let before = driver.now;
        let signed = driver.must_sign();
        assert!(!signed.signers.contains(&node(1)));
        assert!(driver.now.since(before) < 2 * HEDGE_MILLIS_MAX);
        hedged += signed.hedges;
        driver.refill();
    }
    assert_eq!(hedged, 1, "one document pays for it, not each");
    assert_eq!(driver.notes, [(node(1), NodeNote::Slow)]);
}

#[test]
fn a_slow_answer_is_still_taken_when_there_is_no_other_node() {
    let mut driver = Driver::new(3, 2, 0, 8);
    driver.all_behave(1..=3, &Behaviour::Slow(2_000));
    driver.must_sign();
}

#[test]
fn n_minus_t_dead_nodes_cost_time_but_no_signature() {
    for dead in [Behaviour::Down, Behaviour::Silent] {
        for seed in 0..10 {
            let mut driver = Driver::new(5, 3, 1, seed);
            driver.all_behave([2, 5], &dead);
            driver.must_sign();
        }
    }
}

#[test]
fn a_hedge_that_fails_is_replaced_while_the_slow_set_is_still_out() {
    for seed in 0..60 {
        let mut driver = Driver::new(5, 3, 1, seed);
        driver.behave(1, Behaviour::Silent);
        driver.behave(3, Behaviour::Down);
        driver.must_sign();
    }
}

#[test]
fn too_few_nodes_fail_at_deadline() {
    let mut driver = Driver::new(5, 3, 1, 9);
    driver.all_behave(1..=3, &Behaviour::Down);
    let before = driver.now;
    let Err(SignFailure::Unavailable { threshold: 3, millis, .. }) = driver.sign() else {
        panic!("too few nodes signed")
    };
    assert!(millis <= SIGNING_DEADLINE_MILLIS && driver.now.since(before) <= SIGNING_DEADLINE_MILLIS);
}

#[test]
fn restarted_node_signs_with_fresh_commitments() {
    let mut driver = Driver::new(3, 2, 0, 10);
    driver.all_behave(1..=3, &Behaviour::Forgets(1));
    let signed = driver.must_sign();
    assert!(signed.attempts > 1);
    assert!(driver.notes.iter().all(|(_, note)| *note == NodeNote::CommitmentsGone));
}

#[test]
fn a_node_that_keeps_forgetting_does_not_use_up_the_attempts() {
    for seed in 0..10 {
        let mut driver = Driver::new(4, 3, 0, seed);
        driver.behave(1, Behaviour::Forgets(u32::MAX));
        driver.must_sign();
    }
}

#[test]
fn nodes_that_are_behind_or_busy_or_unconfirmed_are_replaced() {
    for reason in [NotYet::StateBehind, NotYet::Busy, NotYet::Unconfirmed, NotYet::ClockBehind] {
        for seed in 0..5 {
            let mut driver = Driver::new(5, 3, 1, seed);
            driver.all_behave([1, 2], &Behaviour::NotYet(reason));
            driver.must_sign();
        }
    }
}

#[test]
fn fast_leader_clock_delays_documents_only_by_its_offset() {
    for (seed, ahead) in (0..).zip([5, 50, 300, LOG_AHEAD_MILLIS_MAX]) {
        let mut driver = Driver::new(5, 3, 1, seed);
        for _ in 0..4 {
            let before = driver.now;
            driver.all_behave(2..=5, &Behaviour::ClockBehind(before.plus(ahead)));
            driver.must_sign();
            let took = driver.now.since(before);
            assert!((ahead..ahead + 100).contains(&took), "{took} ms where the others wait for {ahead}");
            driver.refill();
        }
    }
}

#[test]
fn a_session_that_has_not_reached_the_nodes_yet_is_waited_for() {
    for seed in 0..5 {
        let mut driver = Driver::new(5, 3, 1, seed);
        let before = driver.now;
        driver.all_behave(2..=5, &Behaviour::SessionBehind(before.plus(1_500)));
        let signed = driver.must_sign();
        let took = driver.now.since(before);
        assert!((1_500..2_100).contains(&took), "{took} ms");
        assert!(signed.attempts <= 6 * 4, "{} sets: nodes are asked ever later", signed.attempts);
    }
}

#[test]
fn one_lying_refusal_does_not_refuse_a_document_when_one_node_may_lie() {
    for refusal in
        [Refusal::SessionClosed, Refusal::CertificateMoved, Refusal::CardRevoked, Refusal::CommitmentsChanged]
    {
        for seed in 0..10 {
            let mut driver = Driver::new(5, 3, 1, seed);
            driver.behave(1, Behaviour::Refuses(refusal.clone()));
            let signed = driver.must_sign();
            assert!(!signed.signers.contains(&node(1)));
        }
    }
}

#[test]
fn the_same_refusal_of_enough_nodes_is_the_answer() {
    let table = [
        (5, 3, 0, 3), // n - t + 1: the others are too few to sign
        (5, 3, 1, 3),
        (5, 4, 3, 2),
        (3, 2, 0, 2),
    ];
    for (nodes, threshold, liars, quorum) in table {
        let mut driver = Driver::new(nodes, threshold, liars, 11);
        driver.all_behave(1..=nodes, &Behaviour::Refuses(Refusal::SeqUsed));
        match driver.sign() {
            Err(SignFailure::Refused { refusal: Refusal::SeqUsed, nodes }) => assert_eq!(nodes.len(), quorum),
            other => panic!("{other:?}"),
        }
        assert_eq!(driver.sent.len(), usize::from(threshold), "a refused document uses one set");
    }
}

#[test]
fn a_session_that_ends_is_closed_whether_or_not_the_log_says_so_yet() {
    let mut driver = Driver::new(5, 3, 1, 12);
    for number in 1..=5 {
        let stopped = Refusal::Stopped { object: StopObject::Session(SessionId::new([1; 32])) };
        driver.behave(number, Behaviour::Refuses(if number % 2 == 0 { stopped } else { Refusal::SessionClosed }));
    }
    assert!(matches!(driver.sign(), Err(SignFailure::Refused { refusal: Refusal::SessionClosed, .. })));
}

#[test]
fn refusals_for_different_reasons_are_reported_without_choosing_one() {
    let mut driver = Driver::new(5, 3, 1, 12);
    for (number, refusal) in [
        (1, Refusal::SessionClosed),
        (2, Refusal::SessionUnknown),
        (3, Refusal::SeqUsed),
        (4, Refusal::CardRevoked),
        (5, Refusal::SessionNotValid),
    ] {
        driver.behave(number, Behaviour::Refuses(refusal));
    }
    let Err(SignFailure::Unavailable { refusals, .. }) = driver.sign() else { panic!("one was chosen") };
    assert!(refusals.len() >= 3, "{refusals:?}");
}

#[test]
fn a_moved_certificate_makes_the_view_stale() {
    let mut driver = Driver::new(5, 3, 1, 13);
    driver.all_behave(1..=5, &Behaviour::Refuses(Refusal::CertificateMoved));
    assert_eq!(driver.sign(), Err(SignFailure::ViewStale));
}

#[test]
fn signing_during_key_switch_blames_nobody() {
    for (down, switched) in (0..=2).flat_map(|down| (1..=3).map(move |switched| (down, switched))) {
        let mut driver = Driver::new(5, 3, 1, 14);
        let before = driver.now;
        driver.all_behave(1..=5, &Behaviour::Switches(before.plus(300)));
        driver.all_behave(1..=switched, &Behaviour::Switches(before));
        driver.all_behave(6 - down..=5, &Behaviour::Down);
        let outcome = driver.sign();
        assert!(
            matches!(outcome, Ok(_) | Err(SignFailure::ViewStale)),
            "{down} down, {switched} switched: {outcome:?}"
        );
        assert!(driver.now.since(before) < 2_000 && driver.notes.is_empty(), "{:?}", driver.notes);
    }
}

/// The coordinator believes that these nodes hold the key.
fn set_share_nodes(driver: &mut Driver, numbers: [u8; 4]) {
    driver.key = Arc::new(GroupKey::clone(&driver.key).held_by(&numbers.map(node)).expect("enough share_nodes"));
}

fn must_be_stale_at_once(driver: &mut Driver) {
    let before = driver.now;
    assert_eq!(driver.sign(), Err(SignFailure::ViewStale));
    assert!(driver.now.since(before) < HEDGE_MILLIS_MAX, "nothing is waited for");
}

#[test]
fn view_is_stale_when_too_few_nodes_agree() {
    for seed in 0..10 {
        let mut driver = Driver::new(5, 3, 1, seed);
        // Refreshed since: the epoch is over, and the fifth site, which lacked its share before, is none of the view's
        // share nodes.
        driver.all_behave(1..=5, &Behaviour::Refuses(Refusal::ShareMissing));
        set_share_nodes(&mut driver, [1, 2, 3, 4]);
        must_be_stale_at_once(&mut driver);
    }
}

#[test]
fn view_is_stale_on_contradiction_after_node_removal() {
    for seed in 0..10 {
        let mut driver = Driver::new(5, 3, 1, seed);
        // The fourth site was removed, and the keys were refreshed among the others; the fifth and the second have not
        // answered yet that it is so.
        driver.fleet.set_nodes([1, 2, 3, 5].map(node));
        driver.all_behave([1, 3, 5], &Behaviour::Refuses(Refusal::ShareMissing));
        set_share_nodes(&mut driver, [1, 2, 3, 4]);
        must_be_stale_at_once(&mut driver);
    }
}

#[test]
fn view_is_stale_on_contradiction_with_others_unreachable() {
    for seed in 0..10 {
        let mut driver = Driver::new(5, 3, 1, seed);
        driver.behave(4, Behaviour::Down);
        driver.all_behave([1, 5], &Behaviour::Refuses(Refusal::ShareMissing));
        must_be_stale_at_once(&mut driver);
    }
}

#[test]
fn only_signer_set_is_heard_out_after_contradiction() {
    for seed in 0..10 {
        let mut driver = Driver::new(5, 4, 1, seed);
        driver.fleet.note(node(5), driver.now, NodeNote::Culprit);
        driver.all_behave(1..=4, &Behaviour::Refuses(Refusal::ShareMissing));
        must_be_stale_at_once(&mut driver);
    }
}

#[test]
fn one_liar_cannot_make_a_view_stale_while_others_may_come_back() {
    let mut driver = Driver::new(5, 3, 1, 17);
    driver.behave(1, Behaviour::Refuses(Refusal::ShareMissing));
    driver.all_behave([4, 5], &Behaviour::Down);
    assert!(matches!(driver.sign(), Err(SignFailure::Unavailable { .. })));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    /// Whatever n-t nodes do, a signature comes out, it verifies, no nonce is asked for twice, and no honest node is
    /// blamed.
    #[test]
    fn up_to_n_minus_t_faulty_nodes_cannot_keep_the_others_from_signing(
        seed in any::<u64>(),
        faults in proptest::collection::btree_map(1_u8..=5, 0_usize..11, 0..=2),
    ) {
        let kinds = [
            Behaviour::Silent, Behaviour::Down, Behaviour::FalseShare, Behaviour::Garbage, Behaviour::Forgets(3), Behaviour::Slow(300),
            Behaviour::FalseCommitments, Behaviour::Refuses(Refusal::NodeUnconfirmed), Behaviour::NotYet(NotYet::StateBehind),
            // Nodes that the log has not reached for a while.
            Behaviour::Refuses(Refusal::SessionClosed), Behaviour::Refuses(Refusal::CertificateMoved),
        ];
        let mut driver = Driver::new(5, 3, 1, seed);
        for (number, kind) in &faults {
            driver.behave(*number, kinds[*kind].clone());
        }
        driver.must_sign_many(4);
        for (culprit, _) in driver.notes.iter().filter(|(_, note)| *note == NodeNote::Culprit) {
            prop_assert!(matches!(
                driver.behaviours[&culprit.get()],
                Behaviour::FalseShare | Behaviour::Garbage | Behaviour::FalseCommitments
            ));
        }
    }
}
