//! The order of the steps. No function here is generic, so all work is compiled with this crate's optimisation.

use crypto_bigint::{BoxedUint, Limb};
use rand_core::CryptoRngCore;

use super::biprime::{Bases, Test};
use super::candidates::Candidates;
use super::parameters::Seat;
use super::rounds::{Bodies, Exchange, Incoming, Outgoing};
use super::search::{Batch, Chosen, Lists};
use super::seeds::{Contributions, ONE_TIME_KEY_BYTES, hashes};
use super::workers::Workers;
use super::{Abort, Check, Mail, OneTimeKey, Parameters};
use crate::rsa::{KeyOrder, Packet};

/// A new state with what it sends, or the key.
pub(super) enum Progress<State, Messages> {
    Next(State, Messages),
    Done(KeyOrder, Packet),
}

/// All that a site keeps between rounds, except its one-time key. Secrets are on the heap, so moves do not copy them.
pub(super) struct Site {
    pub(super) step: Step,
    pub(super) exchange: Exchange,
    pub(super) batches: u32,
}

impl Site {
    pub(super) fn start(
        Parameters { members, size }: Parameters,
        context: [u8; 32],
        site: u8,
        public: &[u8],
        rng: &mut dyn CryptoRngCore,
    ) -> Result<(Self, Mail), Abort> {
        Check::Member.require(members.sites().contains(site), [site])?;
        Check::Key.require(public.len() == ONE_TIME_KEY_BYTES, [site])?;
        let seat = Seat { members, size, site };
        let (exchange, mail) = Exchange::send(seat, context, Outgoing::Broadcast(public.to_vec()));
        Ok((Self { step: Step::Keys(Contributions::draw(seat, rng)), exchange, batches: 0 }, mail))
    }

    pub(super) const fn needs_key(&self) -> bool {
        matches!(self.step, Step::Keys(_) | Step::Seeds(_))
    }

    pub(super) fn advance(
        mut self,
        received: Mail,
        key: Option<&dyn OneTimeKey>,
        workers: &dyn Workers,
    ) -> Result<Progress<Self, Mail>, Abort> {
        let bodies = match self.exchange.receive(received) {
            Ok(Incoming::Echo(mail)) => return Ok(Progress::Next(self, mail)),
            Ok(Incoming::Checked(bodies)) => bodies,
            // Nobody is named, because two honest nodes of a set have different seeds if a third gave them different
            // contributions.
            Err(Abort { check: Check::Copies, .. }) if matches!(self.step, Step::Hashes(_)) => {
                return Err(Check::Copies.failed([]));
            }
            Err(abort) => return Err(abort),
        };
        let Exchange { seat, transcript, .. } = self.exchange;
        Ok(match self.step.next(seat, &transcript, &bodies, key, workers)? {
            Progress::Next(step, outgoing) => {
                let batches = self.batches + u32::from(matches!(step, Step::Terms(_)));
                let (exchange, mail) = Exchange::send(seat, transcript, outgoing);
                Progress::Next(Self { step, exchange, batches }, mail)
            }
            Progress::Done(order, packet) => Progress::Done(order, packet),
        })
    }
}

/// The step whose messages this site has sent, and awaits from the others.
pub(super) enum Step {
    Keys(Contributions),
    Seeds(Contributions),
    Hashes(Packet),
    Terms(Batch),
    List(Batch),
    Powers(Batch, Lists),
    Claim(Batch, Lists),
    Triple(Chosen),
    Rho { chosen: Chosen, expected: BoxedUint },
    Sigma { chosen: Chosen, expected: BoxedUint },
    Test(Chosen, Test),
    Residue(Chosen),
    Pieces { chosen: Chosen, k: Limb },
}

impl Step {
    pub(super) fn next(
        self,
        seat: Seat,
        transcript: &[u8; 32],
        bodies: &Bodies,
        key: Option<&dyn OneTimeKey>,
        workers: &dyn Workers,
    ) -> Result<Progress<Self, Outgoing>, Abort> {
        let key = || key.expect("the one-time key is kept until step 2 is over");
        let search = |batch: Batch| (batch.terms(workers), Self::Terms(batch));
        let test = |bases: Bases, chosen| {
            let (outgoing, test) = bases.test(&chosen, workers);
            (outgoing, Self::Test(chosen, test))
        };
        let (outgoing, step) = match self {
            Self::Keys(own) => (own.seal(key(), transcript, bodies)?, Self::Seeds(own)),
            Self::Seeds(own) => {
                let packet = own.into_seeds(key(), transcript, bodies)?;
                (hashes(&packet), Self::Hashes(packet))
            }
            Self::Hashes(packet) => search(Batch::first(Candidates::new(seat, packet, transcript))),
            Self::Terms(batch) => (batch.list(bodies, workers)?, Self::List(batch)),
            Self::List(batch) => {
                let lists = batch.read_lists(bodies)?;
                (batch.powers(&lists, workers), Self::Powers(batch, lists))
            }
            Self::Powers(batch, lists) => (batch.claim(&lists, bodies, workers)?, Self::Claim(batch, lists)),
            Self::Claim(batch, lists) => match batch.claimed(lists, bodies)? {
                Some(entry) => {
                    let chosen = batch.choose(entry);
                    (chosen.triple(), Self::Triple(chosen))
                }
                None => search(batch.next()?),
            },
            Self::Triple(chosen) => {
                let (expected, outgoing) = chosen.rho(transcript, bodies);
                (outgoing, Self::Rho { chosen, expected })
            }
            Self::Rho { chosen, expected } => (chosen.sigma(bodies), Self::Sigma { chosen, expected }),
            Self::Sigma { chosen, expected } => {
                // The modulus is only its collector's word, so the powers of the test are revealed only after this
                // check.
                chosen.check_product(&expected, bodies)?;
                test(Bases::of(&chosen.key), chosen)
            }
            Self::Test(chosen, sent) => match sent.check(&chosen.key, bodies, workers)? {
                Some(bases) => test(bases, chosen),
                None => (chosen.residues(), Self::Residue(chosen)),
            },
            Self::Residue(chosen) => {
                let k = chosen.multiplier(bodies)?;
                (chosen.pieces(k), Self::Pieces { chosen, k })
            }
            Self::Pieces { chosen, k } => {
                return Ok(Progress::Done(chosen.order(k, bodies)?, chosen.candidates.packet));
            }
        };
        Ok(Progress::Next(step, outgoing))
    }
}
