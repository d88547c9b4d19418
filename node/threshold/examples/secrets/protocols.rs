//! The life of one RSA key of 2048 bits at 2 of 3 nodes. All that is sent or stored goes through its encoding.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem;

use rand_core::CryptoRngCore;
use warifu_threshold::rsa::generate::{Generation, Mail, Next, OneThread, OneTimeKey, Parameters};
use warifu_threshold::rsa::refresh::{Attempt, Candidate, Dealing, Piece, SeedHashes, Seeds};
use warifu_threshold::rsa::{
    Gathering, KeySize, KeyState, Members, Packet, PartialSignature, PendingPart, Proof, RepairShare, Shares, SiteSet,
};
use zeroize::Zeroizing;

use crate::Outcome;
use crate::probe::Probe;

/// With this seed, the first batch has a pair of primes.
const SEED: u64 = 15;
/// The rounds that send a result of secrets: steps 3, 4, 6, 7, 8, 11 and 12, two of step 9, and four of step 10.
const SECRET_ROUNDS: usize = 13;
const MESSAGE: &[u8] = b"a prescription";

pub(crate) fn run(probe: &Probe) -> Outcome {
    let rng = &mut probe.random(SEED);
    let members = Members::new(2, SiteSet::new(&[1, 2, 3])?)?;
    let quorum = SiteSet::new(&[1, 3])?;
    let mut key = generate(probe, members, rng)?;
    key.repair(3)?;
    key.sign_in_lanes(probe, quorum)?;
    key.sign_and_prove(probe, quorum, rng)?;
    key.refresh(probe, Attempt::new(2, members, quorum)?, rng)?.sign_and_prove(probe, quorum, rng)
}

/// Stands in for sealing: a plaintext waits here with its marks, and its place is the ciphertext.
#[derive(Default)]
struct Sealed(RefCell<Vec<Zeroizing<Vec<u8>>>>);

impl OneTimeKey for &Sealed {
    fn public(&self) -> &[u8] {
        &[0; 1216]
    }

    fn seal(&self, _: &[u8], _: &[u8], plaintext: &[u8]) -> Option<Vec<u8>> {
        let mut plaintexts = self.0.borrow_mut();
        let place = u8::try_from(plaintexts.len()).ok()?;
        plaintexts.push(plaintext.to_vec().into());
        Some(vec![place])
    }

    fn open(&self, _: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        self.0.borrow().get(usize::from(*sealed.first()?)).cloned()
    }
}

fn generate(probe: &Probe, members: Members, rng: &mut impl CryptoRngCore) -> Outcome<Key> {
    let parameters = Parameters::new(members, KeySize::Rsa2048)?;
    let sealed = Sealed::default();
    // The states stay on the stack: their padding is undefined, and would look like a secret in a freed block.
    let mut generations = [None, None, None];
    let mut sent = BTreeMap::<u8, Mail>::new();
    for (site, slot) in members.sites().iter().zip(&mut generations) {
        let (generation, mail) = Generation::start(parameters, [0; 32], site, &sealed, rng)?;
        *slot = Some(generation);
        sent.insert(site, mail);
    }
    let mut state = None;
    let mut shares = BTreeMap::new();
    let mut secret_rounds = Some(0);
    while !sent.is_empty() {
        let own = generations.iter().flatten().map(Generation::own_message);
        let messages = sent.values().flat_map(Mail::values).map(Vec::as_slice).chain(own);
        let is_of_secrets = messages.map(|message| probe.publish(message)).max().flatten();
        secret_rounds = secret_rounds.zip(is_of_secrets).map(|(rounds, counts)| rounds + usize::from(counts));

        let mut round = mem::take(&mut sent);
        for (site, slot) in members.sites().iter().zip(&mut generations) {
            let received = round.iter_mut().filter_map(|(sender, mail)| Some((*sender, mail.remove(&site)?)));
            match slot.take().ok_or("a node finished early")?.advance(received.collect(), &OneThread)? {
                Next::Round(generation, mail) => {
                    assert!(generation.batches() <= 1, "choose a SEED whose first batch has a pair of primes");
                    *slot = Some(generation);
                    sent.insert(site, mail);
                }
                Next::Done(order, packet) => {
                    let state = state.insert(order.check(1)?);
                    let stored = Shares::from_packet(state, site, &packet)?.encode();
                    shares.insert(site, Shares::read_back(&stored, state)?.0);
                }
            }
        }
    }
    if let Some(rounds) = secret_rounds {
        assert_eq!(rounds, SECRET_ROUNDS, "Memcheck must watch every round that computes with secrets");
    }
    Ok(Key { state: state.ok_or("no node finished")?, shares })
}

