//! Arithmetic modulo N, in which a number and its negative count as the same.
//!
//! The only element of small order that everybody knows is -1. Ignoring the sign prevents a liar from using it to alter
//! a part, an image or a proof.

use crypto_bigint::modular::{BoxedMontyForm, BoxedMontyParams};
use crypto_bigint::{
    BoxedUint, ConcatenatingMul as _, CtAssign as _, CtEq as _, CtLt as _, MontyForm, MontyMultiplier as _, Odd, Word,
};
use warifu_modexp::{Kernel, Power, SecretExponent};
use zeroize::Zeroizing;

use super::number::{Secret, append, integer};
use super::size::KeySize;

/// The public exponent of every key.
pub(super) const EXPONENT: u32 = 65537;

/// The smaller of a number modulo N and its negative. It stands for both.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Element(BoxedUint);

impl Element {
    pub(super) fn encode(&self) -> Box<[u8]> {
        self.0.to_be_bytes()
    }

    pub(super) const fn as_integer(&self) -> &BoxedUint {
        &self.0
    }
}

/// The numbers modulo N.
pub(super) struct Group {
    size: KeySize,
    modulus: Odd<BoxedUint>,
}

impl Group {
    /// `modulus` has the length and width of `size`.
    pub(super) const fn new(size: KeySize, modulus: Odd<BoxedUint>) -> Self {
        Self { size, modulus }
    }

    pub(super) const fn size(&self) -> KeySize {
        self.size
    }

    /// Returns the copy of N that the exponentiations use.
    pub(super) const fn modulus(&self) -> &Odd<BoxedUint> {
        &self.modulus
    }

    fn negative(&self, value: &BoxedUint) -> BoxedUint {
        self.modulus().as_ref().wrapping_sub(value)
    }

    /// Returns abs(`value`), for a `value` below N. Neither timing nor freed memory may reveal the dropped sign,
    /// because the sign of a secret power can tell whether the base is a square.
    pub(super) fn element(&self, mut value: BoxedUint) -> Element {
        let negative = Zeroizing::new(self.negative(&value));
        let is_above_half = negative.ct_lt(&value);
        value.ct_assign(&*negative, is_above_half);
        Element(value)
    }

    /// Decodes a received element, which must have as many bytes as N.
    pub(super) fn decode(&self, bytes: &[u8]) -> Option<Element> {
        let element = Element(integer(bytes, self.size.bits()));
        (bytes.len() == self.size.bytes() && self.contains(&element)).then_some(element)
    }

    /// Whether this is an element modulo this N: above 0 and below N/2.
    pub(super) fn contains(&self, Element(value): &Element) -> bool {
        let modulus = self.modulus().as_ref();
        value.bits_precision() == modulus.bits_precision()
            && value.is_nonzero().to_bool()
            && value < modulus
            && *value < self.negative(value)
    }

    /// Raises `base` to a share or a sum of shares, in constant time. The caller ensures that the exponent has at most
    /// X bits.
    pub(super) fn power(&self, base: &Element, share: &Secret) -> Element {
        self.power_of_length(base, share, self.size.share_bytes())
    }

    /// As [`Self::power`] for each item, in one computation. The items may be of different groups.
    pub(super) fn power_of_each(items: &[(&Self, &Element, &Secret)]) -> Vec<Element> {
        let exponents = Vec::from_iter(items.iter().map(|(group, _, share)| {
            SecretExponent::new(share, group.size.share_bytes()).expect("the length of the exponent was checked")
        }));
        let powers = Vec::from_iter(items.iter().zip(&exponents).map(|((group, base, _), exponent)| Power {
            base: &base.0,
            exponent,
            modulus: group.modulus(),
        }));
        items.iter().zip(Kernel::chosen().powers(&powers)).map(|((group, ..), power)| group.element(power)).collect()
    }

    /// As [`Self::power_vartime`] for each item, in one computation. The items may be of different groups.
    pub(super) fn power_of_each_vartime(items: &[(&Self, &Element, &BoxedUint)]) -> Vec<Element> {
        let powers = Vec::from_iter(items.iter().map(|&(group, base, exponent)| Power {
            base: &base.0,
            exponent,
            modulus: group.modulus(),
        }));
        let powers = Kernel::chosen().powers_vartime(&powers);
        items.iter().zip(powers).map(|((group, ..), power)| group.element(power)).collect()
    }

    /// As [`Self::power`], for exponents that the caller knows to fit into `length` bytes.
    pub(super) fn power_of_length(&self, base: &Element, exponent: &Secret, length: usize) -> Element {
        let exponent = SecretExponent::new(exponent, length).expect("the length of the exponent was checked");
        self.element(warifu_modexp::power(&base.0, &exponent, self.modulus()))
    }

