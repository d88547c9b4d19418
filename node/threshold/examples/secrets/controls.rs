//! Planted faults. The trial fails unless a report names each of these functions.

use std::hint::black_box;

use crypto_bigint::BoxedUint;
use rand_core::RngCore as _;
use sha2::{Digest as _, Sha256};
use warifu_modexp::{Kernel, Power};

use crate::Outcome;
use crate::probe::Probe;

pub(crate) fn run(probe: &Probe) -> Outcome {
    let mut seed = [0; 32];
    probe.random(0).fill_bytes(&mut seed);
    // Real secrets are derived by hashing too.
    let secret = Sha256::digest(seed);
    planted_branch(&secret);
    planted_lookup(&secret);
    planted_copy(&secret);
    planted_growth(&secret);
    planted_lanes(&secret)?;
    planted_power(&secret)
}

#[inline(never)]
fn planted_branch(secret: &[u8]) {
    for step in 0..secret[0] {
        black_box(step);
    }
}

#[inline(never)]
fn planted_lookup(secret: &[u8]) {
    black_box(black_box(&[0_u8; 256])[usize::from(secret[0])]);
}

/// Branches inside AWS-LC.
#[inline(never)]
fn planted_power(secret: &[u8]) -> Outcome {
    let modulus = BoxedUint::max(2048).into_odd().into_option().ok_or("the modulus is even")?;
    let base = BoxedUint::from_be_slice_truncated(&[3], 2048);
    black_box(warifu_modexp::power_vartime(&base, &BoxedUint::from_be_slice_truncated(secret, 256), &modulus));
    Ok(())
}

/// Takes addresses from an exponent inside the kernel.
#[inline(never)]
fn planted_lanes(secret: &[u8]) -> Outcome {
    let modulus = BoxedUint::max(2048).into_odd().into_option().ok_or("the modulus is even")?;
    let base = BoxedUint::from_be_slice_truncated(&[3], 2048);
    // The highest byte is public, so the length of the exponent causes no report.
    let exponent = BoxedUint::from_be_slice_truncated(&[&[1], secret].concat(), 320);
    let item = || Power { base: &base, exponent: &exponent, modulus: &modulus };
    black_box(Kernel::chosen().powers_vartime(&[item(), item(), item()]));
    Ok(())
}

/// Frees the shortest copy that counts, unaligned and at the end of its block.
#[inline(never)]
fn planted_copy(secret: &[u8]) {
    black_box([&[0; 3], &secret[..8]].concat());
}

/// Leaves a copy behind only by growing.
#[inline(never)]
fn planted_growth(secret: &[u8]) {
    let mut copy = black_box(zeroize::Zeroizing::new(secret.to_vec()));
    copy.push(0);
}
