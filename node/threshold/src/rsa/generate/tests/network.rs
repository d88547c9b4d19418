//! All members of an attempt in one process, watched by an observer that knows every seed.

use std::collections::BTreeMap;

use crypto_bigint::{BoxedUint, Odd, Resize as _};
use rand_chacha::ChaCha20Rng;
use rand_core::{RngCore as _, SeedableRng as _};
use zeroize::Zeroizing;

use crate::rsa::generate::candidates::STRIDE;
use crate::rsa::generate::rounds::Outgoing;
use crate::rsa::generate::search::Batch;
use crate::rsa::generate::seeds::ONE_TIME_KEY_BYTES;
use crate::rsa::generate::site::{Site, Step};
use crate::rsa::generate::stream::{Stream, Use};
use crate::rsa::generate::{Abort, Generation, Mail, Next, OneThread, OneTimeKey, Parameters};
use crate::rsa::number::{hash, integer};
use crate::rsa::{Gathering, KeyOrder, KeySize, Members, Packet, Shares, SiteSet};

pub(super) const SIZE: KeySize = KeySize::Short;
pub(super) const BITS: u32 = SIZE.bits();
pub(super) const BYTES: usize = SIZE.bytes();

pub(super) fn parameters(threshold: u8, sites: u8) -> Parameters {
    let sites = (1..=sites).fold(SiteSet::EMPTY, SiteSet::with);
    Parameters { members: Members::new(threshold, sites).expect("members"), size: SIZE }
}

pub(super) fn number(value: u32) -> BoxedUint {
    integer(&value.to_be_bytes(), BITS)
}

pub(super) fn is_prime(value: &BoxedUint) -> bool {
    crypto_primes::is_prime(crypto_primes::Flavor::Any, &value.resize_unchecked(value.bit_width().max(1)))
}

/// Adds to a big-endian number, modulo its length.
pub(super) fn add(bytes: &mut [u8], value: &BoxedUint) {
    let sum = integer(bytes, 8 * bytes.len() as u32).wrapping_add(value).to_be_bytes();
    bytes.copy_from_slice(&sum[sum.len() - bytes.len()..]);
}

pub(super) fn bump(body: &mut [u8]) {
    if let Some(last) = body.last_mut() {
        *last = last.wrapping_add(1);
    }
}

/// "Seals" by putting the context and a hash of the recipient's key before the plaintext. A key of zeros is invalid.
pub(super) struct TestKey(pub(super) Vec<u8>);

impl OneTimeKey for TestKey {
    fn public(&self) -> &[u8] {
        &self.0
    }
    fn seal(&self, recipient: &[u8], context: &[u8], plaintext: &[u8]) -> Option<Vec<u8>> {
        recipient.iter().any(|byte| *byte != 0).then(|| [context, &hash("test", &[recipient]), plaintext].concat())
    }
    fn open(&self, context: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        Some(sealed.strip_prefix(context)?.strip_prefix(&hash("test", &[&self.0]))?.to_vec().into())
    }
}

#[derive(Default)]
pub(super) struct Observer(BTreeMap<SiteSet, [u8; 32]>);

impl Observer {
    /// Returns p and q of a candidate.
    pub(super) fn factors(&self, offsets: &[BoxedUint; 2], index: u32) -> [BoxedUint; 2] {
        let mut factors = offsets.each_ref().map(|offset| offset.resize_unchecked(BITS));
        for seed in self.0.values() {
            Stream::new(seed).draw(Use::Factors, 0, index, BITS, |drawn| {
                let drawn = BoxedUint::from(drawn.as_limbs());
                for (factor, shift) in factors.iter_mut().zip([BITS / 2 + 24, 24]) {
                    *factor += drawn.shl(shift).shr(BITS / 2 + 24).wrapping_mul(number(STRIDE));
                }
            });
        }
        factors
    }
}

/// One site after it has computed a round, and before it sends.
pub(super) struct Turn<'a> {
    pub(super) site: u8,
    pub(super) round: usize,
    /// The step that `mail` belongs to, or "echo".
    pub(super) name: &'static str,
    pub(super) state: &'a mut Site,
    pub(super) has_key: bool,
    /// Both include the site's message to itself.
    pub(super) received: &'a Mail,
    pub(super) mail: &'a mut Mail,
    pub(super) observer: &'a Observer,
}

impl Turn<'_> {
    pub(super) fn tell_all(&mut self, edit: impl Fn(&mut Vec<u8>)) {
        self.mail.values_mut().for_each(edit);
    }

    pub(super) fn body_for(&mut self, recipient: u8) -> &mut Vec<u8> {
        self.mail.get_mut(&recipient).expect("a member")
    }

    pub(super) fn send(&mut self, outgoing: Outgoing) {
        match outgoing {
            Outgoing::Broadcast(new) | Outgoing::Reveal(new) => self.tell_all(|body| body.clone_from(&new)),
            Outgoing::Sealed(bodies) | Outgoing::Direct { bodies, .. } => {
                self.mail.values_mut().zip(bodies).for_each(|(body, new)| *body = new);
            }
        }
    }

    pub(super) fn batch(&mut self) -> &mut Batch {
        let (Step::Terms(batch) | Step::List(batch) | Step::Powers(batch, _) | Step::Claim(batch, _)) =
            &mut self.state.step
        else {
            panic!("the site is not searching")
        };
        batch
    }

    /// Returns the moduli that the site has collected, in the turn "list".
    pub(super) fn moduli(&mut self) -> Vec<Odd<BoxedUint>> {
        let terms = self.received.values().cloned().collect();
        self.batch().moduli(&terms).expect("the site has accepted them")
    }
}

