//! Times the kernel with exponents of all zeros and of all ones, because Valgrind cannot run AVX-512.

use std::hint::black_box;
use std::time::Instant;

use crypto_bigint::BoxedUint;
use warifu_modexp::{Kernel, Power, SecretExponent};

use crate::Outcome;

const BITS: u32 = 2048;
const EXPONENT_BYTES: usize = 147;
/// The two exponents alternate, so that both meet the same changes of the processor's speed.
const PAIRS: usize = 300;
const DIFFERENCE_MAX: f64 = 0.02;

#[expect(clippy::print_stdout, reason = "the trial shows these figures")]
pub(crate) fn run() -> Outcome {
    let kernel = Kernel::chosen();
    let modulus = BoxedUint::max(BITS).into_odd().into_option().ok_or("the modulus is even")?;
    let base = BoxedUint::from_be_slice_truncated(&[0xa7; 255], BITS);
    let public = [0, 0xff].map(|byte| BoxedUint::from_be_slice_truncated(&[byte; EXPONENT_BYTES], BITS));
    let secret = public.iter().map(|value| SecretExponent::new(value, EXPONENT_BYTES)).collect::<Option<Vec<_>>>();
    let secret = secret.ok_or("an exponent is too long")?;
    let (lanes, base, modulus) = (0..kernel.lanes(), &base, &modulus);

    let control = ratio(|which| {
        kernel.powers_vartime(&Vec::from_iter(lanes.clone().map(|_| Power { base, exponent: &public[which], modulus })))
    });
    println!("{}: the control with public exponents takes {control:.3} times as long with ones", kernel.name());
    if (control - 1.0).abs() <= DIFFERENCE_MAX {
        return Err("the control shows no difference, so a real one would be missed too".into());
    }
    let powers = ratio(|which| {
        kernel.powers(&Vec::from_iter(lanes.clone().map(|_| Power { base, exponent: &secret[which], modulus })))
    });
    let of_four = ratio(|which| kernel.powers_of_four(&vec![(&secret[which], modulus); kernel.lanes()]));
    let bases = vec![base.clone(); kernel.lanes()];
    let of_bases = ratio(|which| kernel.powers_of_bases(&bases, &secret[which..=which], modulus));
    for (name, ratio) in [("powers", powers), ("powers_of_four", of_four), ("powers_of_bases", of_bases)] {
        println!("{}: {name} takes {ratio:.3} times as long with ones", kernel.name());
        if (ratio - 1.0).abs() > DIFFERENCE_MAX {
            return Err(format!("the time of {name} depends on the exponent").into());
        }
    }
    Ok(())
}

/// Returns the time of the work with the second exponent, over that with the first. Other programs only add time, so it
/// compares the ends of the fastest tenths.
#[expect(clippy::disallowed_methods, reason = "this program measures the library")]
fn ratio<T>(work: impl Fn(usize) -> T) -> f64 {
    let time = |which| {
        let started = Instant::now();
        black_box(work(black_box(which)));
        started.elapsed()
    };
    let (zeros, ones): (Vec<_>, Vec<_>) = (0..PAIRS).map(|_| (time(0), time(1))).unzip();
    let [zeros, ones] = [zeros, ones].map(|mut times| *times.select_nth_unstable(PAIRS / 10).1);
    ones.div_duration_f64(zeros)
}
