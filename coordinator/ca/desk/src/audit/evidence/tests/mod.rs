//! Tests of the verifier, and of `prove` on archives. The CLI tests it against running clusters.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod absence;
// These tests write an archive, which only a node does, and no node runs on Windows.
#[cfg(unix)]
mod archived;
mod changes;
mod formats;
mod handovers;
mod status_sources;
mod story;
mod strict;
mod verdicts;

use story::Story;

use super::{Evidence, ReportVerdict, Verification, verify};

fn verified(story: &Story, evidence: &Evidence) -> Verification {
    verify(&evidence.to_bytes(), &story.document(), &story.world.genesis)
}

/// Returns the names of the checks that have this verdict.
fn named(verification: &Verification, verdict: ReportVerdict) -> Vec<&str> {
    verification.checks.iter().filter(|check| check.verdict == verdict).map(|check| check.name.as_str()).collect()
}
