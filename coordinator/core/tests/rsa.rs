//! RSA signing: nodes without commitments, and an invalid partial signature that only proofs can identify.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, LazyLock};

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_coordinator_core::limits::SHARED_SET_RSA_DOCUMENTS_MAX;
use warifu_coordinator_core::{
    Effect, Fleet, GroupKey, Job, MonotonicMillis, NodeNote, Rules, SignFailure, Signed, Signing,
};
use warifu_protocol::wire::{NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId, ObjectVersion, Refusal, Threshold};
use warifu_testkit::node;
use warifu_threshold::rsa::{KeyState, Members, Shares, SiteSet};

const MESSAGE: &[u8] = b"the bytes that every node renders by itself";
const SITES: [u8; 5] = [1, 2, 3, 4, 5];
const THRESHOLD: u8 = 3;
/// The last of every set, so that what it sends twice comes when proofs are asked for already.
const LIAR: u8 = 5;
const START: MonotonicMillis = MonotonicMillis(10_000);

static DEALT: LazyLock<(KeyState, BTreeMap<u8, Shares>)> = LazyLock::new(|| {
    let mut rng = ChaCha20Rng::seed_from_u64(1);
    let members = Members::new(THRESHOLD, SiteSet::new(&SITES).expect("sites")).expect("members");
    let dealt = warifu_testkit::trial_key(0).deal(members, &mut rng);
    let state = dealt.order.check(1).expect("a dealing");
    let shares = dealt
        .packets
        .iter()
        .map(|(site, packet)| (*site, Shares::from_packet(&state, *site, packet).expect("its packet")));
    let shares = shares.collect();
    (state, shares)
});

/// How a liar behaves. All but the last send a false part, and differ in their answer to the request for a proof.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Lie {
    /// It proves the part that it should have given.
    Proves,
    Refuses,
    BlamesTheSession,
    IsBusy,
    RepeatsItsPart,
    Silent,
    SendsProofForPart,
}

fn signers_of(item: &SignItem) -> SiteSet {
    item.signers.iter().map(|signer| signer.node.get()).fold(SiteSet::EMPTY, SiteSet::with)
}

fn part(site: u8, item: &SignItem, message: &[u8]) -> SignAnswer {
    SignAnswer::Part(Blob(DEALT.1[&site].part(&DEALT.0, signers_of(item), message).expect("a part").encode()))
}

fn honest(site: u8, item: &SignItem) -> SignAnswer {
    if !matches!(item.work, SignWork::Proof(_)) {
        return part(site, item, MESSAGE);
    }
    let mut rng = ChaCha20Rng::seed_from_u64(u64::from(site));
    let proof = DEALT.1[&site].proof(&DEALT.0, signers_of(item), MESSAGE, &mut rng).expect("a proof");
    SignAnswer::Proof(Blob(proof.encode()))
}

fn lie(lie: Lie, site: u8, item: &SignItem) -> Option<SignAnswer> {
    Some(match (matches!(item.work, SignWork::Proof(_)), lie) {
        (_, Lie::SendsProofForPart) => SignAnswer::Proof(Blob::default()),
        (false, _) | (true, Lie::RepeatsItsPart) => part(site, item, b"something else"),
        (true, Lie::Proves) => honest(site, item),
        (true, Lie::Refuses) => SignAnswer::Refused(Refusal::ShareDamaged),
        (true, Lie::BlamesTheSession) => SignAnswer::Refused(Refusal::SessionClosed),
        (true, Lie::IsBusy) => SignAnswer::NotYet { reason: NotYet::Busy, retry_after_millis: 0 },
        (true, Lie::Silent) => return None,
    })
}

struct Run {
    outcome: Result<Signed, SignFailure>,
    /// Sites that the fleet was told to exclude.
    excluded: Vec<(NodeId, NodeNote)>,
    is_key_faulty: bool,
}

/// A fleet in which [`LIAR`] answers so much sooner than the others that it is in every set.
fn fleet() -> Fleet {
    let mut fleet = Fleet::new(SITES.map(node));
    for site in SITES {
        fleet.call_answered(node(site), 1, if site == LIAR { 100 } else { 200_000 }, START);
    }
    fleet
}

