//! Modular exponentiation for threshold RSA.
//!
//! AWS-LC computes a single power twice as fast as crypto-bigint, but `aws-lc-rs` does not offer the call, so this crate
//! wraps it. On Windows, where no site runs, crypto-bigint does that work. Several powers go to the [`Kernel`], which
//! computes one in each lane of a vector register.
//!
//! Nothing is kept between calls. Each takes its own copy of the modulus, so a caller that has just checked its copy has
//! checked the one that is used.

#[cfg(not(windows))]
#[expect(unsafe_code, reason = "calls AWS-LC")]
mod aws_lc;
mod coprime;
mod kernel;
#[cfg(test)]
mod kernel_tests;
mod lanes;
#[cfg(any(windows, test))]
mod portable;

use crypto_bigint::{BoxedUint, Odd};
use zeroize::{ZeroizeOnDrop, Zeroizing};

#[cfg(not(windows))]
use crate::aws_lc as backend;
pub use crate::kernel::Kernel;
#[cfg(windows)]
use crate::portable as backend;

/// An exponent whose value must not show in timing or memory access. Its length is fixed when it is made and is public.
///
/// # Security
/// It is wiped when it is dropped, and cannot be printed, copied or given to [`power_vartime`].
pub struct SecretExponent(Zeroizing<Vec<u8>>);

impl ZeroizeOnDrop for SecretExponent {}

impl SecretExponent {
    /// Takes `value` in exactly `length` bytes, leading zeros included. `length` must not depend on a secret.
    ///
    /// Returns `None` if the value does not fit, or its type is narrower than `length`.
    #[must_use]
    pub fn new(value: &BoxedUint, length: usize) -> Option<Self> {
        let bytes = Zeroizing::new(value.to_be_bytes());
        let (excess, kept) = bytes.split_at(bytes.len().checked_sub(length)?);
        (excess.iter().fold(0, |any, byte| any | byte) == 0).then(|| Self(Zeroizing::new(kept.to_vec())))
    }
}

/// `base` to a secret power, as wide as `modulus`. The time depends only on the lengths of modulus and exponent.
///
/// # Panics
/// `base` is not below `modulus` or not as wide, the modulus has more than 16,384 bits, or memory runs out.
#[must_use]
pub fn power(base: &BoxedUint, exponent: &SecretExponent, modulus: &Odd<BoxedUint>) -> BoxedUint {
    backend::power(base, &exponent.0, modulus)
}

/// `base` to a public power, as wide as `modulus`. The time shows the exponent.
///
/// # Panics
/// As [`power`].
#[must_use]
pub fn power_vartime(base: &BoxedUint, exponent: &BoxedUint, modulus: &Odd<BoxedUint>) -> BoxedUint {
    backend::power_vartime(base, exponent, modulus)
}

/// One of several powers that are computed together. Base and modulus are public.
pub struct Power<'a, Exponent: ?Sized> {
    pub base: &'a BoxedUint,
    pub exponent: &'a Exponent,
    pub modulus: &'a Odd<BoxedUint>,
}

impl<'a, Exponent> Power<'a, Exponent> {
    const fn with_exponent(&self, exponent: &'a [u8]) -> Power<'a, [u8]> {
        Power { base: self.base, exponent, modulus: self.modulus }
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha20Rng;
    use rand_core::{RngCore as _, SeedableRng as _};

    use super::*;

    fn number(bytes: &[u8], bits: u32) -> BoxedUint {
        BoxedUint::from_be_slice(bytes, bits).expect("it fits")
    }

    #[test]
    fn powers_are_those_of_crypto_bigint() {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let mut random = |length: usize| {
            let mut bytes = vec![0; length];
            rng.fill_bytes(&mut bytes);
            bytes
        };
        for (bits, length) in [(2048, 147), (3072, 211), (4096, 275)] {
            let size = bits as usize / 8;
            let mut modulus = random(size);
            modulus[0] |= 0x80;
            modulus[size - 1] |= 1;
            let modulus = number(&modulus, bits).to_odd().expect("odd");
            let largest = modulus.as_ref().wrapping_sub(BoxedUint::one());
            let bases = [number(&[0], bits), number(&[1], bits), number(&random(size - 1), bits), largest];
            for exponent in [vec![0], vec![1], random(length - 3), vec![0xff; length]] {
                let exponent = number(&exponent, bits);
                let secret = SecretExponent::new(&exponent, length).expect("it fits");
                for base in &bases {
                    let expected = portable::power(base, &secret.0, &modulus);
                    assert_eq!(power(base, &secret, &modulus).to_be_bytes(), expected.to_be_bytes());
                    assert_eq!(power_vartime(base, &exponent, &modulus).to_be_bytes(), expected.to_be_bytes());
                }
                assert_eq!(
                    power(&bases[2], &secret, &modulus),
                    portable::power_vartime(&bases[2], &exponent, &modulus)
                );
            }
        }
    }

    #[test]
    fn a_secret_exponent_is_never_trimmed_or_cut() {
        let length = |bytes: &[u8], length| SecretExponent::new(&number(bytes, 2048), length).map(|made| made.0.len());
        assert_eq!(length(&[1], 147), Some(147));
        assert_eq!(length(&[0xff; 147], 147), Some(147));
        assert_eq!(length(&[1; 148], 147), None);
        assert_eq!(length(&[1], 257), None);
    }

    #[cfg(not(windows))]
    #[test]
    #[should_panic(expected = "the base is below the modulus")]
    fn a_base_that_is_not_reduced_gives_no_result() {
        let modulus = number(&[7], 64).to_odd().expect("odd");
        let _ = power_vartime(&number(&[7], 64), &number(&[2], 64), &modulus);
    }
}
