//! Trial division of public numbers, in stages. Each stage costs more for a number, and gets fewer of them.

use std::ops::Range;
use std::sync::LazyLock;

use crypto_bigint::{BoxedUint, Odd, WideWord, Word};
use warifu_modexp::Kernel;

use super::workers::{Workers, map, map_groups};
use crate::rsa::KeySize;

/// The primes below this remove five candidates in six, most of them after a few divisions.
const FIRST_BOUND: usize = 1 << 10;

/// The primes of the first stage in ascending runs, so that one long division serves a whole run.
static RUNS: LazyLock<Vec<Run>> = LazyLock::new(|| runs(2..FIRST_BOUND));
/// The products of the primes of each further stage.
static PRODUCTS: [LazyLock<BoxedUint>; 3] = [
    LazyLock::new(|| product(&runs(FIRST_BOUND..1 << 16))),
    LazyLock::new(|| product(&runs(1 << 16..1 << 20))),
    LazyLock::new(|| product(&runs(1 << 20..1 << 21))),
];

/// Primes whose product fits a word.
struct Run {
    product: Word,
    primes: Vec<Word>,
}

/// Removes the moduli that have a prime factor below 2^20, or below 2^21 at 3072 bits. A further prime would cost more
/// than the powers that it saves. The moduli keep their places and order.
pub(super) fn without_small_factors(
    size: KeySize,
    moduli: Vec<Odd<BoxedUint>>,
    workers: &dyn Workers,
) -> Vec<(usize, Odd<BoxedUint>)> {
    let stages = match size.bits() {
        ..2048 => 1,
        2048 => 2,
        _ => 3,
    };
    let mut kept = Vec::from_iter(moduli.into_iter().enumerate());
    let mut passed = map(workers, kept.len(), |place| !has_factor_in_runs(&kept[place].1)).into_iter();
    kept.retain(|_| passed.next() == Some(true));
    for product in &PRODUCTS[..stages] {
        let moduli = Vec::from_iter(kept.iter().map(|(_, modulus)| modulus));
        let mut passed = map_groups(workers, &moduli, |group| Kernel::chosen().are_coprime(product, group)).into_iter();
        kept.retain(|_| passed.next() == Some(true));
    }
    kept
}

fn has_factor_in_runs(number: &BoxedUint) -> bool {
    RUNS.iter().any(|Run { product, primes }| {
        let divide =
            |rest: WideWord, word: &Word| (rest << Word::BITS | WideWord::from(*word)) % WideWord::from(*product);
        let rest = number.as_words().iter().rev().fold(0, divide) as Word;
        primes.iter().any(|prime| rest.is_multiple_of(*prime))
    })
}

fn runs(range: Range<usize>) -> Vec<Run> {
    let mut is_composite = vec![false; range.end];
    for factor in 2..=range.end.isqrt() {
        if !is_composite[factor] {
            (factor * factor..range.end).step_by(factor).for_each(|multiple| is_composite[multiple] = true);
        }
    }
    let mut runs: Vec<Run> = Vec::new();
    for prime in range.filter(|number| !is_composite[*number]).map(|prime| prime as Word) {
        match runs.last_mut() {
            Some(run) if run.product.checked_mul(prime).is_some() => {
                run.product *= prime;
                run.primes.push(prime);
            }
            _ => runs.push(Run { product: prime, primes: vec![prime] }),
        }
    }
    runs
}

/// The multiplication of crypto-bigint is recursive, and would overflow a thread's stack at these lengths.
fn product(runs: &[Run]) -> BoxedUint {
    let mut words: Vec<Word> = vec![1];
    for run in runs {
        let mut carry = 0;
        for word in &mut words {
            (*word, carry) = word.carrying_mul(run.product, carry);
        }
        words.extend((carry != 0).then_some(carry));
    }
    BoxedUint::from_words(words)
}
