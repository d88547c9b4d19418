//! The instructions of x86-64.
//!
//! Each `unsafe` block here needs only that the processor has the instructions. `self` shows that, because the two
//! types are made by their `detect` alone.

use std::arch::asm;
use std::arch::x86_64::*;
use std::mem::transmute;

use super::instructions::Instructions;

/// Four lanes. The instruction multiplies 32 bits. With 28, the 220 products of a column of RSA-3072 fit an unsigned lane.
#[derive(Clone, Copy)]
pub(crate) struct Avx2(());

impl Avx2 {
    pub(crate) fn detect() -> Option<&'static Self> {
        is_x86_feature_detected!("avx2").then_some(&Self(()))
    }
}

impl Instructions for Avx2 {
    type Vector = __m256i;
    const NAME: &'static str = "avx2";
    const LANES: usize = 4;
    const LIMB_BITS: u32 = 28;
    const PAYS_FROM: usize = 3;
    const TAKES_DIFFERENCES: bool = true;

    #[inline(always)]
    fn enable<T>(self, work: impl FnOnce() -> T) -> T {
        #[target_feature(enable = "avx2")]
        fn with_avx2<T>(work: impl FnOnce() -> T) -> T {
            // This aligns the stack, so that no saved register straddles two cache lines.
            std::hint::black_box(_mm256_setzero_si256());
            work()
        }
        // SAFETY: The processor has AVX2.
        unsafe { with_avx2(work) }
    }

    #[inline(always)]
    fn vector(self, lane: impl Fn(usize) -> u64) -> __m256i {
        // SAFETY: Both types are 256 bits of any value.
        unsafe { transmute::<[u64; 4], __m256i>(std::array::from_fn(lane)) }
    }

    #[inline(always)]
    fn lane(self, vector: __m256i, lane: usize) -> u64 {
        // SAFETY: Both types are 256 bits of any value.
        unsafe { transmute::<__m256i, [u64; 4]>(vector)[lane] }
    }

    #[inline(always)]
    fn add(self, left: __m256i, right: __m256i) -> __m256i {
        // SAFETY: The processor has AVX2.
        unsafe { _mm256_add_epi64(left, right) }
    }

    #[inline(always)]
    fn subtract(self, left: __m256i, right: __m256i) -> __m256i {
        // SAFETY: The processor has AVX2.
        unsafe { _mm256_sub_epi64(left, right) }
    }

    #[inline(always)]
    fn limb(self, sum: __m256i) -> __m256i {
        let mask = self.splat((1 << Self::LIMB_BITS) - 1);
        // SAFETY: The processor has AVX2.
        unsafe { _mm256_and_si256(sum, mask) }
    }

    #[inline(always)]
    fn carry(self, sum: __m256i) -> __m256i {
        // SAFETY: The processor has AVX2.
        unsafe { _mm256_srli_epi64::<{ Self::LIMB_BITS as i32 }>(sum) }
    }

    #[inline(always)]
    fn add_low(self, sum: __m256i, left: __m256i, right: __m256i) -> __m256i {
        // SAFETY: The processor has AVX2.
        self.add(sum, unsafe { _mm256_mul_epi32(left, right) })
    }

    /// The whole product stays in its column.
    #[inline(always)]
    fn add_high(self, sum: __m256i, _: __m256i, _: __m256i) -> __m256i {
        sum
    }

    #[inline(always)]
    fn select(self, digits: __m256i, wanted: u64, equal: __m256i, other: __m256i) -> __m256i {
        // SAFETY: The processor has AVX2.
        let mask = unsafe { _mm256_cmpeq_epi64(digits, self.splat(wanted)) };
        // SAFETY: The processor has AVX2.
        unsafe { _mm256_blendv_epi8(other, equal, mask) }
    }

    #[inline(always)]
    fn in_order(self, value: __m256i) -> __m256i {
        // SAFETY: The processor has AVX2.
        unsafe { computed_here(value) }
    }
}

