//! Every kernel of this processor against AWS-LC's single powers, on seeded numbers that include the extreme ones.

use crypto_bigint::{BoxedUint, ConcatenatingMul as _, Gcd as _, Odd, Resize as _};
use rand_chacha::ChaCha20Rng;
use rand_core::{RngCore as _, SeedableRng as _};

use crate::{Kernel, Power, SecretExponent, power_vartime};

/// They include the widest that lanes take, one that they leave to AWS-LC, and those that just fill their tiles.
const WIDTHS: [u32; 8] = [64, 256, 512, 832, 1024, 2048, 3072, 3136];
/// The kinds of numbers. It is coprime to the numbers of lanes, so each kind comes into each lane.
const KINDS: usize = 7;

struct Numbers(ChaCha20Rng);

impl Numbers {
    fn new(seed: u32) -> Self {
        Self(ChaCha20Rng::seed_from_u64(seed.into()))
    }

    fn random(&mut self, bits: u32) -> BoxedUint {
        let mut bytes = vec![0; bits as usize / 8];
        self.0.fill_bytes(&mut bytes);
        BoxedUint::from_be_slice_truncated(&bytes, bits)
    }

    fn of_kind(&mut self, kind: usize, bits: u32) -> BoxedUint {
        let (one, ones) = (BoxedUint::one_with_precision(bits), BoxedUint::max(bits));
        let place = self.0.next_u32() % bits;
        match kind % KINDS {
            0 => BoxedUint::zero_with_precision(bits),
            1 => one,
            2 => ones,
            3 => one.shl(bits - 1),
            4 => ones.bitxor(&one.shl(place)),
            5 => self.random(bits).shr(place),
            _ => self.random(bits),
        }
    }

    fn modulus(&mut self, kind: usize, bits: u32) -> Odd<BoxedUint> {
        self.of_kind(kind, bits).bitor(&BoxedUint::one_with_precision(bits)).into_odd().expect("odd")
    }

    /// Large numbers become N - 1 and its neighbours.
    fn base(&mut self, kind: usize, modulus: &Odd<BoxedUint>) -> BoxedUint {
        let base = self.of_kind(kind, modulus.bits_precision());
        if base < *modulus.as_ref() {
            return base;
        }
        modulus.as_ref().wrapping_sub(BoxedUint::one()).wrapping_sub(base.not().rem_vartime(modulus.as_nz_ref()))
    }

    /// Exponents differ in length, and are short enough for hundreds of cases.
    fn exponent(&mut self, kind: usize) -> (BoxedUint, SecretExponent) {
        let length = 1 + self.0.next_u32() % 16;
        let value = self.of_kind(kind, 128).shr(128 - 8 * length);
        (value.clone(), SecretExponent::new(&value, length as usize).expect("it fits"))
    }
}

struct Case {
    base: BoxedUint,
    exponent: (BoxedUint, SecretExponent),
    modulus: Odd<BoxedUint>,
}

fn assert_powers_agree(cases: &[Case]) {
    let expected = |base: &dyn Fn(&Case) -> BoxedUint| {
        Vec::from_iter(cases.iter().map(|case| power_vartime(&base(case), &case.exponent.0, &case.modulus)))
    };
    let four = |Case { modulus, .. }: &Case| BoxedUint::from(4_u8).rem_vartime(modulus.as_nz_ref());
    let (powers, powers_of_four) = (expected(&|case| case.base.clone()), expected(&four));
    let public = cases.iter().map(|Case { base, exponent, modulus }| Power { base, exponent: &exponent.0, modulus });
    let secret = cases.iter().map(|Case { base, exponent, modulus }| Power { base, exponent: &exponent.1, modulus });
    let (public, secret) = (Vec::from_iter(public), Vec::from_iter(secret));
    let of_four = Vec::from_iter(secret.iter().map(|item| (item.exponent, item.modulus)));
    for kernel in Kernel::all() {
        assert_eq!(kernel.powers_vartime(&public), powers, "{}", kernel.name());
        assert_eq!(kernel.powers(&secret), powers, "{}", kernel.name());
        assert_eq!(kernel.powers_of_four(&of_four), powers_of_four, "{}", kernel.name());
    }
}

fn case(numbers: &mut Numbers, bits: u32, [modulus, base, exponent]: [usize; 3]) -> Case {
    let modulus = numbers.modulus(modulus, bits);
    Case { base: numbers.base(base, &modulus), exponent: numbers.exponent(exponent), modulus }
}