/// Gathers one signature under the key with this encoded state. Each answer comes twice.
fn sign(fleet: &mut Fleet, state: &[u8], answer: impl Fn(u8, &SignItem) -> Option<SignAnswer>) -> Run {
    let key = Arc::new(GroupKey::parse(state, Threshold(THRESHOLD)).expect("a key"));
    let job = Job::csr(CredentialId::new([1; 16]), ObjectVersion(1), MESSAGE.to_vec(), Epoch(1), key);
    let rules = Rules { nodes: SITES.len(), threshold: Threshold(THRESHOLD), liars: 1 };
    let (mut now, mut rng) = (START, ChaCha20Rng::seed_from_u64(2));
    let (mut signing, mut answers, mut excluded) = (Signing::new(job, rules, now), VecDeque::new(), Vec::new());
    loop {
        signing.launch(fleet, now, &mut rng);
        while let Some(effect) = signing.poll_effect() {
            match effect {
                Effect::Send { attempt, node, item } => {
                    answers.extend(answer(node.get(), &item).map(|answer| (attempt, node, answer)));
                }
                Effect::Note { node, note } => {
                    fleet.note(node, now, note);
                    excluded.extend(matches!(note, NodeNote::Culprit | NodeNote::Unproved).then_some((node, note)));
                }
                Effect::Done(outcome) => return Run { outcome, excluded, is_key_faulty: signing.is_key_faulty() },
            }
        }
        signing.work_ahead();
        match answers.pop_front() {
            Some((attempt, node, answer)) => {
                signing.handle_answer(attempt, node, answer.clone(), now);
                signing.handle_answer(attempt, node, answer, now);
            }
            None => {
                now = now.max(signing.poll_timeout().expect("it is not done"));
                signing.handle_timeout(now);
            }
        }
    }
}

#[test]
fn lying_fastest_site_stays_excluded_for_next_document() {
    let table = [
        (Lie::Proves, NodeNote::Culprit),
        (Lie::Refuses, NodeNote::Unproved),
        (Lie::BlamesTheSession, NodeNote::Unproved),
        (Lie::IsBusy, NodeNote::Unproved),
        (Lie::RepeatsItsPart, NodeNote::Unproved),
        (Lie::Silent, NodeNote::Unproved),
        (Lie::SendsProofForPart, NodeNote::Culprit),
    ];
    for (how, note) in table {
        let mut fleet = fleet();
        let answer = |site, item: &SignItem| if site == LIAR { lie(how, site, item) } else { Some(honest(site, item)) };
        let first = sign(&mut fleet, &DEALT.0.encode(), answer);
        let signed = first.outcome.unwrap_or_else(|failure| panic!("{how:?}: {failure}"));
        DEALT.0.key().verify(MESSAGE, &signed.signature).expect("it verifies");
        assert_eq!(
            (signed.attempts, first.excluded, first.is_key_faulty),
            (2, vec![(node(LIAR), note)], false),
            "{how:?}"
        );
        let next = sign(&mut fleet, &DEALT.0.encode(), answer);
        assert_eq!(next.outcome.map(|signed| signed.attempts), Ok(1), "{how:?}");
    }
}

#[test]
fn liar_refusing_proof_cannot_hide_behind_wrong_proof() {
    let mut fleet = fleet();
    (0..40).for_each(|_| fleet.call_answered(node(4), 1, 100, START));
    let run = sign(&mut fleet, &DEALT.0.encode(), |site, item| match site {
        4 => lie(Lie::Proves, site, item),
        LIAR => lie(Lie::Refuses, site, item),
        _ => Some(honest(site, item)),
    });
    assert_eq!(run.excluded, [(node(LIAR), NodeNote::Unproved), (node(4), NodeNote::Culprit)]);
    assert_eq!(run.outcome.map(|signed| signed.attempts), Ok(2));
}

#[test]
fn late_proofs_of_honest_sites_cost_no_document() {
    let mut fleet = fleet();
    fleet.note(node(1), START, NodeNote::Unproved);
    fleet.note(node(2), START, NodeNote::Unproved);
    // Site 3 is late as well, so only site 4 is above suspicion once the liar is named.
    let run = sign(&mut fleet, &DEALT.0.encode(), |site, item| match (&item.work, site) {
        (_, LIAR) => lie(Lie::Proves, site, item),
        (SignWork::Proof(_), 3) => None,
        _ => Some(honest(site, item)),
    });
    assert_eq!(run.excluded, [(node(3), NodeNote::Unproved), (node(LIAR), NodeNote::Culprit)]);
    assert_eq!(run.outcome.map(|signed| signed.signers), Ok([1, 2, 4].map(node).into()));
}

