//! Seeds of the simulator, until an invariant breaks.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use anyhow::Context as _;
use clap::ValueEnum as _;
use serde::Deserialize;

use super::programs::Programs;
use super::weakening::BySeeds;

#[derive(Clone, Debug)]
pub(super) struct Broken {
    pub(super) seed: u64,
    pub(super) what: String,
}

/// Which seeds, how long each, and how many at once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Search {
    pub(super) first: u64,
    pub(super) end: u64,
    pub(super) seconds: u64,
    pub(super) threads: usize,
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
    search: Search,
) -> anyhow::Result<Option<Broken>> {
    let (next, is_found) = (AtomicU64::new(search.first), AtomicBool::new(false));
    let found = Mutex::new(BTreeMap::new());
    std::thread::scope(|scope| -> anyhow::Result<()> {
        let work = || -> anyhow::Result<()> {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= search.end || is_found.load(Ordering::Relaxed) {
                    return Ok(());
                }
                if let Some(what) = try_seed(programs, Some(weakening), by, seed, search.seconds)? {
                    is_found.store(true, Ordering::Relaxed);
                    found.lock().unwrap_or_else(PoisonError::into_inner).insert(seed, what);
                }
            }
        };
        let workers: Vec<_> = (0..search.threads.max(1)).map(|_| scope.spawn(work)).collect();
        workers.into_iter().try_for_each(|worker| worker.join().map_err(|_| anyhow::anyhow!("a worker panicked"))?)
    })?;
    let found = found.into_inner().unwrap_or_else(PoisonError::into_inner);
    Ok(found.into_iter().next().map(|(seed, what)| Broken { seed, what }))
}

/// Runs one seed. Where one invariant is meant, nothing else that breaks counts.
pub(super) fn try_seed(
    programs: &Programs,
    weakening: Option<&str>,
    by: &BySeeds,
    seed: u64,
    seconds: u64,
) -> anyhow::Result<Option<String>> {
    let focus = by.focus.0.to_possible_value().context("a focus has a name")?;
    let mut simulator = programs.simulator(weakening)?;
    simulator.args(["--iterations", "1", "--threads", "1", "--json", "--focus", focus.get_name()]);
    simulator.args(["--seed", &seed.to_string(), "--seconds", &seconds.to_string()]).stderr(Stdio::null());
    let output = simulator.output().context("the simulator does not run")?;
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
    use crate::simulate::Focus;

    #[test]
    fn only_the_invariant_that_is_meant_counts_where_one_is() {
        let broken = || ["no_share_in_raft_log", "nonce_used_at_most_once"].map(str::to_owned).into_iter();
        let by = |invariant: Option<&str>| BySeeds {
            focus: SeedFocus(Focus::Stops),
            invariant: invariant.map(str::to_owned),
        };
        assert_eq!(noticed(&by(None), broken()).as_deref(), Some("no_share_in_raft_log"));
        assert_eq!(noticed(&by(Some("nonce_used_at_most_once")), broken()).as_deref(), Some("nonce_used_at_most_once"));
        assert_eq!(noticed(&by(Some("t_minus_one_learn_nothing")), broken()), None);
    }
}