#[inline]
#[target_feature(enable = "avx2")]
fn computed_here(mut value: __m256i) -> __m256i {
    // SAFETY: The assembly is only a comment. It does not say `nomem`, so that no load moves across it.
    unsafe { asm!("/* {0} */", inout(ymm_reg) value, options(nostack, preserves_flags)) };
    value
}

/// Eight lanes, with AVX-512's multiplication of 52 bits.
#[derive(Clone, Copy)]
pub(crate) struct Ifma(());

impl Ifma {
    pub(crate) fn detect() -> Option<&'static Self> {
        (is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512ifma")).then_some(&Self(()))
    }
}

impl Instructions for Ifma {
    type Vector = __m512i;
    const NAME: &'static str = "ifma";
    const LANES: usize = 8;
    const LIMB_BITS: u32 = 52;
    const PAYS_FROM: usize = 2;
    const TAKES_DIFFERENCES: bool = false;

    #[inline(always)]
    fn enable<T>(self, work: impl FnOnce() -> T) -> T {
        #[target_feature(enable = "avx512f,avx512ifma")]
        fn with_ifma<T>(work: impl FnOnce() -> T) -> T {
            work()
        }
        // SAFETY: The processor has AVX-512 with IFMA.
        unsafe { with_ifma(work) }
    }

    #[inline(always)]
    fn vector(self, lane: impl Fn(usize) -> u64) -> __m512i {
        // SAFETY: Both types are 512 bits of any value.
        unsafe { transmute::<[u64; 8], __m512i>(std::array::from_fn(lane)) }
    }

    #[inline(always)]
    fn lane(self, vector: __m512i, lane: usize) -> u64 {
        // SAFETY: Both types are 512 bits of any value.
        unsafe { transmute::<__m512i, [u64; 8]>(vector)[lane] }
    }

    #[inline(always)]
    fn add(self, left: __m512i, right: __m512i) -> __m512i {
        // SAFETY: The processor has AVX-512.
        unsafe { _mm512_add_epi64(left, right) }
    }

    #[inline(always)]
    fn subtract(self, left: __m512i, right: __m512i) -> __m512i {
        // SAFETY: The processor has AVX-512.
        unsafe { _mm512_sub_epi64(left, right) }
    }

    #[inline(always)]
    fn limb(self, sum: __m512i) -> __m512i {
        let mask = self.splat((1 << Self::LIMB_BITS) - 1);
        // SAFETY: The processor has AVX-512.
        unsafe { _mm512_and_si512(sum, mask) }
    }

    #[inline(always)]
    fn carry(self, sum: __m512i) -> __m512i {
        // SAFETY: The processor has AVX-512.
        unsafe { _mm512_srli_epi64::<{ Self::LIMB_BITS }>(sum) }
    }

    #[inline(always)]
    fn add_low(self, sum: __m512i, left: __m512i, right: __m512i) -> __m512i {
        // SAFETY: The processor has IFMA.
        unsafe { _mm512_madd52lo_epu64(sum, left, right) }
    }

    #[inline(always)]
    fn add_high(self, sum: __m512i, left: __m512i, right: __m512i) -> __m512i {
        // SAFETY: The processor has IFMA.
        unsafe { _mm512_madd52hi_epu64(sum, left, right) }
    }

    #[inline(always)]
    fn select(self, digits: __m512i, wanted: u64, equal: __m512i, other: __m512i) -> __m512i {
        // SAFETY: The processor has AVX-512.
        let mask = unsafe { _mm512_cmpeq_epi64_mask(digits, self.splat(wanted)) };
        // SAFETY: The processor has AVX-512.
        let equal = unsafe { loaded(equal) };
        // SAFETY: The processor has AVX-512.
        unsafe { _mm512_mask_blend_epi64(mask, other, equal) }
    }
}

/// Forces a value into a register. The compiler would otherwise load a table's entry under the mask of a secret digit, and
/// a processor need not touch memory for lanes that are masked out.
#[inline]
#[target_feature(enable = "avx512f")]
fn loaded(mut value: __m512i) -> __m512i {
    // SAFETY: The assembly is only a comment.
    unsafe { asm!("/* {0} */", inout(zmm_reg) value, options(pure, nomem, nostack, preserves_flags)) };
    value
}
