//! The fuzz target of the vector kernel: every kernel of this processor must agree with AWS-LC.

use crypto_bigint::{BoxedUint, Odd};
use warifu_modexp::{Kernel, Power, SecretExponent};

/// One more than the most lanes.
const ITEMS_MAX: usize = 9;
/// Further bits would only repeat the same steps.
const EXPONENT_BYTES: usize = 5;
/// One more than the widest modulus that lanes take.
const WORDS_MAX: usize = 49;

/// The first byte gives the width. Each item is a modulus and a base of that width, and an exponent.
pub(crate) fn powers(bytes: &[u8]) -> bool {
    let Some((words, rest)) = bytes.split_first() else { return false };
    let length = 8 * (1 + usize::from(*words) % WORDS_MAX);
    let items = Vec::from_iter(rest.chunks_exact(2 * length + EXPONENT_BYTES).take(ITEMS_MAX).map(Item::read));
    let Some(first) = items.first() else { return false };
    let results = |kernel: Kernel| {
        let public = items.iter().map(|Item { base, public, modulus, .. }| Power { base, exponent: public, modulus });
        let secret = items.iter().map(|Item { base, secret, modulus, .. }| Power { base, exponent: secret, modulus });
        let bases = Vec::from_iter(items.iter().map(|item| item.base.rem_vartime(first.modulus.as_nz_ref())));
        let number = BoxedUint::from_be_slice_vartime(rest);
        (
            kernel.powers_vartime(&Vec::from_iter(public)),
            kernel.powers(&Vec::from_iter(secret)),
            kernel.powers_of_four(&Vec::from_iter(items.iter().map(|item| (&item.secret, &item.modulus)))),
            kernel.powers_of_bases(&bases, std::slice::from_ref(&first.secret), &first.modulus),
            kernel.are_coprime(&number, &Vec::from_iter(items.iter().map(|item| &item.modulus))),
        )
    };
    let (reference, others): (Vec<_>, Vec<_>) = Kernel::all().into_iter().partition(|kernel| kernel.lanes() == 1);
    let expected = results(reference[0]);
    for kernel in others {
        assert_eq!(results(kernel), expected, "{}", kernel.name());
    }
    true
}

/// Returns narrow items, and the widest with all bits set.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let narrow = std::iter::once(1).chain((0..=u8::MAX).cycle().step_by(37).take(ITEMS_MAX * (32 + EXPONENT_BYTES)));
    let widest = [&[0xff; 384][..], &[0xff; 383], &[0xfe], &[0xff; EXPONENT_BYTES]].concat();
    vec![narrow.collect(), [vec![47], widest.repeat(3)].concat()]
}

struct Item {
    modulus: Odd<BoxedUint>,
    base: BoxedUint,
    public: BoxedUint,
    secret: SecretExponent,
}

impl Item {
    fn read(bytes: &[u8]) -> Self {
        let (numbers, exponent) = bytes.split_at(bytes.len() - EXPONENT_BYTES);
        let (modulus, base) = numbers.split_at(numbers.len() / 2);
        let [mut modulus, base, public] = [modulus, base, exponent].map(BoxedUint::from_be_slice_vartime);
        modulus.as_mut_words()[0] |= 1;
        let modulus = modulus.into_odd().expect("the lowest bit is set");
        let secret = SecretExponent::new(&public, EXPONENT_BYTES).expect("it was read from so many bytes");
        Self { base: base.rem_vartime(modulus.as_nz_ref()), modulus, public, secret }
    }
}
