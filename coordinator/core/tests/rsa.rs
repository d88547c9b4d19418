//! An RSA key: sites without commitments, and a false part that only proofs can tell from a right one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, LazyLock};

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_coordinator_core::{Effect, Fleet, GroupKey, Job, MonotonicMillis, NodeNote, Rules, Signed, Signing};
use warifu_protocol::wire::{SignAnswer, SignItem, SignWork};
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId, ObjectVersion, Refusal, Threshold};
use warifu_testkit::node;
use warifu_threshold::rsa::{KeySize, KeyState, Members, SecretKey, Shares, SiteSet};

const MESSAGE: &[u8] = b"the bytes that every node renders by itself";
const SITES: [u8; 5] = [1, 2, 3, 4, 5];
const THRESHOLD: u8 = 3;
/// The last of every set, so that what it sends twice comes when proofs are asked for already.
const LIAR: u8 = 5;

static DEALT: LazyLock<(KeyState, BTreeMap<u8, Shares>)> = LazyLock::new(|| {
    let mut rng = ChaCha20Rng::seed_from_u64(1);
    let members = Members::new(THRESHOLD, SiteSet::new(&SITES).expect("sites")).expect("members");
    let dealt = SecretKey::generate(KeySize::Rsa2048, &mut rng).deal(members, &mut rng);
    let state = dealt.order.check(1).expect("a dealing");
    let shares = dealt
        .packets
        .iter()
        .map(|(site, packet)| (*site, Shares::from_packet(&state, *site, packet).expect("its packet")));
    let shares = shares.collect();
    (state, shares)
});

/// What a liar does when it is asked to prove its part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Caught {
    /// It proves the part that it should have given.
    Proves,
    Refuses,
    Silent,
}

/// What a site answers; the liar signs something else.
fn answer(site: u8, item: &SignItem, liar: Option<(u8, Caught)>) -> Option<SignAnswer> {
    let (state, shares) = &*DEALT;
    let signers: Vec<u8> = item.signers.iter().map(|signer| signer.node.get()).collect();
    let (signers, lies) = (SiteSet::new(&signers).expect("signers"), liar.filter(|(liar, _)| *liar == site));
    let mut rng = ChaCha20Rng::seed_from_u64(u64::from(site));
    match (&item.work, lies) {
        (SignWork::Proof(_), Some((_, Caught::Silent))) => None,
        (SignWork::Proof(_), Some((_, Caught::Refuses))) => Some(SignAnswer::Refused(Refusal::ShareDamaged)),
        (SignWork::Proof(_), _) => Some(SignAnswer::Proof(Blob(
            shares[&site].proof(state, signers, MESSAGE, &mut rng).expect("a proof").encode(),
        ))),
        (_, lies) => {
            let message = if lies.is_some() { b"something else".as_slice() } else { MESSAGE };
            Some(SignAnswer::Part(Blob(shares[&site].part(state, signers, message).expect("a part").encode())))
        }
    }
}

/// Gathers one signature of a cluster that has been told nothing of the liar. Each answer comes twice.
fn sign(
    fleet: &mut Fleet,
    liar: Option<(u8, Caught)>,
    rng: &mut ChaCha20Rng,
    now: &mut MonotonicMillis,
) -> (Signed, Vec<(NodeId, NodeNote)>) {
    let key = Arc::new(GroupKey::parse(&DEALT.0.encode(), Threshold(THRESHOLD)).expect("a key"));
    let job = Job::csr(CredentialId::new([1; 16]), ObjectVersion(1), MESSAGE.to_vec(), Epoch(1), key);
    let rules = Rules { nodes: SITES.len(), threshold: Threshold(THRESHOLD), liars: 1 };
    let (mut signing, mut answers, mut notes) = (Signing::new(job, rules, *now), VecDeque::new(), Vec::new());
    loop {
        signing.launch(fleet, *now, rng);
        while let Some(effect) = signing.poll_effect() {
            match effect {
                Effect::Send { attempt, node, item } => {
                    answers.extend(answer(node.get(), &item, liar).map(|answer| (attempt, node, answer)));
                }
                Effect::Note { node, note } => {
                    fleet.note(node, *now, note);
                    notes.push((node, note));
                }
                Effect::Done(outcome) => return (outcome.expect("a signature"), notes),
            }
        }
        signing.work_ahead();
        match answers.pop_front() {
            Some((attempt, node, answer)) => {
                signing.handle_answer(attempt, node, answer.clone(), *now);
                signing.handle_answer(attempt, node, answer, *now);
            }
            None => {
                *now = (*now).max(signing.poll_timeout().expect("it is not done"));
                signing.handle_timeout(*now);
            }
        }
    }
}

#[test]
fn a_site_that_gives_a_false_part_is_named_by_the_proofs_and_another_set_signs() {
    for caught in [Caught::Proves, Caught::Silent, Caught::Refuses] {
        let (mut fleet, mut rng) = (Fleet::new(SITES.map(node)), ChaCha20Rng::seed_from_u64(2));
        let (mut now, mut named, mut retried) = (MonotonicMillis(10_000), Vec::new(), false);
        for _ in 0..6 {
            let (signed, notes) = sign(&mut fleet, Some((LIAR, caught)), &mut rng, &mut now);
            DEALT.0.key().verify(MESSAGE, &signed.signature).expect("it verifies");
            assert!(!signed.signers.contains(&node(LIAR)), "{caught:?}");
            retried |= signed.attempts > 1;
            named.extend(notes.into_iter().filter(|(_, note)| matches!(note, NodeNote::Culprit | NodeNote::Unproved)));
        }
        assert!(retried, "{caught:?}: the liar was never in a set");
        let expected = match caught {
            Caught::Proves => vec![(node(LIAR), NodeNote::Culprit)],
            Caught::Silent => vec![(node(LIAR), NodeNote::Unproved)],
            // Whoever refuses may have a reason.
            Caught::Refuses => Vec::new(),
        };
        assert_eq!(named, expected, "{caught:?}");
    }
}
