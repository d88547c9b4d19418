//! Byzantine nodes, and a bad network.

use frost_ed25519::keys::dkg::part1;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::{CeremonyEffect, terms};
use warifu_core::registry::{CeremonyMessage, CeremonyStep, Registry as _};
use warifu_protocol::{Blob, CeremonyId, Command, NodeId};
use warifu_testkit::sites::{Mischief, Sites};
use warifu_testkit::{NOW, SeedTree, node};
use warifu_threshold::ed25519::identifier;

use super::steps::{record, signed};

/// These nodes keep such effects to themselves.
pub(super) fn withheld_by(numbers: &'static [u8], is_withheld: fn(&CeremonyEffect) -> bool) -> Mischief {
    Box::new(move |who, effect| (!numbers.contains(&who.node().get()) || !is_withheld(&effect)).then_some(effect))
}

/// A liar does not give itself away by aborting when it finds other entries in the log than its core made.
fn is_abort(effect: &CeremonyEffect) -> bool {
    matches!(effect, CeremonyEffect::Propose(Command::CeremonyAbort(_)))
}

/// What a node of five would log in round 1 of a key generation with this threshold.
pub(super) fn round1_package(number: u8, threshold: u16) -> Vec<u8> {
    let (_, package) = part1(identifier(node(number)), 5, threshold, ChaCha20Rng::seed_from_u64(5)).unwrap();
    package.serialize().unwrap()
}

/// Node 2 logs this package for the second credential in round 1, in place of its own.
pub(super) fn node_2_proposes(all: &mut Sites, package: Blob) {
    let [CeremonyEffect::Propose(Command::CeremonyRound1(said))] = &mut all.effects(2)[..] else {
        panic!("no round 1")
    };
    said.body.packages[1] = package;
    all.world.must(Command::CeremonyRound1(signed(all, 2, said.body.clone())));
    all.mischief = withheld_by(&[2], is_abort);
}

/// Runs to round 2, and returns node 2's effects: the hashes first, with that of node 4's packages given for node 3 too.
/// If `sends_them`, node 3 is also sent node 4's packages.
pub(super) fn node_2_lies_to_node_3(all: &mut Sites, id: CeremonyId, sends_them: bool) -> Vec<CeremonyEffect> {
    all.run_until(|all| record(all, id).step == CeremonyStep::Round2);
    all.mischief = withheld_by(&[2], is_abort);
    let mut effects = all.effects(2);
    let [CeremonyEffect::Propose(Command::CeremonyRound2Hash(said)), sent @ ..] = &mut effects[..] else {
        panic!("no round 2")
    };
    // The recipients are nodes 1, 3, 4 and 5.
    said.body.hashes[1].1 = said.body.hashes[2].1;
    *said = signed(all, 2, said.body.clone());
    if let [_, CeremonyEffect::SendRound2 { message, .. }, CeremonyEffect::SendRound2 { message: of_4, .. }, _] = sent
        && sends_them
    {
        message.body.packages.clone_from(&of_4.body.packages);
        *message = signed(all, 2, message.body.clone());
    }
    // The recipients would drop packages that are not bound to the hashes in the log.
    let (state, record) = (&all.world.store, record(all, id));
    let logged = |node: &NodeId| state.ceremony_message(id, 1, CeremonyMessage::Round1, *node).unwrap();
    let round1: Vec<_> = record.participants.iter().filter_map(logged).collect();
    let before = terms::of_round1(terms::of_attempt(state, id, &record).unwrap(), &round1);
    for effect in sent {
        if let CeremonyEffect::SendRound2 { terms, .. } = effect {
            *terms = terms::of_round2(before, &said.body);
        }
    }
    effects
}

/// Runs until it is so, while the sites see the log late, and messages come late, twice, out of order or never.
pub(super) fn run_roughly(all: &mut Sites, seed: u64, is_so: impl Fn(&Sites) -> bool) {
    let mut dice = SeedTree::new(seed).rng("network", 0);
    let (mut states, mut seen, mut in_flight) = (vec![all.world.store.clone()], [0; 5], Vec::new());
    while !is_so(all) {
        all.world.now = all.world.now.plus(200);
        assert!(all.world.now < NOW.plus(120_000), "seed {seed}");
        for (number, seen) in (1..=5).zip(&mut seen) {
            *seen = (states.len() - 1).saturating_sub(dice.below(8) as usize).max(*seen);
            all.site(number).shown = Some(states[*seen].clone());
            let mut effects = all.effects(number);
            let is_message = |effect: &mut CeremonyEffect| {
                matches!(effect, CeremonyEffect::SendRound2 { .. } | CeremonyEffect::SendRepair { .. })
            };
            in_flight.extend(effects.extract_if(.., is_message).map(|message| (number, message)));
            all.carry_out(number, effects);
            states.push(all.world.store.clone());
        }
        in_flight.sort_by_cached_key(|_| dice.below(u64::MAX));
        for (from, message) in std::mem::take(&mut in_flight) {
            if dice.permille(333) {
                in_flight.push((from, message.clone()));
            }
            if !dice.permille(333) {
                all.carry_out(from, vec![message]);
            }
        }
    }
}
