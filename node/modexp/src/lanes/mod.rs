//! The vector kernel: one power in each lane of a vector register, written once for any number and width of lanes.
//!
//! Bases, moduli and the lengths of exponents are public. An exponent is big-endian bytes, and nothing branches on it or
//! takes an address from it, unless it is passed as [`Exponents::Public`].

mod instructions;
mod montgomery;
mod tiles;
#[cfg(target_arch = "x86_64")]
#[expect(unsafe_code, reason = "uses instructions that only some processors have")]
mod x86;

use crypto_bigint::{BoxedUint, Odd};

use self::instructions::{EmulatedIfma, Instructions};
use self::montgomery::{Number, Ring};
use crate::Power;

/// The widest modulus. With more, AVX2's sums of products would overflow.
pub(crate) const BITS_MAX: u32 = 3072;
/// The bits of a secret exponent for one multiplication. Each reads the whole table, so a larger one gains nothing.
const SECRET_WINDOW: usize = 4;
const PUBLIC_WINDOW: usize = 6;
/// The teeth of a comb, and the bits between two of them.
const TEETH: usize = 4;
const SPACING: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exponents {
    Secret,
    Public,
}

/// The kernel for one kind of processor. Each call takes one to [`Self::count`] items, whose moduli have one width of at
/// most [`BITS_MAX`], and returns one result for each.
pub(crate) trait Lanes: Sync {
    fn name(&self) -> &'static str;

    fn count(&self) -> usize;

    fn pays_from(&self) -> usize;

    fn powers(&self, items: &[Power<'_, [u8]>], exponents: Exponents) -> Vec<BoxedUint>;

    /// Raises 4 to each exponent, which needs no multiplication and no table.
    fn powers_of_four(&self, items: &[(&[u8], &Odd<BoxedUint>)]) -> Vec<BoxedUint>;

    /// Returns for each base its powers by all exponents. The exponents share the squarings of a base.
    fn powers_of_bases(
        &self,
        bases: &[BoxedUint],
        exponents: &[&[u8]],
        modulus: &Odd<BoxedUint>,
    ) -> Vec<Vec<BoxedUint>>;

    /// Returns a public number modulo each modulus, divided by some power of 2.
    fn remainders(&self, number: &BoxedUint, moduli: &[&Odd<BoxedUint>]) -> Vec<BoxedUint>;
}

/// Returns the kernels that this processor runs, the fastest first.
pub(crate) fn native() -> Vec<&'static dyn Lanes> {
    #[cfg(target_arch = "x86_64")]
    let found = [x86::Ifma::detect().map(|cpu| cpu as _), x86::Avx2::detect().map(|cpu| cpu as _)];
    #[cfg(not(target_arch = "x86_64"))]
    let found = [None];
    found.into_iter().flatten().collect()
}

pub(crate) fn emulated() -> &'static dyn Lanes {
    &EmulatedIfma
}

