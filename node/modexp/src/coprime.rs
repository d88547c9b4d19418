//! Lehmer's greatest common divisor, for public numbers. That of crypto-bigint would take longer than the trial division
//! that it ends.

use crypto_bigint::{BoxedUint, Word};

/// The leading bits from which quotients are guessed. With their cofactors they fit an `i64`.
const LEADING_BITS: u32 = 62;

/// Returns whether two numbers of one width have no common factor. `larger` must not be the smaller.
pub(crate) fn are_coprime(mut larger: BoxedUint, mut smaller: BoxedUint) -> bool {
    while let Some(divisor) = smaller.as_nz_vartime() {
        let shift = larger.bit_width_vartime().saturating_sub(LEADING_BITS);
        let [first, second] = cofactors(leading(&larger, shift), leading(&smaller, shift));
        if first[1] == 0 {
            let rest = larger.rem_vartime(divisor);
            (larger, smaller) = (smaller, rest);
            continue;
        }
        let mut carries = [0; 2];
        let used = (shift + LEADING_BITS).div_ceil(Word::BITS) as usize;
        for (upper, lower) in larger.as_mut_words().iter_mut().zip(smaller.as_mut_words()).take(used) {
            for (carry, [left, right]) in carries.iter_mut().zip([first, second]) {
                *carry += i128::from(left) * i128::from(*upper) + i128::from(right) * i128::from(*lower);
            }
            [*upper, *lower] = carries.map(|sum| sum as Word);
            carries = carries.map(|sum| sum >> Word::BITS);
        }
    }
    larger == BoxedUint::one()
}

fn leading(number: &BoxedUint, shift: u32) -> i64 {
    let words = number.as_words().iter().skip((shift / Word::BITS) as usize).take((u128::BITS / Word::BITS) as usize);
    (words.rfold(0, |high, word| (high << Word::BITS) | u128::from(*word)) >> (shift % Word::BITS)) as i64
}

/// Runs Euclid's steps on leading bits, while their quotients are certain to be those of the whole numbers. Returns the
/// cofactors of the two numbers that these steps lead to.
fn cofactors(mut upper: i64, mut lower: i64) -> [[i64; 2]; 2] {
    let [mut first, mut second] = [[1, 0], [0, 1]];
    while let Some(quotient) = (upper + first[0]).checked_div(lower + second[0])
        && (upper + first[1]).checked_div(lower + second[1]) == Some(quotient)
    {
        (first, second) = (second, [first[0] - quotient * second[0], first[1] - quotient * second[1]]);
        (upper, lower) = (lower, upper - quotient * lower);
    }
    [first, second]
}
