//! What node 2 answers to round-2 messages.

use std::assert_matches;

use warifu_core::ceremony::{CeremonyEffect, Dkg};
use warifu_core::registry::CeremonyStep;
use warifu_protocol::wire::{CeremonyReply, CeremonySecret, Round2};
use warifu_protocol::{Blob, CeremonyId, NodeSigned, Refusal, Sha256};
use warifu_testkit::node;
use warifu_testkit::sites::Sites;
use warifu_threshold::ed25519::dkg::ROUND2_PACKAGE_BYTES_MAX;

use super::mischief::withheld_by;
use super::steps::{CEREMONY, forge_ceremony, generating, run_to, signed};

/// A message with the terms that it is bound to.
type Bound = (NodeSigned<Round2>, Sha256);

/// Sites whose round-1 packages are all in the log, and the message of node 1 to node 2.
fn must_round2() -> (Sites, Bound) {
    let mut all = generating();
    run_to(&mut all, 1, CeremonyStep::Round2);
    all.effects(2);
    let sent = all.effects(1).into_iter().find_map(|effect| match effect {
        CeremonyEffect::SendRound2 { to, message, terms } if to == node(2) => Some((message, terms)),
        _ => None,
    });
    (all, sent.unwrap())
}

fn reply(all: &Sites, from: u8, (message, terms): &Bound) -> CeremonyReply {
    all.send(from, 2, CeremonySecret::Round2(message.clone()), *terms)
}

/// The reply to a message of node 9. A site would refuse its binding before the generation sees it.
fn reply_to_outsider(all: &Sites, good: &Bound) -> CeremonyReply {
    let (message, terms) = resigned(all, 9, good, |_| {});
    Dkg::new(all.sites[&2].identity.clone()).handle_round2(node(9), message, terms, &all.world.store).unwrap()
}

fn resigned(all: &Sites, number: u8, (message, terms): &Bound, change: impl FnOnce(&mut Round2)) -> Bound {
    let mut body = message.body.clone();
    change(&mut body);
    (signed(all, number, body), *terms)
}

#[test]
fn duplicate_message_is_accepted() {
    let (all, good) = must_round2();
    assert_eq!(reply(&all, 1, &good), CeremonyReply::Taken);
    assert_eq!(reply(&all, 1, &good), CeremonyReply::Taken);
}

#[test]
fn messages_that_are_wrong_are_refused_by_name() {
    let (all, good) = must_round2();
    let sign = |change: fn(&mut Round2)| resigned(&all, 1, &good, change);
    let [mut unsigned, mut changed, mut disguised] = [good.clone(), good.clone(), good.clone()];
    unsigned.0.signature = Blob(vec![0; 64]);
    changed.0.body.packages[0].0[10] ^= 1;
    disguised.0.node = node(3);
    for (what, from, message, code) in [
        ("sent by another peer", 3, good.clone(), "malformed"),
        ("for another node", 1, sign(|body| body.to = node(3)), "malformed"),
        ("not signed", 1, unsigned, "signature-invalid"),
        ("changed", 1, changed, "signature-invalid"),
        ("signed by another node", 3, disguised, "signature-invalid"),
        ("of an attempt before", 1, sign(|body| body.attempt = 0), "ceremony-unknown"),
        ("too few packages", 1, sign(|body| drop(body.packages.pop())), "ceremony-packages"),
        ("no packages", 1, sign(|body| body.packages.clear()), "ceremony-packages"),
        ("too many packages", 1, sign(|body| body.packages.push(Blob::default())), "ceremony-packages"),
        ("too large", 1, sign(|body| body.packages[1].0.resize(ROUND2_PACKAGE_BYTES_MAX + 1, 0)), "too-large"),
        ("from itself", 2, resigned(&all, 2, &good, |_| {}), "ceremony-participant"),
    ] {
        assert_matches!(reply(&all, from, &message), CeremonyReply::Refused(refusal) if refusal.code() == code, "{what}");
    }
    assert_eq!(reply_to_outsider(&all, &good), CeremonyReply::Refused(Refusal::CeremonyParticipant { node: node(9) }));
    assert_eq!(reply(&all, 1, &good), CeremonyReply::Taken, "a refused message stood in the way of the good one");
}

#[test]
fn a_participant_that_the_roster_does_not_name_is_refused() {
    let (mut all, good) = must_round2();
    forge_ceremony(&mut all, CEREMONY, |record| record.participants.push(node(9)));
    assert_eq!(reply_to_outsider(&all, &good), CeremonyReply::Refused(Refusal::NodeUnknown { node: node(9) }));
}

#[test]
fn a_message_from_further_ahead_is_asked_for_again() {
    let (mut all, good) = must_round2();
    assert_eq!(reply(&all, 1, &resigned(&all, 1, &good, |body| body.attempt = 2)), CeremonyReply::NotYet);
    let other = resigned(&all, 1, &good, |body| body.ceremony = CeremonyId::new([7; 16]));
    assert_eq!(reply(&all, 1, &other), CeremonyReply::NotYet);
    // A process that has not made its first step.
    all.restart(2);
    assert_eq!(reply(&all, 1, &good), CeremonyReply::NotYet);
}

#[test]
fn an_attempt_that_this_node_has_not_begun_is_asked_for_again() {
    let (mut all, good) = must_round2();
    forge_ceremony(&mut all, CEREMONY, |record| record.attempt = 2);
    assert_eq!(reply(&all, 1, &resigned(&all, 1, &good, |body| body.attempt = 2)), CeremonyReply::NotYet);
    assert_matches!(reply(&all, 1, &good), CeremonyReply::Refused(Refusal::CeremonyUnknown { .. }));
}

#[test]
fn a_second_message_with_other_packages_is_refused() {
    let (all, good) = must_round2();
    let other = resigned(&all, 1, &good, |body| body.packages.swap(0, 1));
    assert_eq!(reply(&all, 1, &good), CeremonyReply::Taken);
    assert_matches!(reply(&all, 1, &other), CeremonyReply::Refused(Refusal::Malformed { .. }));
    assert_eq!(reply(&all, 1, &good), CeremonyReply::Taken);
}

#[test]
fn packages_with_another_hash_than_the_log_has_are_refused() {
    let (mut all, good) = must_round2();
    all.mischief = withheld_by(&[1], |effect| matches!(effect, CeremonyEffect::SendRound2 { .. }));
    run_to(&mut all, 1, CeremonyStep::Confirm);
    let other = resigned(&all, 1, &good, |body| body.packages.swap(0, 1));
    assert_matches!(reply(&all, 1, &other), CeremonyReply::Refused(Refusal::Malformed { .. }));
    assert_eq!(reply(&all, 1, &good), CeremonyReply::Taken);
}

#[test]
fn a_node_that_is_done_takes_what_it_no_longer_needs() {
    let (mut all, good) = must_round2();
    run_to(&mut all, 1, CeremonyStep::Done);
    assert_eq!(reply(&all, 1, &good), CeremonyReply::Taken);
}

#[test]
fn a_node_that_gave_up_says_so() {
    let (mut all, good) = must_round2();
    all.restart(2);
    all.effects(2);
    assert_eq!(reply(&all, 1, &good), CeremonyReply::Refused(Refusal::CeremonyStep));
}
