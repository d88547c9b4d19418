//! The vector instructions that the kernel needs, and a stand-in that runs on any processor.

use zeroize::Zeroize;

/// Operations on lanes of 64 bits. None may branch on its operands, or take a time that depends on them.
///
/// A value of such a type shows that this processor has the instructions.
pub(crate) trait Instructions: Copy + Sync {
    type Vector: Copy + Zeroize;
    const NAME: &'static str;
    const LANES: usize;
    /// The bits of a number that one lane holds. The rest of the lane leaves room for sums of products.
    const LIMB_BITS: u32;
    /// The fewest powers for which one group is faster than AWS-LC's single ones.
    const PAYS_FROM: usize;
    /// True if [`Self::add_low`] keeps all of a product, and also multiplies twice a difference of limbs, with its sign.
    const TAKES_DIFFERENCES: bool;

    /// Does the work with these instructions enabled. It must be inlined, or each of them becomes a call.
    fn enable<T>(self, work: impl FnOnce() -> T) -> T;

    fn vector(self, lane: impl Fn(usize) -> u64) -> Self::Vector;

    fn lane(self, vector: Self::Vector, lane: usize) -> u64;

    fn add(self, left: Self::Vector, right: Self::Vector) -> Self::Vector;

    fn subtract(self, left: Self::Vector, right: Self::Vector) -> Self::Vector;

    /// Returns the lowest [`Self::LIMB_BITS`].
    fn limb(self, sum: Self::Vector) -> Self::Vector;

    /// Returns the bits above the [limb](Self::limb).
    fn carry(self, sum: Self::Vector) -> Self::Vector;

    /// Adds the part of a product of limbs that stays in its column.
    fn add_low(self, sum: Self::Vector, left: Self::Vector, right: Self::Vector) -> Self::Vector;

    /// Adds the rest of that product, which belongs to the next column.
    fn add_high(self, sum: Self::Vector, left: Self::Vector, right: Self::Vector) -> Self::Vector;

    /// Returns `equal` in the lanes in which `digits` is `wanted`, and `other` in the rest.
    fn select(self, digits: Self::Vector, wanted: u64, equal: Self::Vector, other: Self::Vector) -> Self::Vector;

    /// Keeps the compiler from moving work across this value. With few registers, its own order would push sums into memory.
    #[inline(always)]
    fn in_order(self, value: Self::Vector) -> Self::Vector {
        value
    }

    #[inline(always)]
    fn splat(self, value: u64) -> Self::Vector {
        self.vector(|_| value)
    }
}

/// AVX-512 IFMA in ordinary integers. It tests that form of the kernel on other processors, and under Valgrind.
#[derive(Clone, Copy)]
pub(crate) struct EmulatedIfma;

impl EmulatedIfma {
    /// Like the instruction, it ignores the bits above a limb.
    fn product(self, left: [u64; 8], right: [u64; 8], lane: usize) -> u128 {
        u128::from(self.limb(left)[lane]).wrapping_mul(self.limb(right)[lane].into())
    }
}

impl Instructions for EmulatedIfma {
    type Vector = [u64; 8];
    const NAME: &'static str = "emulated-ifma";
    const LANES: usize = 8;
    const LIMB_BITS: u32 = 52;
    const PAYS_FROM: usize = 2;
    const TAKES_DIFFERENCES: bool = false;

    fn enable<T>(self, work: impl FnOnce() -> T) -> T {
        work()
    }

    fn vector(self, lane: impl Fn(usize) -> u64) -> [u64; 8] {
        std::array::from_fn(lane)
    }

    fn lane(self, vector: [u64; 8], lane: usize) -> u64 {
        vector[lane]
    }

    fn add(self, left: [u64; 8], right: [u64; 8]) -> [u64; 8] {
        self.vector(|lane| left[lane].wrapping_add(right[lane]))
    }

    fn subtract(self, left: [u64; 8], right: [u64; 8]) -> [u64; 8] {
        self.vector(|lane| left[lane].wrapping_sub(right[lane]))
    }

    fn limb(self, sum: [u64; 8]) -> [u64; 8] {
        self.vector(|lane| sum[lane] & ((1 << Self::LIMB_BITS) - 1))
    }

    fn carry(self, sum: [u64; 8]) -> [u64; 8] {
        self.vector(|lane| sum[lane] >> Self::LIMB_BITS)
    }

    fn add_low(self, sum: [u64; 8], left: [u64; 8], right: [u64; 8]) -> [u64; 8] {
        self.add(sum, self.limb(self.vector(|lane| self.product(left, right, lane) as u64)))
    }

    fn add_high(self, sum: [u64; 8], left: [u64; 8], right: [u64; 8]) -> [u64; 8] {
        self.add(sum, self.vector(|lane| (self.product(left, right, lane) >> Self::LIMB_BITS) as u64))
    }

    fn select(self, digits: [u64; 8], wanted: u64, equal: [u64; 8], other: [u64; 8]) -> [u64; 8] {
        use crypto_bigint::{CtEq as _, CtSelect as _};
        self.vector(|lane| other[lane].ct_select(&equal[lane], digits[lane].ct_eq(&wanted)))
    }
}