#[test]
fn a_site_that_was_late_for_this_document_is_asked_again_if_needed() {
    let mut fleet = fleet();
    fleet.note(node(1), START, NodeNote::Unready { millis: 60_000 });
    let first_set = OnceCell::new();
    let run = sign(&mut fleet, &DEALT.0.encode(), |site, item| {
        let is_first = first_set.get_or_init(|| signers_of(item)).iter().next() == Some(site);
        match (&item.work, site) {
            (_, LIAR) => lie(Lie::Proves, site, item),
            (SignWork::Proof(_), _) if is_first => None,
            _ => Some(honest(site, item)),
        }
    });
    assert_eq!(run.excluded.len(), 2);
    assert_eq!(run.outcome.map(|signed| signed.signers), Ok([2, 3, 4].map(node).into()));
}

#[test]
fn a_hedge_takes_no_site_that_missed_a_proof() {
    let mut fleet = fleet();
    fleet.note(node(1), START, NodeNote::Unproved);
    fleet.note(node(2), START, NodeNote::Unproved);
    let run = sign(&mut fleet, &DEALT.0.encode(), |site, item| (site != 3).then(|| honest(site, item)));
    assert!(matches!(run.outcome, Err(SignFailure::Unavailable { attempts: 1, .. })), "{:?}", run.outcome);
}

#[test]
fn a_session_that_ends_before_the_proofs_gets_no_site_excluded() {
    let run = sign(&mut fleet(), &DEALT.0.encode(), |site, item| match (&item.work, site) {
        (SignWork::Proof(_), LIAR) => Some(SignAnswer::Refused(Refusal::ShareDamaged)),
        (SignWork::Proof(_), _) => Some(SignAnswer::Refused(Refusal::SessionClosed)),
        (_, LIAR) => lie(Lie::Refuses, site, item),
        _ => Some(honest(site, item)),
    });
    assert!(
        matches!(run.outcome, Err(SignFailure::Refused { refusal: Refusal::SessionClosed, .. })),
        "{:?}",
        run.outcome
    );
    assert_eq!(run.excluded, []);
}

#[test]
fn inconsistent_shares_raise_alarm_without_exclusion() {
    // The public part of the exponent ends where the marks begin.
    let mut state = DEALT.0.encode();
    let marks = state.len() - 32 * DEALT.0.members().share_sets().len();
    state[marks - 1] ^= 2;
    let sets = RefCell::new(BTreeSet::new());
    let run = sign(&mut fleet(), &state, |site, item| {
        sets.borrow_mut().insert(signers_of(item));
        // Two sets are enough to see, and proofs are slow.
        (sets.borrow().len() <= 2).then(|| honest(site, item))
    });
    assert!(run.is_key_faulty && run.excluded.is_empty(), "{:?}", run.excluded);
    assert!(sets.borrow().len() > 1, "no other set was tried");
    let said = run.outcome.expect_err("no signature").to_string();
    assert!(said.contains("the shares of this key do not combine to a valid signature"), "{said}");
}

#[test]
fn announced_documents_share_their_signers_group_by_group() {
    let key = Arc::new(GroupKey::parse(&DEALT.0.encode(), Threshold(THRESHOLD)).expect("a key"));
    let job = Job::key_test(CredentialId::new([1; 16]), MESSAGE.to_vec(), Epoch(1), key);
    let rules = Rules { nodes: SITES.len(), threshold: Threshold(THRESHOLD), liars: 1 };
    let mut fleet = Fleet::new(SITES.map(node));
    fleet.announce_without_nonces(2 * SHARED_SET_RSA_DOCUMENTS_MAX, START);
    let mut launch = |_| {
        let mut signing = Signing::new(job.clone(), rules, START);
        signing.launch(&mut fleet, START, &mut ChaCha20Rng::seed_from_u64(2));
        let Some(Effect::Send { item, .. }) = signing.poll_effect() else { panic!("a node is asked") };
        signers_of(&item)
    };
    let [first, second] = [(); 2].map(|()| BTreeSet::from_iter((0..SHARED_SET_RSA_DOCUMENTS_MAX).map(&mut launch)));
    assert_eq!((first.len(), second.len()), (1, 1));
    assert_ne!(first, second);
}