impl<I: Instructions> Lanes for I {
    fn name(&self) -> &'static str {
        I::NAME
    }

    fn count(&self) -> usize {
        I::LANES
    }

    fn pays_from(&self) -> usize {
        I::PAYS_FROM
    }

    fn powers(&self, items: &[Power<'_, [u8]>], exponents: Exponents) -> Vec<BoxedUint> {
        let window = if exponents == Exponents::Secret { SECRET_WINDOW } else { PUBLIC_WINDOW };
        let mut ring = Ring::new(*self, items.iter().map(|item| item.modulus).collect());
        let mut base = ring.enter(items.iter().map(|item| item.base));
        let table = products(&mut ring, &mut base, window, 1);
        let (mut power, mut factor) = (table[0].clone(), base);
        let mut read = Vec::from_iter(0..table.len());
        let bits = 8 * items.iter().map(|item| item.exponent.len()).max().unwrap_or(0);
        for first in (0..bits).step_by(window).rev() {
            (0..window).for_each(|_| ring.square(&mut power));
            let digits = self.vector(|lane| digit(in_lane(items, lane).exponent, first, window, 1));
            if exponents == Exponents::Public {
                read = Vec::from_iter((0..items.len()).map(|lane| self.lane(digits, lane) as usize));
            }
            ring.look_up(&mut factor, &table, digits, &read);
            ring.multiply(&mut power, &factor);
        }
        ring.leave(power)
    }

    fn powers_of_four(&self, items: &[(&[u8], &Odd<BoxedUint>)]) -> Vec<BoxedUint> {
        let mut ring = Ring::new(*self, items.iter().map(|(_, modulus)| *modulus).collect());
        let mut power = ring.one();
        for place in (0..8 * items.iter().map(|(exponent, _)| exponent.len()).max().unwrap_or(0)).rev() {
            ring.square(&mut power);
            ring.quadruple(&mut power, self.vector(|lane| digit(in_lane(items, lane).0, place, 1, 1)));
        }
        ring.leave(power)
    }

    /// This is the comb of Lim and Lee, with one table for each [`TEETH`] times [`SPACING`] bits of an exponent.
    fn powers_of_bases(
        &self,
        bases: &[BoxedUint],
        exponents: &[&[u8]],
        modulus: &Odd<BoxedUint>,
    ) -> Vec<Vec<BoxedUint>> {
        let mut ring = Ring::new(*self, vec![modulus; bases.len()]);
        let tables_for = |exponent: &&[u8]| (8 * exponent.len()).div_ceil(TEETH * SPACING);
        let mut tooth = ring.enter(bases);
        let count = exponents.iter().map(tables_for).max().unwrap_or(0);
        let tables = Vec::from_iter((0..count).map(|_| products(&mut ring, &mut tooth, TEETH, SPACING)));
        let (mut factor, read) = (tooth, Vec::from_iter(0..1 << TEETH));
        let mut powers = vec![Vec::new(); bases.len()];
        for exponent in exponents {
            let mut power = ring.one();
            for bit in (0..SPACING).rev() {
                ring.square(&mut power);
                for (place, table) in tables[..tables_for(exponent)].iter().enumerate() {
                    let digits = self.splat(digit(exponent, place * TEETH * SPACING + bit, TEETH, SPACING));
                    ring.look_up(&mut factor, table, digits, &read);
                    ring.multiply(&mut power, &factor);
                }
            }
            powers.iter_mut().zip(ring.leave(power)).for_each(|(known, power)| known.push(power));
        }
        powers
    }

    fn remainders(&self, number: &BoxedUint, moduli: &[&Odd<BoxedUint>]) -> Vec<BoxedUint> {
        let mut ring = Ring::new(*self, moduli.to_vec());
        let folded = ring.fold(number);
        ring.leave(folded)
    }
}

/// Returns the table for the [digits](digit) of this form, and squares `base` to the base of the next such digit.
fn products<I: Instructions>(
    ring: &mut Ring<'_, I>,
    base: &mut Number<I>,
    bits: usize,
    spacing: usize,
) -> Vec<Number<I>> {
    let mut table = vec![ring.one()];
    for _ in 0..bits {
        let known = table.len();
        table.push(base.clone());
        for place in 1..known {
            let mut product = table[place].clone();
            ring.multiply(&mut product, base);
            table.push(product);
        }
        (0..spacing).for_each(|_| ring.square(base));
    }
    table
}

/// Joins so many bits of an exponent, which are `spacing` apart. Those beyond its length are 0.
fn digit(exponent: &[u8], first: usize, bits: usize, spacing: usize) -> u64 {
    let bit = |place: usize| exponent.iter().nth_back(place / 8).map_or(0, |byte| (byte >> (place % 8)) & 1);
    (0..bits).fold(0, |digit, index| digit | (u64::from(bit(first + index * spacing)) << index))
}

/// Lanes without an item repeat the last one.
fn in_lane<T>(items: &[T], lane: usize) -> &T {
    &items[lane.min(items.len() - 1)]
}
