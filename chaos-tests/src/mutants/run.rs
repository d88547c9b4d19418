//! Runs the weakenings one after the other.

use std::collections::btree_map::Entry as Slot;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::time::Instant;

use anyhow::{Context as _, bail};

use super::options::{By, Options};
use super::programs::{Programs, TestOutcome};
use super::report::{Entry, Notice, Report};
use super::seeds::{Broken, search, try_seed};
use super::tree::Tree;
use super::weakening::{BySeeds, SeedFocus, Test, Weakening, read_all};

pub fn run(options: &Options) -> anyhow::Result<Report> {
    let all = read_all()?;
    let rows = choose(&all, options)?;
    if options.copy {
        Tree::weakened(&all)?;
    }
    if options.list || options.copy {
        return Ok(Report::list(&rows));
    }
    let started = Instant::now();
    let tests: BTreeSet<&Test> = rows.iter().flat_map(|row| &row.tests).collect();
    let programs = tests.iter().map(|test| test.program.clone()).collect();
    let programs = Programs::build(&Tree::weakened(&all)?, &programs, rows.iter().any(|row| row.seeds.is_some()))?;
    for test in &tests {
        match programs.run(test, None)? {
            TestOutcome::Passed => {}
            TestOutcome::Failed(output) => bail!("without any weakening {} fails:\n{output}", test.describe()),
            TestOutcome::Hung => bail!("without any weakening {} does not finish", test.describe()),
        }
    }
    let (mut report, mut sound) = (Report::default(), Sound::default());
    for row in &rows {
        let entry = weaken(row, options, &programs, &mut sound)?;
        writeln!(std::io::stderr().lock(), "mutants: {}", entry.line())?;
        report.entries.push(entry);
    }
    report.sound_seeds = sound.values().filter(|broken| broken.is_none()).count();
    let unsound = |((focus, seed), broken): ((SeedFocus, u64), Option<String>)| {
        Some(format!("seed {seed} with focus {:?} violates {}", focus.0, broken?))
    };
    report.unsound = sound.into_iter().filter_map(unsound).collect();
    report.sound_tests = tests.len();
    report.seconds = started.elapsed().as_secs_f64();
    Ok(report)
}

/// The weakenings that the options name, with what is to notice them.
fn choose(all: &[Weakening], options: &Options) -> anyhow::Result<Vec<Weakening>> {
    let only = |row: &Weakening| match (options.about, options.by) {
        (Some(focus), _) => {
            let seeds = Some(BySeeds { focus: SeedFocus(focus), invariant: None });
            Weakening { seeds, tests: Vec::new(), ..row.clone() }
        }
        (None, None) => row.clone(),
        (None, Some(By::Seeds)) => Weakening { tests: Vec::new(), ..row.clone() },
        (None, Some(By::Tests)) => Weakening { seeds: None, ..row.clone() },
    };
    let mut rows: Vec<Weakening> =
        all.iter().map(only).filter(|row| row.seeds.is_some() || !row.tests.is_empty()).collect();
    if let Some(few) = options.few {
        let few = few.min(rows.len());
        let first = options.rotation.wrapping_mul(few).checked_rem(rows.len()).unwrap_or_default();
        rows.rotate_left(first);
        rows.truncate(few);
    }
    if options.only.is_empty() {
        return Ok(rows);
    }
    let named = |name: &String| {
        let known = all.iter().any(|row| row.name == *name);
        let missing = if known {
            "no weakening is to be detected by this method"
        } else {
            "--list names all weakenings; there is no"
        };
        rows.iter().find(|row| row.name == *name).cloned().with_context(|| format!("{missing} {name}"))
    };
    options.only.iter().map(named).collect()
}

/// What seeds break in a program that is not weakened: nothing, or they prove nothing.
type Sound = BTreeMap<(SeedFocus, u64), Option<String>>;

/// The first seed that breaks something for the weakening's sake.
fn find(
    row: &Weakening,
    by: &BySeeds,
    options: &Options,
    programs: &Programs,
    sound: &mut Sound,
) -> anyhow::Result<Option<Broken>> {
    let (mut first, end) = (options.seed, options.seed.saturating_add(options.seeds));
    while first < end {
        let Some(broken) = search(programs, &row.name, by, first..end, options)? else { break };
        let (focus, seed) = (by.focus, broken.seed);
        if let Slot::Vacant(unknown) = sound.entry((focus, seed)) {
            unknown.insert(try_seed(programs, None, &BySeeds { focus, invariant: None }, seed, options.seconds)?);
        }
        if sound[&(focus, seed)].is_none() {
            return Ok(Some(broken));
        }
        first = seed + 1;
    }
    Ok(None)
}

fn weaken(row: &Weakening, options: &Options, programs: &Programs, sound: &mut Sound) -> anyhow::Result<Entry> {
    let mut entry = Entry::new(row);
    if let Some(by) = &row.seeds {
        let started = Instant::now();
        let found = find(row, by, options, programs, sound)?;
        entry.seeds = Some(Notice {
            by: found.as_ref().map(|broken| broken.what.clone()),
            seed: found.as_ref().map(|broken| broken.seed),
            tried: found.as_ref().map_or(options.seeds, |broken| broken.seed - options.seed + 1),
            seconds: started.elapsed().as_secs_f64(),
        });
    }
    for test in &row.tests {
        let started = Instant::now();
        let outcome = programs.run(test, Some(&row.name))?;
        let by = (outcome != TestOutcome::Passed).then(|| test.describe());
        entry.tests.push(Notice { by, seed: None, tried: 1, seconds: started.elapsed().as_secs_f64() });
    }
    Ok(entry)
}
