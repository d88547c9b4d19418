//! The choice between lanes and AWS-LC, for this processor and for each group of powers.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crypto_bigint::{BoxedUint, Odd, Resize as _};

use crate::coprime::are_coprime;
use crate::lanes::{self, BITS_MAX, Exponents, Lanes};
use crate::{Power, SecretExponent, power, power_vartime};

/// The stack that is overwritten after each group, because registers are saved there. It is several times what a group uses.
const STACK_WIPED_BYTES: usize = 16 * 1024;

/// One way to compute many powers. All give the same results.
#[derive(Clone, Copy)]
pub struct Kernel(Option<&'static dyn Lanes>);

impl Kernel {
    /// Returns the fastest kernel of this processor. For measurements, `WARIFU_KERNEL` may name another of [`Self::all`].
    #[must_use]
    pub fn chosen() -> Self {
        static CHOSEN: LazyLock<Kernel> = LazyLock::new(|| {
            let (all, named) = (Kernel::all(), std::env::var("WARIFU_KERNEL").unwrap_or_default());
            *all.iter().find(|kernel| kernel.name() == named).unwrap_or(&all[0])
        });
        *CHOSEN
    }

    /// Returns the kernels that run here, the fastest first: `ifma`, `avx2`, `aws-lc` and `emulated-ifma`.
    #[must_use]
    pub fn all() -> Vec<Self> {
        lanes::native().into_iter().map(Some).chain([None, Some(lanes::emulated())]).map(Self).collect()
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        self.0.map_or("aws-lc", Lanes::name)
    }

    /// Returns the number of powers that it computes at once.
    #[must_use]
    pub fn lanes(self) -> usize {
        self.0.map_or(1, Lanes::count)
    }

    /// Returns the fewest powers of one width for which lanes are faster than one power after the other.
    #[must_use]
    pub fn lanes_pay_from(self) -> usize {
        self.0.map_or(usize::MAX, Lanes::pays_from)
    }

    /// As [`power`] for each item, in order. The items may differ in everything.
    #[must_use]
    pub fn powers(self, items: &[Power<'_, SecretExponent>]) -> Vec<BoxedUint> {
        let together = |lanes: &dyn Lanes, places: &[usize]| {
            let group = places.iter().map(|place| items[*place].with_exponent(&items[*place].exponent.0[..]));
            lanes.powers(&Vec::from_iter(group), Exponents::Secret)
        };
        let alone = |place: usize| power(items[place].base, items[place].exponent, items[place].modulus);
        self.in_groups(items.iter().map(|item| item.modulus), together, alone)
    }

    /// As [`power_vartime`] for each item, in order.
    #[must_use]
    pub fn powers_vartime(self, items: &[Power<'_, BoxedUint>]) -> Vec<BoxedUint> {
        let together = |lanes: &dyn Lanes, places: &[usize]| {
            let bytes = Vec::from_iter(places.iter().map(|place| items[*place].exponent.to_be_bytes_trimmed_vartime()));
            let group = places.iter().zip(&bytes).map(|(place, bytes)| items[*place].with_exponent(&bytes[..]));
            lanes.powers(&Vec::from_iter(group), Exponents::Public)
        };
        let alone = |place: usize| power_vartime(items[place].base, items[place].exponent, items[place].modulus);
        self.in_groups(items.iter().map(|item| item.modulus), together, alone)
    }

    /// As [`Self::powers`] with the base 4, for exponents and their moduli.
    #[must_use]
    pub fn powers_of_four(self, items: &[(&SecretExponent, &Odd<BoxedUint>)]) -> Vec<BoxedUint> {
        let together = |lanes: &dyn Lanes, places: &[usize]| {
            lanes.powers_of_four(&Vec::from_iter(places.iter().map(|place| (&items[*place].0.0[..], items[*place].1))))
        };
        let alone = |place: usize| {
            let (exponent, modulus) = items[place];
            let four = BoxedUint::from(4_u8).resize_unchecked(modulus.bits_precision());
            power(&four.rem_vartime(modulus.as_nz_ref()), exponent, modulus)
        };
        self.in_groups(items.iter().map(|(_, modulus)| *modulus), together, alone)
    }

    /// Returns for each base its [`power`] by every exponent. That costs less than half of those powers.
    #[must_use]
    pub fn powers_of_bases(
        self,
        bases: &[BoxedUint],
        exponents: &[SecretExponent],
        modulus: &Odd<BoxedUint>,
    ) -> Vec<Vec<BoxedUint>> {
        let Some(lanes) = self.0.filter(|_| modulus.bits_precision() <= BITS_MAX) else {
            let powers = |base| exponents.iter().map(|exponent| power(base, exponent, modulus)).collect();
            return bases.iter().map(powers).collect();
        };
        let exponents = Vec::from_iter(exponents.iter().map(|exponent| &exponent.0[..]));
        let together = |group| wiping_stack(|| lanes.powers_of_bases(group, &exponents, modulus));
        bases.chunks(lanes.count()).flat_map(together).collect()
    }

    /// Returns for each modulus whether it has no factor in common with a number of any length. All of them are public.
    #[must_use]
    pub fn are_coprime(self, number: &BoxedUint, moduli: &[&Odd<BoxedUint>]) -> Vec<bool> {
        let together = |lanes: &dyn Lanes, places: &[usize]| {
            lanes.remainders(number, &Vec::from_iter(places.iter().map(|place| moduli[*place])))
        };
        let alone = |place: usize| number.rem_vartime(moduli[place].as_nz_ref());
        let remainders = self.in_groups(moduli.iter().copied(), together, alone).into_iter().zip(moduli);
        remainders.map(|(rest, modulus)| are_coprime(BoxedUint::clone(modulus), rest)).collect()
    }

    /// Computes the items of each width in groups, and those alone for which lanes are too narrow or do not pay. Both
    /// functions take the items' places.
    fn in_groups<'a>(
        self,
        moduli: impl Iterator<Item = &'a Odd<BoxedUint>>,
        together: impl Fn(&dyn Lanes, &[usize]) -> Vec<BoxedUint>,
        alone: impl Fn(usize) -> BoxedUint,
    ) -> Vec<BoxedUint> {
        let mut by_width = BTreeMap::<u32, Vec<usize>>::new();
        for (place, modulus) in moduli.enumerate() {
            by_width.entry(modulus.bits_precision()).or_default().push(place);
        }
        let mut results = Vec::new();
        for (width, places) in by_width {
            for group in places.chunks(self.lanes()) {
                let values = match self.0.filter(|lanes| width <= BITS_MAX && group.len() >= lanes.pays_from()) {
                    Some(lanes) => wiping_stack(|| together(lanes, group)),
                    None => group.iter().copied().map(&alone).collect(),
                };
                results.extend(group.iter().copied().zip(values));
            }
        }
        results.sort_by_key(|(place, _)| *place);
        results.into_iter().map(|(_, value)| value).collect()
    }
}

/// The work calls [`Lanes`] through a pointer, so its frames lie below this one.
fn wiping_stack<T>(work: impl FnOnce() -> T) -> T {
    let result = work();
    zeroize::zeroize_stack::<STACK_WIPED_BYTES>();
    result
}