const fn name(step: &Step) -> &'static str {
    match step {
        Step::Keys(..) => "keys",
        Step::Seeds(..) => "seeds",
        Step::Hashes(..) => "hashes",
        Step::Terms(..) => "terms",
        Step::List(..) => "list",
        Step::Powers(..) => "powers",
        Step::Claim(..) => "claim",
        Step::Triple(..) => "triple",
        Step::Rho { .. } => "rho",
        Step::Sigma { .. } => "sigma",
        Step::Test(..) => "test",
        Step::Residue(..) => "residue",
        Step::Pieces { .. } => "pieces",
    }
}

#[derive(Default)]
pub(super) struct Outcome {
    pub(super) made: BTreeMap<u8, (KeyOrder, Packet)>,
    pub(super) aborts: BTreeMap<u8, Abort>,
    pub(super) batches: u32,
    /// p and q of the candidate that the search chose.
    pub(super) factors: Option<[BoxedUint; 2]>,
}

/// Runs an attempt until every site has finished or aborted.
pub(super) fn play(parameters: Parameters, seed: u64, script: &mut dyn FnMut(&mut Turn<'_>)) -> Outcome {
    let (mut outcome, mut observer) = (Outcome::default(), Observer::default());
    let mut rng = ChaCha20Rng::seed_from_u64(seed);
    let context = parameters.context(&[1; 32], &[2; 32], &[3; 16], 1);
    let mut running = Vec::new();
    for site in parameters.members.sites().iter() {
        let mut key = TestKey(vec![0; ONE_TIME_KEY_BYTES]);
        rng.fill_bytes(&mut key.0);
        let (generation, mail) = Generation::start(parameters, context, site, key, &mut rng).expect("a member");
        running.push((site, "keys", generation, Mail::new(), mail));
    }
    let mut round = 0;
    while !running.is_empty() {
        let mut inboxes: BTreeMap<u8, Mail> = BTreeMap::new();
        for &mut (site, name, ref mut generation, ref received, ref mut mail) in &mut running {
            outcome.batches = generation.batches();
            let (state, has_key) = (&mut generation.site, generation.key.is_some());
            if let Step::Hashes(packet) = &state.step {
                observer.0.extend(parameters.members.share_sets_of(site).into_iter().zip(packet.seeds.clone()));
            } else if let Step::Triple(chosen) = &state.step {
                outcome.factors = Some(observer.factors(&chosen.candidates.offsets, chosen.index));
            }
            assert!(mail.insert(site, state.exchange.own.clone()).is_none());
            script(&mut Turn { site, round, name, state, has_key, received, mail, observer: &observer });
            state.exchange.own.clone_from(&mail[&site]);
            for (recipient, body) in std::mem::take(mail) {
                inboxes.entry(recipient).or_default().insert(site, body);
            }
        }
        for (site, _, generation, ..) in std::mem::take(&mut running) {
            let (before, received) = (generation.site.exchange.transcript, inboxes.remove(&site).unwrap_or_default());
            // Entries for the site itself and for a stranger must change nothing.
            match generation
                .advance(received.clone().into_iter().chain([(site, vec![1]), (0, vec![2])]).collect(), &OneThread)
            {
                Ok(Next::Round(next, mail)) => {
                    let name = if next.site.exchange.transcript == before { name(&next.site.step) } else { "echo" };
                    running.push((site, name, next, received, mail));
                }
                Ok(Next::Done(order, packet)) => outcome.made.extend([(site, (order, packet))]),
                Err(abort) => outcome.aborts.extend([(site, abort)]),
            }
        }
        round += 1;
    }
    outcome
}

impl Outcome {
    /// Asserts that all sites have shares of one key, with which every quorum signs. Returns its modulus.
    pub(super) fn assert_signs(&self) -> BoxedUint {
        assert_eq!(self.aborts, BTreeMap::new());
        let state = self.made[&1].0.check(1).expect("a valid order");
        let shares = self.made.iter().map(|(site, (order, packet))| {
            assert_eq!(*order, self.made[&1].0);
            (*site, Shares::from_packet(&state, *site, packet).expect("the seeds fit"))
        });
        let shares: BTreeMap<_, _> = shares.collect();
        for signers in state.members().sites().subsets(state.members().threshold().into()) {
            let mut gathering = Gathering::new(&state, signers, b"m").expect("a quorum");
            for site in signers.iter() {
                gathering.take(site, shares[&site].part(&state, signers, b"m").expect("a part")).expect("a signer");
            }
            state.key().verify(b"m", &gathering.signature().expect("a signature")).expect("it verifies");
        }
        integer(&state.key().modulus(), BITS)
    }

    /// Asserts that each site that finished has a share of the same key, whose primes are those of the seeds.
    pub(super) fn assert_no_bad_key(&self) {
        for (site, (order, packet)) in &self.made {
            let [p, q] = self.factors.as_ref().expect("a candidate was chosen");
            assert!(is_prime(p) && is_prime(q) && p != q);
            assert_eq!(p.wrapping_mul(q), integer(&order.key().modulus(), BITS));
            assert!(self.made.values().all(|(other, _)| other == order));
            Shares::from_packet(&order.check(1).expect("a valid order"), *site, packet).expect("the seeds fit");
        }
    }
}
