//! Step 10: the test of Boneh and Franklin that p and q are prime.

use crypto_bigint::{BoxedUint, Odd};
use warifu_modexp::{Kernel, SecretExponent};

use super::rounds::{Bodies, Outgoing};
use super::search::Chosen;
use super::workers::{Workers, map, map_groups};
use super::{Abort, Check};
use crate::rsa::PublicKey;
use crate::rsa::group::{Element, Group};
use crate::rsa::number::expand;

/// The number of bases. A bad candidate passes each with probability 1/4 at most, as the crate's `README.md` proves.
const BASES: usize = 64;
/// The bases in one message. This bounds its length, and the time of a round.
pub(super) const BASES_PER_REVEAL: usize = 16;

/// The bases that the modulus has yet to pass.
pub(super) struct Bases(pub(super) Vec<Element>);

/// The test of the next [`BASES_PER_REVEAL`] bases.
pub(super) struct Test {
    pub(super) bases: Bases,
    /// Their powers by (N - 1)/4.
    expected: Vec<Element>,
}

impl Bases {
    pub(super) fn of(key: &PublicKey) -> Self {
        let (group, bytes, width) = (key.group(), key.modulus(), key.bits() + 128);
        let bases = (0..=u32::MAX)
            .map(|counter| expand("gen-base", &[&bytes, &counter.to_be_bytes()], width, width))
            .map(|drawn| drawn.rem_vartime(group.modulus().as_nz_ref()))
            .filter(|base| has_jacobi_symbol_one(base, group.modulus()));
        Self(bases.take(BASES).map(|base| group.element(base)).collect())
    }

    /// Returns this site's powers of the next bases. The public power is computed with them, to share their squarings.
    pub(super) fn test(self, chosen: &Chosen, workers: &dyn Workers) -> (Outgoing, Test) {
        let (group, length) = (chosen.key.group(), chosen.key.size().bytes());
        let exponents = chosen.candidates.exponents(chosen.index);
        let exponents = exponents.iter().map(|own| exponent(own, length / 2));
        let exponents = Vec::from_iter(exponents.chain([exponent(&quarter(group), length)]));
        let bases = Vec::from_iter(self.0[..BASES_PER_REVEAL].iter().map(|base| base.as_integer().clone()));
        let mut by_base = map_groups(workers, &bases, |bases| {
            let powers = Kernel::chosen().powers_of_bases(bases, &exponents, group.modulus()).into_iter();
            powers.map(|powers| Vec::from_iter(powers.into_iter().map(|power| group.element(power)))).collect()
        });
        let expected = by_base.iter_mut().map(|powers| powers.pop().expect("the public power is the last")).collect();
        let by_set = (0..exponents.len() - 1).flat_map(|set| by_base.iter().map(move |powers| powers[set].encode()));
        (Outgoing::Reveal(Vec::from_iter(by_set).concat()), Test { bases: self, expected })
    }
}

impl Test {
    /// Checks the powers of all sets, and returns the bases that remain, if any.
    pub(super) fn check(
        self,
        key: &PublicKey,
        revealed: &Bodies,
        workers: &dyn Workers,
    ) -> Result<Option<Bases>, Abort> {
        let Self { mut bases, expected } = self;
        let (group, length) = (key.group(), key.size().bytes());
        let passed = map(workers, BASES_PER_REVEAL, |place| {
            let powers: Option<Vec<_>> =
                revealed.iter().map(|powers| group.decode(&powers[place * length..][..length])).collect();
            powers.is_some_and(|powers| group.product(&powers) == expected[place])
        });
        Check::Biprime.require(!passed.contains(&false), [])?;
        bases.0.drain(..BASES_PER_REVEAL);
        Ok((!bases.0.is_empty()).then_some(bases))
    }
}

/// Returns (N - 1)/4.
pub(super) fn quarter(group: &Group) -> BoxedUint {
    group.modulus().as_ref().wrapping_shr_vartime(2)
}

/// Takes an f_B or a sum of them in half the length of N, and a number below N in its whole length.
pub(super) fn exponent(value: &BoxedUint, length: usize) -> SecretExponent {
    SecretExponent::new(value, length).expect("the summands leave room for each other")
}

/// Computes the Jacobi symbol of public numbers of equal width, by the binary algorithm. The function of crypto-bigint
/// would take about as long as the test's exponentiations.
pub(super) fn has_jacobi_symbol_one(value: &BoxedUint, modulus: &Odd<BoxedUint>) -> bool {
    let (mut upper, mut lower, mut is_negative) = (value.clone(), modulus.as_ref().clone(), false);
    while upper.as_words().iter().any(|word| *word != 0) {
        let twos = upper.trailing_zeros_vartime();
        upper.wrapping_shr_assign_vartime(twos);
        is_negative ^= twos % 2 == 1 && matches!(lower.as_words()[0] % 8, 3 | 5);
        if upper.as_words().iter().rev().lt(lower.as_words().iter().rev()) {
            is_negative ^= upper.as_words()[0] % 4 == 3 && lower.as_words()[0] % 4 == 3;
            std::mem::swap(&mut upper, &mut lower);
        }
        upper.wrapping_sub_assign(&lower);
    }
    !is_negative && lower == BoxedUint::one()
}
