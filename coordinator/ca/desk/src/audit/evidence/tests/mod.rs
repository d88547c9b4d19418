//! Tests of the verifier. `prove` is tested against real clusters, with the CLI.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod absence;
mod changes;
mod formats;
mod story;
mod strict;
mod verdicts;

use story::Story;

use super::{Evidence, Verdict, Verification, verify};

fn verified(story: &Story, evidence: &Evidence) -> Verification {
    verify(&evidence.to_bytes(), &story.document(), &story.world.genesis)
}

/// Returns the names of the checks that have this verdict.
fn named(verification: &Verification, verdict: Verdict) -> Vec<&str> {
    verification.checks.iter().filter(|check| check.verdict == verdict).map(|check| check.name.as_str()).collect()
}