    /// Raises `base` to a public exponent, in variable time.
    pub(super) fn power_vartime(&self, base: &Element, public: &BoxedUint) -> Element {
        self.element(warifu_modexp::power_vartime(&base.0, public, self.modulus()))
    }

    /// `value`^e, with its sign. `value` is below N.
    pub(super) fn public_power(&self, value: &BoxedUint) -> BoxedUint {
        warifu_modexp::power_vartime(value, &BoxedUint::from(EXPONENT), self.modulus())
    }

    /// Multiplies public elements, in variable time.
    pub(super) fn product<'a>(&self, factors: impl IntoIterator<Item = &'a Element>) -> Element {
        let mut product = BoxedUint::one_with_precision(self.size.bits());
        for Element(factor) in factors {
            product = product.concatenating_mul(factor).rem_vartime(self.modulus.as_nz_ref());
        }
        self.element(product)
    }

    /// Returns y or -y, encoded as a signature, if its e-th power is `x`.
    pub(super) fn root(&self, y: &Element, x: &Element) -> Option<Vec<u8>> {
        let power = self.public_power(&y.0);
        let root = if power == x.0 {
            y.0.clone()
        } else if self.negative(&power) == x.0 {
            self.negative(&y.0)
        } else {
            return None;
        };
        let mut signature = Vec::with_capacity(self.size.bytes());
        append(&mut signature, &root, self.size.bytes());
        Some(signature)
    }
}

/// The number of exponent bits that a [`Comb`] looks up at once.
const TEETH: u32 = 5;

/// A table for secret powers of one base, after Lim and Lee. It is faster than [`Group::power`] from about ten powers
/// on.
pub(super) struct Comb<'a> {
    group: &'a Group,
    /// Derived from the copy of N that the key's id covers, because a secret power under a corrupted modulus could
    /// reveal the exponent.
    parameters: BoxedMontyParams,
    /// Entry j is the product of base^(2^(i * spacing)) over the bits i of j.
    table: Vec<BoxedMontyForm>,
    spacing: u32,
}

impl<'a> Comb<'a> {
    /// Builds the table for exponents of at most `bits` bits.
    pub(super) fn new(group: &'a Group, base: &Element, bits: u32) -> Self {
        let spacing = bits.div_ceil(TEETH);
        let parameters = BoxedMontyParams::new_vartime(group.modulus.clone());
        let mut table = vec![BoxedMontyForm::one(&parameters)];
        let mut tooth = BoxedMontyForm::new(base.0.clone(), &parameters);
        for place in 0..TEETH {
            if place > 0 {
                tooth = (0..spacing).fold(tooth, |tooth, _| tooth.square());
            }
            let more: Vec<_> = table.iter().map(|entry| entry.mul(&tooth)).collect();
            table.extend(more);
        }
        Self { group, parameters, table, spacing }
    }

    /// Raises the base to `exponent`, in constant time.
    pub(super) fn power(&self, exponent: &BoxedUint) -> Element {
        let parameters = &self.parameters;
        let mut multiplier = <BoxedMontyForm as MontyForm>::Multiplier::from(parameters);
        let mut power = Zeroizing::new(BoxedMontyForm::one(parameters));
        let mut factor = power.clone();
        for place in (0..self.spacing).rev() {
            multiplier.square_assign(&mut power);
            let bits = (0..TEETH).map(|tooth| bit(exponent, place + tooth * self.spacing) << tooth);
            let wanted = bits.fold(0, |index, bit| index | bit);
            // Every entry is read, so that no address depends on the exponent.
            for (index, entry) in (0 as Word..).zip(&self.table) {
                factor.as_montgomery_mut().ct_assign(entry.as_montgomery(), index.ct_eq(&wanted));
            }
            multiplier.mul_assign(&mut power, &factor);
        }
        self.group.element(power.retrieve())
    }
}

/// Returns one bit of `value`. The position must be public.
fn bit(value: &BoxedUint, place: u32) -> Word {
    value.as_words().get((place / Word::BITS) as usize).map_or(0, |word| word >> (place % Word::BITS) & 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rsa::number::expand;

    #[test]
    fn a_comb_gives_the_powers_that_it_replaces() {
        for size in KeySize::ALL {
            let mut modulus = expand("test", &[b"modulus"], size.bits(), size.bits());
            modulus.as_mut_words()[0] |= 1;
            let group = Group::new(size, modulus.to_odd().expect("odd"));
            let base = group.element(integer(&[3], size.bits()));
            let bits = size.nonce_bits();
            let comb = Comb::new(&group, &base, bits);
            for exponent in 0..4_u8 {
                let exponent = expand("test", &[&[exponent]], if exponent == 0 { 1 } else { bits }, size.bits());
                assert!(comb.power(&exponent) == group.power_vartime(&base, &exponent));
            }
        }
    }
}