#[test]
fn every_kind_of_modulus_base_and_exponent_gives_the_power_of_aws_lc_in_every_lane() {
    for bits in WIDTHS {
        let mut numbers = Numbers::new(bits);
        // Narrow numbers meet in all combinations, and wide ones in all pairs.
        let count = if bits <= 256 { KINDS.pow(3) } else { 8 * KINDS };
        let kinds =
            (0..count).map(|place| [place, place + place / KINDS, place + 2 * (place / KINDS) + place / KINDS.pow(2)]);
        assert_powers_agree(&Vec::from_iter(kinds.map(|kinds| case(&mut numbers, bits, kinds))));
    }
}

#[test]
fn groups_of_any_size_and_mixed_widths_keep_their_order() {
    let mut numbers = Numbers::new(1);
    for count in 0..20 {
        let widths = (0..count).map(|place| if place % 3 == 1 { 128 } else { 192 });
        assert_powers_agree(&Vec::from_iter(widths.map(|bits| case(&mut numbers, bits, [KINDS - 1; 3]))));
    }
}

#[test]
fn exponents_as_long_as_the_modulus_give_the_powers_of_aws_lc() {
    let mut numbers = Numbers::new(2);
    let mut long = |kind| {
        let value = numbers.of_kind(kind, 2048);
        let exponent = (value.clone(), SecretExponent::new(&value, 256).expect("it fits"));
        Case { exponent, ..case(&mut numbers, 2048, [kind, KINDS - 1, 0]) }
    };
    assert_powers_agree(&[2, 3, 4, 6].map(&mut long));
}

#[test]
fn shared_squarings_give_the_powers_of_aws_lc() {
    for (bits, kind) in (0..KINDS).map(|kind| (192, kind)).chain([(3072, 2), (3136, 2)]) {
        let mut numbers = Numbers::new(bits + kind as u32);
        let modulus = numbers.modulus(kind, bits);
        let bases = Vec::from_iter((0..9).map(|kind| numbers.base(kind, &modulus)));
        // Their lengths lie on both sides of one table's 32 bytes.
        let lengths = [1, 8, 32, 33, 31, 64, 65].into_iter().enumerate();
        let (values, exponents): (Vec<_>, Vec<_>) = lengths
            .map(|(kind, length)| (numbers.of_kind(kind, 576).shr(576 - 8 * length), length as usize))
            .map(|(value, length)| (value.clone(), SecretExponent::new(&value, length).expect("it fits")))
            .unzip();
        let powers = |base| Vec::from_iter(values.iter().map(|value| power_vartime(base, value, &modulus)));
        let expected = Vec::from_iter(bases.iter().map(powers));
        for kernel in Kernel::all() {
            assert_eq!(kernel.powers_of_bases(&bases, &exponents, &modulus), expected, "{}", kernel.name());
        }
    }
}

#[test]
fn common_factors_are_those_of_crypto_bigint() {
    let mut found = [0; 2];
    for (bits, kind) in WIDTHS.into_iter().flat_map(|bits| (0..KINDS).map(move |kind| (bits, kind))) {
        let mut numbers = Numbers::new(bits + kind as u32);
        let factor = numbers.random(bits).shr(bits / 2).bitor(&BoxedUint::one_with_precision(bits));
        let multiple =
            numbers.random(bits).shr(bits / 2).bitor(&BoxedUint::one_with_precision(bits)).wrapping_mul(&factor);
        let mut moduli = Vec::from_iter((0..KINDS).map(|kind| numbers.modulus(kind, bits)));
        moduli.push(multiple.into_odd().expect("odd"));
        let number = numbers.of_kind(kind, 2 * bits + 64).concatenating_mul(&factor);
        let is_coprime = |modulus: &Odd<BoxedUint>| {
            let rest = number.rem_vartime(modulus.as_nz_ref()).resize_unchecked(bits);
            modulus.as_ref().gcd_vartime(&rest) == BoxedUint::one()
        };
        let expected = Vec::from_iter(moduli.iter().map(is_coprime));
        expected.iter().for_each(|is_coprime| found[usize::from(*is_coprime)] += 1);
        for kernel in Kernel::all() {
            assert_eq!(kernel.are_coprime(&number, &Vec::from_iter(&moduli)), expected, "{}", kernel.name());
        }
    }
    assert!(found.iter().all(|count| *count > 100), "{found:?}");
}
