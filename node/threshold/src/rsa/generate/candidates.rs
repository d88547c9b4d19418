//! The secret numbers that the seeds fix for each index. Widths and branches depend on public values only.

use crypto_bigint::{BoxedUint, Limb, Resize as _};

use super::parameters::{Seat, cycle};
use crate::rsa::number::{Secret, add_product, expand, remainder, zero};
use crate::rsa::{KeySize, Packet, SiteSet};

/// M: all candidates for a prime are equal modulo this.
pub(super) const STRIDE: u32 = 4 * 3 * 5 * 7 * 11 * 13;

/// This site's summands of a shared number, in the order of its sets.
pub(super) type Summands = Vec<Secret>;

/// This site's part of all candidates of an attempt.
pub(super) struct Candidates {
    pub(super) seat: Seat,
    pub(super) packet: Packet,
    /// p0 and q0.
    pub(super) offsets: [BoxedUint; 2],
    /// p0 q0 modulo M.
    residue: u32,
    sets: Vec<OwnSet>,
}

struct OwnSet {
    sites: SiteSet,
    has_offset: bool,
    /// The node after this site, cyclically.
    successor: u8,
    /// The positions of the sets B for which this node is the first common node of B and this set.
    partners: Vec<usize>,
}

impl Candidates {
    /// `transcript` is tau after step 3.
    pub(super) fn new(seat: Seat, packet: Packet, transcript: &[u8; 32]) -> Self {
        let (all, own) = (seat.members.share_sets(), seat.sets());
        let offsets = ["gen-p0", "gen-q0"].map(|tag| offset(tag, transcript, seat.size, all.len()));
        let residue = remainder(&offsets[0], STRIDE) * remainder(&offsets[1], STRIDE) % STRIDE;
        let sets = own.iter().map(|&sites| OwnSet {
            sites,
            has_offset: sites == all[0],
            successor: cycle(sites, seat.site).nth(1).expect("a set has two nodes or more"),
            partners: (0..own.len()).filter(|place| sites.and(own[*place]).first() == Some(seat.site)).collect(),
        });
        Self { seat, packet, offsets, residue, sets: sets.collect() }
    }

    /// Returns whether a public number has the length and residue of a candidate's modulus. If so, it is odd.
    pub(super) fn has_form(&self, modulus: &BoxedUint) -> bool {
        modulus.bit_width_vartime() == self.seat.size.bits() && remainder(modulus, STRIDE) == self.residue
    }

    /// Returns summands that are uniform below 2^`bits`.
    pub(super) fn draw(&self, tag: &str, index: u32, bits: u32) -> Summands {
        self.packet.seeds.iter().map(|seed| expand(tag, &[seed, &index.to_be_bytes()], bits, bits)).collect()
    }

    /// Returns p_B and q_B, in L/2 bits.
    pub(super) fn factors(&self, index: u32) -> [Summands; 2] {
        let size = self.seat.size;
        [("gen-p", &self.offsets[0]), ("gen-q", &self.offsets[1])].map(|(tag, offset)| {
            let summands = self.sets.iter().zip(self.draw(tag, index, drawn_bits(size))).map(|(set, drawn)| {
                let mut summand = if set.has_offset { Secret::new(offset.clone()) } else { zero(size.bits() / 2) };
                add_product(&mut summand, &[Limb::from(STRIDE)], &drawn);
                summand
            });
            summands.collect()
        })
    }

    /// Returns s_B, in L bits.
    pub(super) fn factor_sums(&self, index: u32) -> Summands {
        let [p, q] = self.factors(index);
        p.iter().zip(&q).map(|(p, q)| sum([p, q], self.seat.size.bits())).collect()
    }

    /// Returns f_B, in L bits. Those of all sets add up to less than 2^(L/2).
    pub(super) fn exponents(&self, index: u32) -> Summands {
        let mut sums = self.factor_sums(index);
        // The time varies only with the distance of the shift.
        sums.iter_mut().for_each(|sum| sum.wrapping_shr_assign_vartime(2));
        sums
    }

    /// Adds up the summands of the sets whose first node among `sites` is this site.
    pub(super) fn used_sum(&self, summands: &Summands, sites: SiteSet) -> Secret {
        let is_used = |set: &OwnSet| set.sites.and(sites).first() == Some(self.seat.site);
        let used = self.sets.iter().zip(summands).filter(|(set, _)| is_used(set));
        sum(used.map(|(_, summand)| summand), summands[0].bits_precision())
    }

    /// Returns this site's masked term of `left` times q, modulo 2^`bits`, for a whole number of limbs.
    ///
    /// # Security
    /// `tag` and `index` select the masks, so no pair of them may serve two products.
    pub(super) fn term(&self, left: &Summands, q: &Summands, tag: &str, index: u32, bits: u32) -> Secret {
        let mut term = zero(bits);
        for ((set, seed), left) in self.sets.iter().zip(&self.packet.seeds).zip(left) {
            if !set.partners.is_empty() {
                let right = sum(set.partners.iter().map(|place| &q[*place]), self.seat.size.bits() / 2);
                add_product(&mut term, right.as_limbs(), left);
            }
            // Each node of a set adds its own mask and subtracts its successor's. The masks hide the term and cancel in
            // the sum.
            let mask =
                |site: u8| expand(tag, &[seed, &index.to_be_bytes(), &u16::from(site).to_be_bytes()], bits, bits);
            term.wrapping_add_assign(&*mask(self.seat.site));
            term.wrapping_sub_assign(&*mask(set.successor));
        }
        term
    }
}

fn sum<'a>(summands: impl IntoIterator<Item = &'a Secret>, width: u32) -> Secret {
    let mut sum = zero(width);
    summands.into_iter().for_each(|summand| sum.wrapping_add_assign(&**summand));
    sum
}

/// w: the random bits in a summand of a prime.
const fn drawn_bits(size: KeySize) -> u32 {
    size.bits() / 2 - 24
}

/// Returns p0 or q0, which leaves room below 2^(L/2) for the summands of all `sets`.
pub(super) fn offset(tag: &str, transcript: &[u8; 32], size: KeySize, sets: usize) -> BoxedUint {
    let half = size.bits() / 2;
    let shifted = |value: u32, shift| BoxedUint::from(value).resize_unchecked(half).wrapping_shl_vartime(shift);
    let fixed_bits = shifted(3, half - 2).bitor(&shifted(3, 0));
    let limit = shifted(sets as u32 * STRIDE, drawn_bits(size)).wrapping_neg();
    (0..=u32::MAX)
        .map(|counter| expand(tag, &[transcript, &counter.to_be_bytes()], half, half).bitor(&fixed_bits))
        .find(|offset| *offset < limit && [3, 5, 7, 11, 13].iter().all(|prime| remainder(offset, *prime) != 0))
        .expect("more than one draw in 32 fits")
}
