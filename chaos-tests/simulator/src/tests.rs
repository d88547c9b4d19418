//! A few seeds in every test run, and the proof that a seed determines its run.

use crate::run_seed;

/// Virtual time with faults: short, since these tests run unoptimised.
const SAFETY_MILLIS: u64 = 8_000;

#[test]
fn invariants_hold_for_sample_seeds() {
    let mut signed = 0;
    for seed in 1..=3 {
        let outcome = run_seed(seed, SAFETY_MILLIS, None).expect("a run can be set up");
        assert!(outcome.violations.is_empty(), "seed {seed}: {:#?}\n{}", outcome.violations, outcome.last.join("\n"));
        signed += outcome.counters.signed;
    }
    assert!(signed > 10, "{signed} signatures: the workload does nothing");
}

#[test]
fn seed_determines_facts() {
    let hash = |seed| run_seed(seed, 5_000, None).expect("a run can be set up").hash;
    assert_eq!(hash(7), hash(7));
    assert_ne!(hash(7), hash(8));
}
