//! Steps 11 and 12: shares of the private exponent, in the form that a dealer gives them.

use crypto_bigint::{Limb, NonZero, Resize as _, Word};

use super::rounds::{Bodies, Outgoing};
use super::search::Chosen;
use super::{Abort, Check};
use crate::rsa::KeyOrder;
use crate::rsa::deal::inverse;
use crate::rsa::group::EXPONENT;
use crate::rsa::number::{add_product, append, public_sum, remainder, zero};
use crate::rsa::packet::dealt_share;
use crate::rsa::state::has_width;

impl Chosen {
    /// Returns the message of step 11.
    pub(super) fn residues(&self) -> Outgoing {
        let sums = self.candidates.factor_sums(self.index);
        Outgoing::Reveal(sums.iter().flat_map(|sum| remainder(sum, EXPONENT).to_be_bytes()).collect())
    }

    /// Returns k, for which e divides 1 + k phi.
    pub(super) fn multiplier(&self, residues: &Bodies) -> Result<Limb, Abort> {
        let sum = remainder(&public_sum(residues, u64::BITS), EXPONENT);
        let minus_phi = (sum + EXPONENT - remainder(self.key.group().modulus(), EXPONENT) - 1) % EXPONENT;
        Check::Exponent.require(minus_phi != 0, [])?;
        Ok(Limb(inverse(Word::from(minus_phi))))
    }

    /// Returns the message of step 12: c_B and v_B for each of this site's sets.
    pub(super) fn pieces(&self, k: Limb) -> Outgoing {
        let Self { candidates, index, key } = self;
        let seeds = candidates.seat.sets().into_iter().zip(&candidates.packet.seeds);
        let mut body = Vec::new();
        for ((set, seed), sum) in seeds.zip(candidates.factor_sums(*index)) {
            let (share, mut piece) = (dealt_share(key, set, seed), zero(key.bits()));
            add_product(&mut piece, &[k], &sum);
            add_product(&mut piece, &[Limb::from(EXPONENT)], &share);
            append(&mut body, &piece, key.size().share_bytes());
            body.extend(key.group().power(key.base(), &share).encode());
        }
        Outgoing::Reveal(body)
    }

    /// Computes delta from the pieces of all sets, and checks the order as an import does.
    pub(super) fn order(&self, k: Limb, pieces: &Bodies) -> Result<KeyOrder, Abort> {
        let (key, members) = (&self.key, self.candidates.seat.members);
        let (width, split) = (key.bits() + 64, key.size().share_bytes());
        let mut numerator = public_sum(pieces.iter().map(|piece| &piece[..split]), width).wrapping_neg();
        add_product(&mut numerator, &[k], key.group().modulus());
        numerator.wrapping_add_assign(k.wrapping_add(Limb::ONE));
        let (delta, rest) = numerator.div_rem_limb(NonZero::new(Limb::from(EXPONENT)).expect("65537 is not zero"));
        Check::Order.require(rest == Limb::ZERO, [])?;

        let sets = members.share_sets().into_iter().zip(pieces);
        let images = sets.map(|(set, piece)| Some((set, key.group().decode(&piece[split..])?))).collect();
        let (Some(delta), Some(images)) = (delta.try_resize(key.bits()), images) else {
            return Err(Check::Order.failed([]));
        };
        let order = KeyOrder { key: key.clone(), members, delta, images };
        Check::Order.require(has_width(key, &order.delta) && order.has_product(), [])?;
        Ok(order)
    }
}
