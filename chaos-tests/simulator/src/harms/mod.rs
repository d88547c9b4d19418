//! `harms`: SECURITY.md's table of harms as a seeded search on the production cores, in one process.
//!
//! A group that is one member short of a row (`table`) writes every kind of order (`orders`) and sends it through the
//! `doors` of a cluster, while honest officers and sites follow the script of one of the `stages`. After each move that
//! takes effect, the `judge` looks for every harm that the table denies that group. As controls, the full group of each
//! row must reach its harm by the same search. Some seeds also run a sequence in which the coordinator lies with OCSP
//! `answers`.

mod answers;
mod cast;
mod cluster;
mod doors;
mod judge;
mod orders;
mod recovery;
mod renewal;
mod report;
mod second_enrolment;
mod sequence;
mod stages;
mod table;
#[cfg(test)]
mod tests;

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use clap::Parser;
use warifu_measure::outcome::Progress;
use warifu_testkit::SeedTree;

pub use report::Report;
use report::{Control, Counts, Finding};
use sequence::Case;
use stages::{SIZES, Scenes, Size, Stage};
use table::{Group, Harm, LEGACY_ROWS, ROWS, shortfalls};

use crate::plan::Origin;

/// A control fails if this many sequences do not reach its harm.
const CONTROL_SEQUENCES_MAX: u64 = 100;
/// The search ends at this many findings, which are enough to look at.
const FINDINGS_MAX: usize = 5;
/// One seed in so many also runs a sequence of [`answers`].
const SEEDS_PER_ANSWERS: u64 = 10;
/// The sequences between two lines of progress.
const PROGRESS_SEQUENCES: u64 = 500;

/// Search the production cores for a group that can do more than SECURITY.md's table of harms admits.
///
/// A sequence depends only on its seed and the binary. The exit code is 1 if a group does such a harm, or if the full
/// group of a row does not reach its own.
#[derive(Debug, Clone, Parser)]
#[command(after_help = "Examples:\n  chaos harms --iterations 5000\n  chaos harms --seed 4711 --iterations 1")]
pub struct Options {
    /// First seed. Default: derived from the clock, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Number of consecutive seeds, each with one sequence.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..))]
    pub iterations: u64,
    /// Print the report as one JSON object.
    #[arg(long)]
    pub json: bool,
}

/// Runs the search and the controls.
///
/// # Errors
/// When the cores refuse to set up an honest cluster.
pub fn run(options: &Options) -> Result<Report> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() * 1_000;
    let mut scenes = Scenes::default();
    let mut report = search(&mut scenes, options.seed.unwrap_or(now), options.iterations)?;
    for size in SIZES {
        report.controls.extend(controls(&mut scenes, size)?);
    }
    Ok(report)
}

fn search(scenes: &mut Scenes, first_seed: u64, iterations: u64) -> Result<Report> {
    let mut report = Report { first_seed, ..Report::default() };
    while report.sequences < iterations && report.findings.len() < FINDINGS_MAX {
        let seed = first_seed.wrapping_add(report.sequences);
        let case = case_of(seed);
        let found = case.search(scenes, SeedTree::new(seed).rng("moves", 0), &mut report.counts);
        let mut findings = vec![(found, case.group, case.stage)];
        if seed.is_multiple_of(SEEDS_PER_ANSWERS) {
            let found = answers::search(scenes, case.size, SeedTree::new(seed).rng("answers", 0), &mut report.counts);
            findings.push((found, Group::default(), Stage::InService));
        }
        for (found, group, stage) in findings {
            if let Some((harm, steps)) = found.with_context(|| format!("seed {seed}"))? {
                let replay = format!("chaos harms --seed {seed} --iterations 1");
                report.findings.push(Finding { harm, group, size: case.size, stage, steps, replay });
            }
        }
        report.sequences += 1;
        if report.sequences.is_multiple_of(PROGRESS_SEQUENCES) {
            Progress("harms").tell(&format!("{} of {iterations} seeds from {first_seed}", report.sequences))?;
        }
    }
    Ok(report)
}

/// Returns the case of a seed. Consecutive seeds go through every shortfall, in every stage, at both sizes.
fn case_of(seed: u64) -> Case {
    let shortfalls = shortfalls();
    let place = seed % shortfalls.len() as u64;
    let turn = place + seed / shortfalls.len() as u64;
    let stages = Stage::ALL.len() as u64;
    let size = SIZES[(turn / stages % SIZES.len() as u64) as usize];
    let (row, missing) = shortfalls[place as usize];
    // No other stage has a handover.
    let stage = if row.stage == Stage::Renewal { row.stage } else { Stage::ALL[(turn % stages) as usize] };
    let group = row.group_without(missing, size, &mut SeedTree::new(seed).rng("group", 0));
    let is_promised = |harm: &Harm| stage != Stage::Unconverted || *harm == Harm::LearnKey;
    let watched = Harm::ALL.into_iter().filter(is_promised).filter(|harm| !group.may(*harm, size)).collect();
    Case { size, stage, origin: stage.origin(), group, watched }
}

fn controls(scenes: &mut Scenes, size: Size) -> Result<Vec<Control>> {
    let rows = ROWS.iter().map(|row| (row, false)).chain(LEGACY_ROWS.iter().map(|row| (row, true)));
    let mut controls = Vec::new();
    for (row, is_legacy) in rows {
        let origin = if is_legacy { Origin::Legacy5 } else { row.stage.origin() };
        let case = Case { size, stage: row.stage, origin, group: row.group(size), watched: vec![row.harm] };
        let reached_after = sequences_to_harm(scenes, &case, CONTROL_SEQUENCES_MAX)?;
        controls.push(Control { harm: row.harm, who: row.who, size, is_legacy, reached_after });
    }
    Ok(controls)
}

fn sequences_to_harm(scenes: &mut Scenes, case: &Case, limit: u64) -> Result<Option<u64>> {
    for seed in 1..=limit {
        if case.search(scenes, SeedTree::new(seed).rng("moves", 0), &mut Counts::default())?.is_some() {
            return Ok(Some(seed));
        }
    }
    Ok(None)
}
