//! One-time keys, bad luck, and the checks that t - 1 liars cannot reach.

use std::collections::BTreeSet;
use std::iter::successors;

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;

use super::network::{BYTES, SIZE, TestKey, Turn, add, bump, is_prime, number, parameters, play};
use crate::rsa::generate::candidates::STRIDE;
use crate::rsa::generate::rounds::Outgoing;
use crate::rsa::generate::site::Step;
use crate::rsa::generate::{Abort, Check, Generation, OneThread};
use crate::rsa::group::EXPONENT;
use crate::rsa::number::remainder;

/// Returns why site 3 of three aborts.
fn abort(script: &mut dyn FnMut(&mut Turn<'_>)) -> Abort {
    let outcome = play(parameters(2, 3), 0, script);
    assert!(outcome.made.is_empty());
    outcome.aborts[&3]
}

#[test]
fn larger_rosters_make_good_keys() {
    for parameters in [parameters(2, 4), parameters(4, 7)] {
        let outcome = play(parameters, 0, &mut |_| ());
        outcome.assert_signs();
        outcome.assert_no_bad_key();
    }
}

#[test]
fn only_a_member_with_a_whole_key_starts() {
    let start = |site, length| {
        Generation::start(parameters(2, 3), [0; 32], site, TestKey(vec![1; length]), &mut ChaCha20Rng::seed_from_u64(0))
    };
    assert_eq!(start(4, 1216).err(), Some(Check::Member.failed([4])));
    assert_eq!(start(1, 1215).err(), Some(Check::Key.failed([1])));
    let generation: &(dyn std::fmt::Debug + Send) = &start(1, 1216).expect("a member").0;
    assert_eq!(format!("{generation:?}"), "Generation(<redacted>)");
}

#[test]
fn the_one_time_key_is_dropped_after_step_2() {
    play(parameters(2, 3), 0, &mut |turn| assert_eq!(turn.has_key, turn.round <= 2));
}

#[test]
fn replaced_one_time_key_gets_nothing_sealed() {
    let abort = abort(&mut |turn| {
        assert_ne!(turn.name, "seeds");
        if (turn.site, turn.name) == (1, "keys") {
            turn.body_for(2).fill(7);
            turn.body_for(3).fill(7);
        }
    });
    assert_eq!(abort, Check::Echo.failed([]));
}

#[test]
fn a_bad_key_or_sealed_message_names_its_sender() {
    type Edit = fn(&mut Vec<u8>);
    let cases: [(_, Edit, _); 5] = [
        ("keys", |body| body.fill(0), Check::Key),
        ("seeds", Vec::clear, Check::Seal),
        ("seeds", |body| body.reverse(), Check::Seal),
        ("seeds", |body| body.push(0), Check::Length),
        ("seeds", |body| body.truncate(64), Check::Length),
    ];
    for (step, edit, check) in cases {
        let abort = abort(&mut |turn| {
            if (turn.site, turn.name) == (1, step) {
                turn.tell_all(edit);
            }
        });
        assert_eq!(abort, check.failed([1]));
    }
}

#[test]
fn sealing_contexts_are_distinct() {
    let mut contexts = BTreeSet::new();
    for seed in 0..2 {
        play(parameters(2, 3), seed, &mut |turn| {
            if turn.name == "seeds" {
                contexts.extend(turn.mail.values().filter_map(|body| body.first_chunk::<32>().copied()));
            }
        });
    }
    assert_eq!(contexts.len(), 2 * 3 * 2);
}

#[test]
fn claim_beyond_its_list_aborts() {
    let abort = abort(&mut |turn| match (turn.site, turn.name) {
        (1, "claim") => turn.send(Outgoing::Broadcast(vec![0])),
        (2, "claim") => turn.send(Outgoing::Broadcast(vec![64])),
        _ => {}
    });
    assert_eq!(abort, Check::Claim.failed([2]));
}

#[test]
fn primes_for_which_e_divides_phi_abort_the_attempt() {
    // All sites move p0 and q0, so that the first candidate is a pair of primes with p = 1 modulo e.
    let abort = abort(&mut |turn| {
        if turn.name == "terms" {
            let [p, q] = turn.observer.factors(&turn.batch().candidates.offsets, 0);
            let from = |start, step| successors(Some(start), move |value| Some(value + number(step)));
            let start = from(p.clone(), STRIDE).find(|p| remainder(p, EXPONENT) == 1).expect("a residue");
            let batch = turn.batch();
            let [p0, q0] = &mut batch.candidates.offsets;
            p0.wrapping_add_assign(from(start, STRIDE * EXPONENT).find(is_prime).expect("a prime") - p);
            q0.wrapping_add_assign(from(q.clone(), STRIDE).find(is_prime).expect("a prime") - q);
            let terms = batch.terms(&OneThread);
            turn.send(terms);
        }
    });
    assert_eq!(abort, Check::Exponent.failed([]));
}

#[test]
fn the_last_base_is_checked_like_the_first() {
    // Sites 1 and 2 make up the first set, so their copies agree.
    let abort = abort(&mut |turn| {
        let is_last = matches!(&turn.state.step, Step::Test(_, test) if test.bases.0.len() == 16);
        if turn.site < 3 && turn.name == "test" && is_last {
            turn.tell_all(|body| bump(&mut body[..16 * BYTES]));
        }
    });
    assert_eq!(abort, Check::Biprime.failed([]));
}

#[test]
fn value_falsified_by_its_whole_set_gives_no_order() {
    const SPLIT: usize = SIZE.share_bytes();
    type Edit = fn(&mut Vec<u8>);
    let cases: [(_, Edit); 5] = [
        ("residue", |body| body[..4].fill(0xff)),
        ("pieces", |body| add(&mut body[..SPLIT], &number(1).wrapping_neg())),
        ("pieces", |body| add(&mut body[..SPLIT], &number(EXPONENT))),
        ("pieces", |body| bump(&mut body[..SPLIT + BYTES])),
        ("pieces", |body| body[SPLIT..][..BYTES].fill(0xff)),
    ];
    for (step, edit) in cases {
        let abort = abort(&mut |turn| {
            if turn.site < 3 && turn.name == step {
                turn.tell_all(edit);
            }
        });
        assert_eq!(abort, Check::Order.failed([]));
    }
}