/// One epoch of the key, at all members.
struct Key {
    state: KeyState,
    shares: BTreeMap<u8, Shares>,
}

impl Key {
    // `wiping.supp` names this function.
    #[inline(never)]
    fn sign_and_prove(&self, probe: &Probe, signers: SiteSet, rng: &mut impl CryptoRngCore) -> Outcome {
        let Self { state, shares } = self;
        let mut gathering = Gathering::new(state, signers, MESSAGE)?;
        for site in signers.iter() {
            let part = probe.published(shares[&site].part(state, signers, MESSAGE)?.encode());
            gathering.take(site, PartialSignature::decode(state.key(), &part)?)?;
            let proof = probe.published(shares[&site].proof(state, signers, MESSAGE, rng)?.encode());
            Proof::decode(state.key(), &proof)?;
        }
        gathering.signature()?;
        Ok(())
    }

    fn sign_in_lanes(&self, probe: &Probe, signers: SiteSet) -> Outcome {
        // With the fourth, the parts fill the lanes of AVX2.
        let sites = signers.iter().chain(signers.iter());
        let mut pending = Vec::with_capacity(2 * signers.len());
        for site in sites {
            pending.push(self.shares[&site].pending_part(&self.state, signers, MESSAGE)?);
        }
        for part in PendingPart::compute_all(pending) {
            probe.published(part.encode());
        }
        Ok(())
    }

    fn repair(&mut self, site: u8) -> Outcome {
        let mut repaired = Shares::empty(&self.state, site)?;
        for set in repaired.check(&self.state)? {
            let sender = set.iter().find(|other| *other != site).ok_or("no other node has the share")?;
            let sent = self.shares[&sender].for_repair(&self.state, SiteSet::new(&[site])?, site, set)?;
            repaired.repair(&self.state, set, &RepairShare::decode(&sent.encode())?)?;
        }
        // The answer is public, but a branch on it would be reported.
        std::hint::black_box(repaired.is_stored_as(&repaired.encode()));
        self.shares.insert(site, repaired);
        Ok(())
    }

    fn refresh(self, probe: &Probe, attempt: Attempt, rng: &mut impl CryptoRngCore) -> Outcome<Self> {
        let mut seeds = BTreeMap::new();
        for site in attempt.members().sites().iter() {
            seeds.insert(site, Seeds::new(attempt, site)?);
        }
        let mut dealings = Vec::new();
        for dealer in attempt.dealers().iter() {
            let dealing = Dealing::new(attempt, dealer, [(&self.state, &self.shares[&dealer])], rng)?;
            let hashes = SeedHashes::decode(attempt, &probe.published(dealing.hashes().encode()))?;
            for (site, seeds) in &mut seeds {
                seeds.take(dealer, &hashes, Packet::decode(&dealing.seeds_for(*site)?.encode())?)?;
            }
            dealings.push((dealer, dealing));
        }
        let mut pieces = Vec::new();
        for (dealer, dealing) in dealings {
            for piece in dealing.into_pieces(&seeds[&dealer])? {
                pieces.push(Piece::decode(attempt, dealer, self.state.key(), &probe.published(piece.encode()))?);
            }
        }
        let candidate = Candidate::new(attempt, &self.state, &pieces)?;
        let mut shares = BTreeMap::new();
        for (site, seeds) in seeds {
            let new = seeds.shares(&candidate)?;
            seeds.read_back(&candidate, &new.encode())?;
            shares.insert(site, new);
        }
        Ok(Self { state: candidate.state().clone(), shares })
    }
}
