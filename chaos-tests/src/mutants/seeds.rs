//! Seeds of the simulator, until an invariant breaks.

use std::ops::Range;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use anyhow::Context as _;
use serde::Deserialize;

use super::options::Options;
use super::programs::Programs;
use super::weakening::BySeeds;
use crate::command::value_name;

#[derive(Clone, Debug)]
pub(super) struct Broken {
    pub(super) seed: u64,
    pub(super) what: String,
}

/// What is read of the simulator's report.
#[derive(Debug, Deserialize)]
struct Simulated {
    failures: Vec<Failure>,
}

#[derive(Debug, Deserialize)]
struct Failure {
    violations: Vec<Violation>,
}

#[derive(Debug, Deserialize)]
struct Violation {
    invariant: String,
}

/// Runs seeds until one breaks what is meant; gives the first of those that did.
pub(super) fn search(
    programs: &Programs,
    weakening: &str,
    by: &BySeeds,
    seeds: Range<u64>,
    options: &Options,
) -> anyhow::Result<Option<Broken>> {
    let threads = options.threads.unwrap_or_else(warifu_measure::processors);
    let (next, is_found) = (AtomicU64::new(seeds.start), AtomicBool::new(false));
    let work = || loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= seeds.end || is_found.load(Ordering::Relaxed) {
            return anyhow::Ok(None);
        }
        if let Some(what) = try_seed(programs, Some(weakening), by, seed, options.seconds)? {
            is_found.store(true, Ordering::Relaxed);
            return Ok(Some(Broken { seed, what }));
        }
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads.max(1)).map(|_| scope.spawn(work)).collect();
        let found =
            workers.into_iter().map(|worker| worker.join().map_err(|_| anyhow::anyhow!("a worker panicked"))?);
        Ok(found.collect::<anyhow::Result<Vec<_>>>()?.into_iter().flatten().min_by_key(|broken| broken.seed))
    })
}

/// Runs one seed. Where one invariant is meant, nothing else that breaks counts.
pub(super) fn try_seed(
    programs: &Programs,
    weakening: Option<&str>,
    by: &BySeeds,
    seed: u64,
    seconds: u64,
) -> anyhow::Result<Option<String>> {
    let mut simulator = programs.simulator(weakening)?;
    simulator.args(["--iterations", "1", "--threads", "1", "--json", "--focus", &value_name(by.focus.0)]);
    simulator.args(["--seed", &seed.to_string(), "--seconds", &seconds.to_string()]).stderr(Stdio::null());
    let output = simulator.output().context("cannot run the simulator")?;
    let report: Simulated =
        serde_json::from_slice(&output.stdout).with_context(|| format!("seed {seed} has no report"))?;
    let broken =
        report.failures.into_iter().flat_map(|failure| failure.violations).map(|violation| violation.invariant);
    Ok(noticed(by, broken))
}

/// The first of these that broke and is meant.
fn noticed(by: &BySeeds, mut broken: impl Iterator<Item = String>) -> Option<String> {
    broken.find(|broken| by.invariant.as_ref().is_none_or(|meant| meant == broken))
}

#[cfg(test)]
mod tests {
    use super::super::weakening::SeedFocus;
    use super::*;
    use warifu_simulator::Focus;

    #[test]
    fn only_the_invariant_that_is_meant_counts_where_one_is() {
        let broken = || ["no_secret_in_the_clear", "nonce_used_at_most_once"].map(str::to_owned).into_iter();
        let by = |invariant: Option<&str>| BySeeds {
            focus: SeedFocus(Focus::Stops),
            invariant: invariant.map(str::to_owned),
        };
        assert_eq!(noticed(&by(None), broken()).as_deref(), Some("no_secret_in_the_clear"));
        assert_eq!(noticed(&by(Some("nonce_used_at_most_once")), broken()).as_deref(), Some("nonce_used_at_most_once"));
        assert_eq!(noticed(&by(Some("t_minus_one_learn_nothing")), broken()), None);
    }
}
