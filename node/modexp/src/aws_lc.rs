//! The calls into AWS-LC. Every object lives within one call on one thread, and AWS-LC zeroizes the memory that it
//! frees.

use std::ffi::c_int;
use std::ptr::{self, NonNull};

use aws_lc_sys::{
    BIGNUM, BN_CTX, BN_CTX_free, BN_CTX_new, BN_MONT_CTX, BN_MONT_CTX_free, BN_MONT_CTX_new_for_modulus, BN_bin2bn,
    BN_bn2bin_padded, BN_free, BN_mod_exp_mont, BN_mod_exp_mont_consttime,
};
use crypto_bigint::{BoxedUint, Odd};
use zeroize::Zeroizing;

/// Result, base, exponent, modulus, scratch space, and the Montgomery context of the modulus.
type Exponentiation = unsafe extern "C" fn(
    *mut BIGNUM,
    *const BIGNUM,
    *const BIGNUM,
    *const BIGNUM,
    *mut BN_CTX,
    *const BN_MONT_CTX,
) -> c_int;

/// The time follows the number of bytes in `exponent`: `BN_bin2bn` keeps leading zeros, and nothing here trims them.
pub(crate) fn power(base: &BoxedUint, exponent: &[u8], modulus: &Odd<BoxedUint>) -> BoxedUint {
    exponentiate(BN_mod_exp_mont_consttime, base, exponent, modulus)
}

pub(crate) fn power_vartime(base: &BoxedUint, exponent: &BoxedUint, modulus: &Odd<BoxedUint>) -> BoxedUint {
    exponentiate(BN_mod_exp_mont, base, &exponent.to_be_bytes(), modulus)
}

fn exponentiate(function: Exponentiation, base: &BoxedUint, exponent: &[u8], modulus: &Odd<BoxedUint>) -> BoxedUint {
    // Detects the processor's features, once.
    aws_lc_sys::init();
    let bits = modulus.as_ref().bits_precision();
    let (result, base, exponent) = (number(&[]), number(&base.to_be_bytes()), number(exponent));
    let modulus = number(&modulus.as_ref().to_be_bytes());
    // SAFETY: The call has no preconditions.
    let scratch = Owned::new(unsafe { BN_CTX_new() }, BN_CTX_free);
    // SAFETY: Both objects are alive. The context copies the modulus and keeps no pointer to either.
    let montgomery = unsafe { BN_MONT_CTX_new_for_modulus(modulus.as_ptr(), scratch.as_ptr()) };
    let montgomery = Owned::new(montgomery, BN_MONT_CTX_free);

    // SAFETY: `function` is one of the two above. All six objects are alive, distinct and used by this thread alone,
    // and `montgomery` was made of `modulus`. AWS-LC checks the values itself.
    let status = unsafe {
        function(
            result.as_ptr(),
            base.as_ptr(),
            exponent.as_ptr(),
            modulus.as_ptr(),
            scratch.as_ptr(),
            montgomery.as_ptr(),
        )
    };
    assert_eq!(status, 1, "the base is below the modulus, and AWS-LC has memory");

    // The caller may publish a power only up to its sign.
    let mut bytes = Zeroizing::new(vec![0; bits as usize / 8]);
    // SAFETY: `result` is alive, and the call writes at most `bytes.len()` bytes.
    let status = unsafe { BN_bn2bin_padded(bytes.as_mut_ptr(), bytes.len(), result.as_ptr()) };
    assert_eq!(status, 1, "a power is below the modulus");
    BoxedUint::from_be_slice_truncated(&bytes, bits)
}

/// Copies a big-endian number.
fn number(bytes: &[u8]) -> Owned<BIGNUM> {
    // SAFETY: The call reads `bytes.len()` bytes and keeps no pointer to them. Null asks it for a new object.
    Owned::new(unsafe { BN_bin2bn(bytes.as_ptr(), bytes.len(), ptr::null_mut()) }, BN_free)
}

/// An object that AWS-LC allocated, with the function that frees it.
struct Owned<T> {
    pointer: NonNull<T>,
    free: unsafe extern "C" fn(*mut T),
}

impl<T> Owned<T> {
    /// `pointer` is what an allocating call has just returned.
    fn new(pointer: *mut T, free: unsafe extern "C" fn(*mut T)) -> Self {
        Self { pointer: NonNull::new(pointer).expect("AWS-LC has memory and takes numbers of this length"), free }
    }

    const fn as_ptr(&self) -> *mut T {
        self.pointer.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: Each call of `new` in this file pairs a new object with its own `free`, and nothing else frees it.
        unsafe { (self.free)(self.as_ptr()) }
    }
}
