//! Integers of fixed width, and the two hash functions.

use crypto_bigint::{BoxedUint, Limb, NonZero};
use sha2_wiping::digest::Update;
use sha2_wiping::{Digest as _, Sha256, Sha512};
use zeroize::Zeroizing;

/// An integer that is wiped when it is dropped.
pub(super) type Secret = Zeroizing<BoxedUint>;

/// Returns zero in `width` bits, to which secrets are then added in place.
pub(super) fn zero(width: u32) -> Secret {
    Zeroizing::new(BoxedUint::zero_with_precision(width))
}

/// Adds a product to `sum`, modulo the width of `sum`. The time depends only on the widths, and no copy is made.
pub(super) fn add_product(sum: &mut BoxedUint, left: &[Limb], right: &(impl AsRef<[Limb]> + ?Sized)) {
    let (sum, right) = (sum.as_mut_limbs(), right.as_ref());
    for (place, factor) in left.iter().enumerate().take(sum.len()) {
        let row = &mut sum[place..];
        let (low, high) = row.split_at_mut(right.len().min(row.len()));
        let mut carry = Limb::ZERO;
        for (limb, other) in low.iter_mut().zip(right) {
            (*limb, carry) = factor.carrying_mul_add(*other, *limb, carry);
        }
        for limb in high {
            (*limb, carry) = limb.overflowing_add(carry);
        }
    }
}

/// Returns the remainder by a public divisor above 0. The time does not depend on `value`.
pub(super) fn remainder(value: &BoxedUint, divisor: u32) -> u32 {
    value.rem_limb(NonZero::new(Limb::from(divisor)).expect("the divisor is not zero")).0 as u32
}

/// Reads big-endian bytes into an integer of `width` bits. The caller knows that they fit.
pub(super) fn integer(bytes: &[u8], width: u32) -> BoxedUint {
    BoxedUint::from_be_slice_truncated(bytes, width)
}

/// Adds up public big-endian numbers modulo 2^`width`, for a whole number of limbs.
pub(super) fn public_sum(numbers: impl IntoIterator<Item = impl AsRef<[u8]>>, width: u32) -> BoxedUint {
    let mut sum = BoxedUint::zero_with_precision(width);
    numbers.into_iter().for_each(|bytes| sum.wrapping_add_assign(integer(bytes.as_ref(), width)));
    sum
}

/// Returns a big-endian number without its leading zero bytes, and its length in bits.
pub(super) fn significant(bytes: &[u8]) -> (&[u8], usize) {
    let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
    let bytes = &bytes[zeros..];
    (bytes, bytes.first().map_or(0, |first| 8 * bytes.len() - first.leading_zeros() as usize))
}

/// Appends the last `len` bytes, big-endian. The caller knows that the others are zero.
pub(super) fn append(out: &mut Vec<u8>, value: &BoxedUint, len: usize) {
    let bytes = Zeroizing::new(value.to_be_bytes());
    out.extend_from_slice(&bytes[bytes.len() - len..]);
}

fn absorb(hasher: &mut impl Update, tag: &str, fields: &[&[u8]]) {
    hasher.update(b"warifu-rsa-");
    hasher.update(tag.as_bytes());
    hasher.update(b"-v1\n");
    for field in fields {
        hasher.update(field);
    }
}

/// Returns the SHA-256 digest of `fields`, with `tag` for domain separation.
pub(super) fn hash(tag: &str, fields: &[&[u8]]) -> [u8; 32] {
    let mut hasher = Sha256::new();
    absorb(&mut hasher, tag, fields);
    // `finalize` would move the hasher, and leave an unwiped copy behind.
    hasher.finalize_reset().into()
}

/// A pseudorandom integer below 2^`bits`, in an integer of `width` bits: SHA-512 in counter mode.
pub(super) fn expand(tag: &str, fields: &[&[u8]], bits: u32, width: u32) -> Secret {
    let length = bits.div_ceil(8) as usize;
    let mut hasher = Sha512::new();
    let mut bytes = Zeroizing::new(vec![0_u8; length.next_multiple_of(64)].into_boxed_slice());
    for (counter, block) in (0_u32..).zip(bytes.as_chunks_mut::<64>().0) {
        absorb(&mut hasher, tag, fields);
        Update::update(&mut hasher, &counter.to_be_bytes());
        hasher.finalize_into_reset(block.into());
    }
    bytes[0] &= 0xff >> (bits.next_multiple_of(8) - bits);
    Zeroizing::new(integer(&bytes[..length], width))
}
