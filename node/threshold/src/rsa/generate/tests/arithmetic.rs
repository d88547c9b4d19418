//! Edges of the arithmetic that whole attempts seldom meet.

use crypto_bigint::{BoxedUint, Resize as _, U512};

use super::network::{BITS, SIZE, number, parameters, play};
use super::thefts::rest;
use crate::rsa::generate::biprime::{Bases, has_jacobi_symbol_one};
use crate::rsa::generate::candidates::{STRIDE, offset};
use crate::rsa::generate::search::{LISTED_MAX, MAP_BYTES, encode_list};
use crate::rsa::generate::small_primes::has_small_factor;
use crate::rsa::number::{add_product, expand};

#[test]
fn products_match_crypto_bigint() {
    for (width, left, right) in [(512, 256, 256), (768, 768, 256), (768, 256, 768), (256, 64, 256), (128, 256, 256)] {
        let [mut sum, left, right] = [width, left, right].map(BoxedUint::max);
        let expected = (&left).resize_unchecked(width).wrapping_mul(&right).wrapping_add(&sum);
        add_product(&mut sum, left.as_limbs(), &right);
        assert_eq!(sum, expected);
    }
}

#[test]
fn trial_division_finds_factors_below_65536() {
    assert!((2..65_536).all(|factor| has_small_factor(&BoxedUint::from(factor * 65_537_u64))));
    assert!(!has_small_factor(&BoxedUint::from(65_539 * 65_537_u64)));
}

#[test]
fn offset_leaves_room_for_64_summands() {
    for byte in 0..32 {
        let largest = number(64 * STRIDE).shl(BITS / 2 - 24).wrapping_add(offset("gen-p0", &[byte; 32], SIZE, 64));
        assert_eq!(largest.bit_width(), BITS / 2);
    }
}

#[test]
fn a_full_list_marks_no_further_candidate() {
    let body = encode_list(SIZE, (0..100).map(|place| (place, number(1))));
    assert_eq!(body[..MAP_BYTES].iter().map(|byte| byte.count_ones() as usize).sum::<usize>(), LISTED_MAX);
}

#[test]
fn jacobi_symbols_are_those_of_crypto_bigint() {
    let drawn = (0..20).map(|byte| expand("test", &[&[byte]], BITS, BITS).shl(u32::from(byte) * 13));
    let values: Vec<_> = (0..20).map(number).chain(drawn).collect();
    let fixed = |value: &BoxedUint| U512::from_be_slice(&value.to_be_bytes());
    for modulus in values.iter().map(|value| value.bitor(&number(1))) {
        for value in &values {
            let symbol = fixed(value).jacobi_symbol_vartime(&fixed(&modulus).to_odd().expect("odd"));
            assert_eq!(has_jacobi_symbol_one(value, &modulus.to_odd().expect("odd")), symbol.is_one().to_bool());
        }
    }
}

#[test]
fn bases_are_squares_modulo_both_primes_or_neither() {
    let outcome = play(parameters(2, 3), 0, &mut |_| ());
    let (Bases(bases), primes) = (Bases::of(outcome.made[&1].0.key()), outcome.factors.expect("a key"));
    assert_eq!(bases.len(), 128);
    for base in bases {
        let [first, second] = primes.each_ref().map(|prime| {
            let modulus = prime.to_odd().expect("odd");
            warifu_modexp::power_vartime(&rest(base.as_integer(), prime), &prime.shr(1), &modulus) == number(1)
        });
        assert_eq!(first, second);
    }
}
