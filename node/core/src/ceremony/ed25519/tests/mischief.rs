//! Tampering by a Byzantine node with the effects of its core before they are sent.

use frost_ed25519::keys::dkg::part1;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_protocol::{Blob, Command};
use warifu_threshold::ed25519::identifier;

use super::cluster::{Mischief, identity, node};
use crate::ceremony::CeremonyEffect;
use crate::identity::NodeIdentity;
use crate::registry::round2_hash;

/// A liar does not give itself away: it keeps quiet about its own log entries being others than it made.
pub(super) fn is_no_abort(effect: &CeremonyEffect) -> bool {
    !matches!(effect, CeremonyEffect::Propose(Command::CeremonyAbort(_)))
}

/// These nodes keep such effects to themselves.
pub(super) fn withheld_by(numbers: &[u8], is_withheld: fn(&CeremonyEffect) -> bool) -> Mischief {
    let numbers = numbers.to_vec();
    Box::new(move |who, mut effects| {
        effects.retain(|effect| !(numbers.contains(&who.node().get()) && is_withheld(effect)));
        effects
    })
}

/// What a node of five would log in round 1 of a key generation with this threshold.
pub(super) fn round1_package(number: u8, threshold: u16, seed: u64) -> Vec<u8> {
    let (_, package) = part1(identifier(node(number)), 5, threshold, ChaCha20Rng::seed_from_u64(seed)).unwrap();
    package.serialize().unwrap()
}

/// Node 2 has this package for the second credential in its first attempt, in place of its own.
pub(super) fn node_2_proposes(package: Blob) -> Mischief {
    Box::new(move |who, mut effects| {
        if who.node() != node(2) {
            return effects;
        }
        effects.retain(is_no_abort);
        for effect in &mut effects {
            if let CeremonyEffect::Propose(Command::CeremonyRound1(message)) = effect
                && message.body.attempt == 1
            {
                let mut body = message.body.clone();
                body.packages[1] = package.clone();
                *message = identity(2).sign(body);
            }
        }
        effects
    })
}

/// Node 2 sends node 3 the packages of node 4, consistently with the hash that it logs, in the first attempt.
pub(super) fn node_2_lies_to_node_3(who: &NodeIdentity, mut effects: Vec<CeremonyEffect>) -> Vec<CeremonyEffect> {
    if who.node() != node(2) {
        return effects;
    }
    effects.retain(is_no_abort);
    let packages = effects.iter().find_map(|effect| match effect {
        CeremonyEffect::SendRound2 { to, message, .. } if *to == node(4) && message.body.attempt == 1 => {
            Some(message.body.packages.clone())
        }
        _ => None,
    });
    let Some(packages) = packages else { return effects };
    for effect in &mut effects {
        match effect {
            CeremonyEffect::SendRound2 { to, message, .. } if *to == node(3) => {
                let mut body = message.body.clone();
                body.packages = packages.clone();
                *message = identity(2).sign(body);
            }
            CeremonyEffect::Propose(Command::CeremonyRound2Hash(message)) => {
                let mut body = message.body.clone();
                body.hashes
                    .iter_mut()
                    .filter(|(to, _)| *to == node(3))
                    .for_each(|(_, hash)| *hash = round2_hash(&packages));
                *message = identity(2).sign(body);
            }
            _ => {}
        }
    }
    effects
}
