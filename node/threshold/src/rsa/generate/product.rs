//! Steps 8 and 9: the check that the listed modulus is the product of the shared p and q.

use crypto_bigint::BoxedUint;

use super::candidates::Summands;
use super::rounds::{Bodies, Outgoing};
use super::search::Chosen;
use super::stream::Use;
use super::{Abort, Check};
use crate::rsa::number::{add_product, append, hash, integer, public_sum};

/// The length of r. A false modulus passes for one r at most.
pub(super) const CHALLENGE_BITS: u32 = 256;

impl Chosen {
    /// K: both steps compute modulo 2^K.
    pub(super) fn ring_bits(&self) -> u32 {
        self.key.bits() + CHALLENGE_BITS
    }

    fn blinds(&self, purpose: Use) -> Summands {
        self.candidates.draw(purpose, self.index, self.ring_bits())
    }

    /// Returns the message of step 8: this site's term of z = xq + y.
    pub(super) fn triple(&self) -> Outgoing {
        let Self { candidates, index, .. } = self;
        let mut term = candidates.check_term(&self.blinds(Use::BlindX), *index);
        term.wrapping_add_assign(&*candidates.used_sum(&self.blinds(Use::BlindY), candidates.seat.members.sites()));
        Outgoing::Broadcast(term.to_be_bytes().into_vec())
    }

    /// Returns rN + z, which sigma must equal, and the summands of rho. `transcript` must cover the `terms` of z.
    pub(super) fn rho(&self, transcript: &[u8; 32], terms: &Bodies) -> (BoxedUint, Outgoing) {
        // r follows from the terms of z, so no node could choose its term to fit a false modulus.
        let challenge = challenge(transcript);
        let mut expected = public_sum(terms, self.ring_bits());
        add_product(&mut expected, challenge.as_limbs(), self.key.group().modulus());
        let [p, _] = self.candidates.factors(self.index);
        (expected, self.reveal_blinded(&challenge, &p, Use::BlindX))
    }

    /// Returns the summands of sigma.
    pub(super) fn sigma(&self, rho: &Bodies) -> Outgoing {
        let [_, q] = self.candidates.factors(self.index);
        self.reveal_blinded(&public_sum(rho, self.ring_bits()), &q, Use::BlindY)
    }

    pub(super) fn check_product(&self, expected: &BoxedUint, sigma: &Bodies) -> Result<(), Abort> {
        Check::Product.require(public_sum(sigma, self.ring_bits()) == *expected, [])
    }

    fn reveal_blinded(&self, multiplier: &BoxedUint, summands: &Summands, blinds: Use) -> Outgoing {
        let mut body = Vec::new();
        for (summand, mut blinded) in summands.iter().zip(self.blinds(blinds)) {
            add_product(&mut blinded, multiplier.as_limbs(), summand);
            append(&mut body, &blinded, self.ring_bits() as usize / 8);
        }
        Outgoing::Reveal(body)
    }
}

/// Returns r.
pub(super) fn challenge(transcript: &[u8; 32]) -> BoxedUint {
    integer(&hash("gen-challenge", &[transcript]), CHALLENGE_BITS)
}
