//! The secret numbers that the seeds fix for each index. Widths and branches depend on public values only.

use std::ops::Range;

use crypto_bigint::{BoxedUint, Limb, Resize as _, UintRef};

use super::parameters::{Seat, cycle};
use super::stream::{Stream, Use};
use crate::rsa::number::{Secret, add_product, expand, remainder, zero};
use crate::rsa::{KeySize, Packet, SiteSet};

/// M: all candidates for a prime are equal modulo this.
pub(super) const STRIDE: u32 = 4 * 3 * 5 * 7 * 11 * 13;

/// The bits by which the random part of a summand is shorter than a prime.
const HEADROOM_BITS: u32 = 24;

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
    stream: Stream,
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
        let sets = own.iter().zip(&packet.seeds).map(|(&sites, seed)| OwnSet {
            sites,
            stream: Stream::new(seed),
            has_offset: sites == all[0],
            successor: cycle(sites, seat.site).nth(1).expect("a set has two nodes or more"),
            partners: (0..own.len()).filter(|place| sites.and(own[*place]).first() == Some(seat.site)).collect(),
        });
        let sets = sets.collect();
        Self { seat, packet, offsets, residue, sets }
    }

    /// Returns whether a public number has the length and residue of a candidate's modulus. If so, it is odd.
    pub(super) fn has_form(&self, modulus: &BoxedUint) -> bool {
        modulus.bit_width_vartime() == self.seat.size.bits() && remainder(modulus, STRIDE) == self.residue
    }

    fn zeros(&self, width: u32) -> Summands {
        self.sets.iter().map(|_| zero(width)).collect()
    }

    /// Returns summands that are uniform below 2^`bits`, for a whole number of limbs.
    pub(super) fn draw(&self, purpose: Use, index: u32, bits: u32) -> Summands {
        let mut summands = self.zeros(bits);
        for (set, summand) in self.sets.iter().zip(&mut summands) {
            set.stream.draw(purpose, 0, index, bits, |drawn| summand.wrapping_add_assign(&*drawn));
        }
        summands
    }

    /// Returns p_B and q_B, in L/2 bits.
    pub(super) fn factors(&self, index: u32) -> [Summands; 2] {
        let mut factors = [(); 2].map(|()| self.zeros(self.seat.size.bits() / 2));
        self.overwrite_factors(&mut factors, index);
        factors
    }

    fn overwrite_factors(&self, factors: &mut [Summands; 2], index: u32) {
        for (place, set) in self.sets.iter().enumerate() {
            set.stream.draw(Use::Factors, 0, index, self.seat.size.bits(), |drawn| {
                let half = drawn.nlimbs() / 2;
                let halves = drawn.as_mut_limbs().chunks_mut(half);
                for ((summands, offset), drawn) in factors.iter_mut().zip(&self.offsets).zip(halves) {
                    let summand = &mut summands[place];
                    summand.as_mut_limbs().fill(Limb::ZERO);
                    if set.has_offset {
                        summand.wrapping_add_assign(offset);
                    }
                    drawn[half - 1] &= Limb::MAX >> HEADROOM_BITS;
                    add_product(summand, &[Limb::from(STRIDE)], drawn);
                }
            });
        }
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

    /// Returns this site's terms of pq for these indices, as they are sent. Nothing is allocated for a single one.
    pub(super) fn search_terms(&self, indices: Range<u32>) -> Vec<u8> {
        let size = self.seat.size;
        let mut body = Vec::with_capacity(indices.len() * size.bytes());
        let mut factors = [(); 2].map(|()| self.zeros(size.bits() / 2));
        let mut term = Term::new(size, size.bits());
        for index in indices {
            self.overwrite_factors(&mut factors, index);
            self.overwrite_term(&mut term, &factors[0], &factors[1], Use::SearchMask, index);
            term.value.as_words().iter().rev().for_each(|word| body.extend_from_slice(&word.to_be_bytes()));
        }
        body
    }

    /// Returns this site's term of xq, as wide as the summands of x.
    pub(super) fn check_term(&self, x: &Summands, index: u32) -> Secret {
        let [_, q] = self.factors(index);
        let mut term = Term::new(self.seat.size, x[0].bits_precision());
        self.overwrite_term(&mut term, x, &q, Use::CheckMask, index);
        term.value
    }

    /// Computes this site's masked term of `left` times q.
    ///
    /// # Security
    /// `masks` and `index` select the masks, so no pair of them may serve two products.
    fn overwrite_term(&self, Term { value, right }: &mut Term, left: &Summands, q: &Summands, masks: Use, index: u32) {
        let bits = value.bits_precision();
        value.as_mut_limbs().fill(Limb::ZERO);
        for (set, left) in self.sets.iter().zip(left) {
            if !set.partners.is_empty() {
                right.as_mut_limbs().fill(Limb::ZERO);
                set.partners.iter().for_each(|place| right.wrapping_add_assign(&*q[*place]));
                add_product(value, right.as_limbs(), left);
            }
            // Each node of a set adds its own mask and subtracts its successor's. The masks hide the term and cancel in
            // the sum.
            let mask = |site: u8, take: &mut dyn FnMut(&mut UintRef)| set.stream.draw(masks, site, index, bits, take);
            mask(self.seat.site, &mut |own| value.wrapping_add_assign(&*own));
            mask(set.successor, &mut |next| value.wrapping_sub_assign(&*next));
        }
    }
}

/// The memory in which a term is computed.
struct Term {
    value: Secret,
    /// The sum of those summands of q by which one left summand is multiplied.
    right: Secret,
}

impl Term {
    /// The term is computed modulo 2^`bits`, for a whole number of limbs.
    fn new(size: KeySize, bits: u32) -> Self {
        Self { value: zero(bits), right: zero(size.bits() / 2) }
    }
}

fn sum<'a>(summands: impl IntoIterator<Item = &'a Secret>, width: u32) -> Secret {
    let mut sum = zero(width);
    summands.into_iter().for_each(|summand| sum.wrapping_add_assign(&**summand));
    sum
}

/// w: the random bits in a summand of a prime.
const fn drawn_bits(size: KeySize) -> u32 {
    size.bits() / 2 - HEADROOM_BITS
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
