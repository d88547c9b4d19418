//! Edges of the arithmetic that whole attempts seldom meet.

use crypto_bigint::{BoxedUint, Resize as _, U512};

use super::network::{BITS, SIZE, is_prime, number, parameters, play};
use super::thefts::rest;
use crate::rsa::KeySize;
use crate::rsa::generate::OneThread;
use crate::rsa::generate::biprime::{Bases, has_jacobi_symbol_one};
use crate::rsa::generate::candidates::{STRIDE, offset};
use crate::rsa::generate::search::{LISTED_MAX, MAP_BYTES, encode_list};
use crate::rsa::generate::site::Step;
use crate::rsa::generate::small_primes::without_small_factors;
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
fn trial_division_finds_the_factors_below_its_bound() {
    // Every small number is tried, and those around the bounds of the stages.
    let around = [16, 18, 20, 21].into_iter().flat_map(|bits| (1 << bits) - 60..(1 << bits) + 60);
    let factors = Vec::from_iter((3..2000).chain(around).filter(|factor| factor % 2 == 1).map(number));
    let large_prime = number(1).shl(127) - number(1);
    for (size, bits) in [(SIZE, 16), (KeySize::Rsa2048, 20), (KeySize::Rsa3072, 21)] {
        let moduli = factors.iter().map(|factor| factor.wrapping_mul(&large_prime).into_odd().expect("odd"));
        let kept = without_small_factors(size, moduli.collect(), &OneThread).into_iter().map(|(place, _)| place);
        let expected =
            (0..factors.len()).filter(|place| factors[*place].bit_width() > bits && is_prime(&factors[*place]));
        assert_eq!(Vec::from_iter(kept), Vec::from_iter(expected));
    }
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
    assert_eq!(bases.len(), 64);
    for base in bases {
        let [first, second] = primes.each_ref().map(|prime| {
            let modulus = prime.to_odd().expect("odd");
            warifu_modexp::power_vartime(&rest(base.as_integer(), prime), &prime.shr(1), &modulus) == number(1)
        });
        assert_eq!(first, second);
    }
}

/// A search that loses pairs still makes good keys, only more slowly, so the keys themselves would not show it.
#[test]
fn search_passes_over_no_pair_of_primes() {
    for seed in 0..8 {
        let mut has_chosen = false;
        play(parameters(3, 5), seed, &mut |turn| {
            let (1, "triple", Step::Triple(chosen)) = (turn.site, turn.name, &turn.state.step) else { return };
            let is_pair = |index: &u32| turn.observer.factors(&chosen.candidates.offsets, *index).iter().all(is_prime);
            assert_eq!((0..=chosen.index).find(is_pair), Some(chosen.index), "seed {seed}");
            has_chosen = true;
        });
        assert!(has_chosen, "seed {seed}");
    }
}
