//! The same exponentiations with crypto-bigint: for Windows, and as the tests' reference.

use crypto_bigint::modular::{BoxedMontyForm, BoxedMontyParams};
use crypto_bigint::{BoxedUint, Odd};
use zeroize::Zeroizing;

pub(crate) fn power(base: &BoxedUint, exponent: &[u8], modulus: &Odd<BoxedUint>) -> BoxedUint {
    let bits = 8 * exponent.len() as u32;
    let exponent = Zeroizing::new(BoxedUint::from_be_slice_truncated(exponent, bits));
    Zeroizing::new(form(base, modulus).pow_bounded_exp(&exponent, bits)).retrieve()
}

pub(crate) fn power_vartime(base: &BoxedUint, exponent: &BoxedUint, modulus: &Odd<BoxedUint>) -> BoxedUint {
    form(base, modulus).pow_bounded_exp(exponent, exponent.bit_width_vartime()).retrieve()
}

fn form(base: &BoxedUint, modulus: &Odd<BoxedUint>) -> BoxedMontyForm {
    BoxedMontyForm::new(base.clone(), &BoxedMontyParams::new_vartime(modulus.clone()))
}
