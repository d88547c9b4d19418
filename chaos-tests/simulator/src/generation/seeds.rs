//! The seeds of generated RSA keys, derived from the sealed contributions as the protocol defines it.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::ceremony::GenerationEffect;
use warifu_protocol::Epoch;
use warifu_protocol::canonical::sha256;
use warifu_protocol::generation::RoundMessage;
use warifu_threshold::rsa::{Members, SiteSet};

use crate::event::Place;

/// The round that echoes the one-time keys. Its message is the transcript that seeds are bound to.
const ECHO_ROUND: u32 = 1;
/// The round that has the sealed contributions.
const SEALED_ROUND: u32 = 2;
/// The round that reveals the hashes of the seeds.
const HASHES_ROUND: u32 = 3;

type Contributions = BTreeMap<u8, [u8; 32]>;

#[derive(Default)]
pub(super) struct Seeds {
    /// The transcript of each node in each attempt, until the node has sealed its contributions.
    transcripts: BTreeMap<(Place, Epoch), Option<Vec<u8>>>,
    contributions: BTreeMap<(Vec<u8>, SiteSet), Contributions>,
    pub(super) hashes: BTreeSet<[u8; 32]>,
}

impl Seeds {
    /// Notes a message. Returns false if it shows a seed that was not derived here, which no invariant would look for.
    pub(super) fn sent(&mut self, place: Place, message: &RoundMessage) -> bool {
        if message.round == ECHO_ROUND {
            self.transcripts.entry((place, message.epoch)).or_insert_with(|| Some(message.body.0.clone()));
        }
        message.round != HASHES_ROUND
            || message.body.0.as_chunks::<32>().0.iter().all(|hash| self.hashes.contains(hash))
    }

    /// Takes what a node sealed for each other member. Returns its contributions, and the seeds that they complete.
    pub(super) fn sealed(
        &mut self,
        place: Place,
        members: Members,
        sealed: &[Vec<u8>],
        effects: &[GenerationEffect],
    ) -> Vec<[u8; 32]> {
        let (own, mut secrets) = (place.node.get(), Vec::new());
        // A step computes for one attempt, which is the one whose sealed messages it sends for the first time.
        let transcript = effects.iter().find_map(|effect| match effect {
            GenerationEffect::Send { message, .. } if message.round == SEALED_ROUND => {
                self.transcripts.get_mut(&(place, message.epoch))?.take()
            }
            _ => None,
        });
        let Some(transcript) = &transcript else { return secrets };
        for (recipient, plaintext) in members.sites().iter().filter(|site| *site != own).zip(sealed) {
            let common = members.share_sets_of(own).into_iter().filter(|set| set.contains(recipient));
            for (set, contribution) in common.zip(plaintext.as_chunks::<32>().0) {
                let known = self.contributions.entry((transcript.clone(), set)).or_default();
                known.insert(own, *contribution);
                secrets.push(*contribution);
                if known.len() == set.len() {
                    let seed = derive(transcript, known);
                    self.hashes.insert(sha256(&[&b"warifu-rsa-gen-hash-v1\n"[..], &seed].concat()));
                    secrets.push(seed);
                }
            }
        }
        secrets
    }
}

fn derive(transcript: &[u8], contributions: &Contributions) -> [u8; 32] {
    let mut input = [b"warifu-rsa-gen-seed-v1\n", transcript, &[contributions.len() as u8]].concat();
    input.extend(contributions.keys().flat_map(|site| [0, *site]));
    input.extend(contributions.values().flatten());
    sha256(&input)
}
