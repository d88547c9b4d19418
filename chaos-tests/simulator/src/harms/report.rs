//! What a search tried and found.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use warifu_measure::outcome::Outcome;

use super::answers;
use super::doors::Door;
use super::orders::Kind;
use super::stages::{Size, Stage};
use super::table::{Group, Harm};

/// The result of `harms`.
#[derive(Default, Serialize)]
pub struct Report {
    pub(super) first_seed: u64,
    /// The sequences of groups that are one member short. The controls are not counted here, or in `counts`.
    pub(super) sequences: u64,
    #[serde(flatten)]
    pub(super) counts: Counts,
    pub(super) controls: Vec<Control>,
    pub(super) findings: Vec<Finding>,
}

#[derive(Default, PartialEq, Eq, Debug, Serialize)]
pub(super) struct Counts {
    pub(super) stages: BTreeMap<Stage, BTreeMap<Door, Tally>>,
    pub(super) kinds: BTreeMap<Kind, Tally>,
    pub(super) honest_steps: Tally,
    /// The moves of the coordinator that lies with OCSP answers.
    pub(super) answers: BTreeMap<answers::Move, Tally>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize)]
pub(super) struct Tally {
    pub(super) tried: u64,
    pub(super) applied: u64,
}

/// A group that must reach its harm.
#[derive(Serialize)]
pub(super) struct Control {
    pub(super) harm: Harm,
    pub(super) who: &'static str,
    pub(super) size: Size,
    pub(super) is_legacy: bool,
    /// The number of sequences that it took; absent if the harm was not reached.
    pub(super) reached_after: Option<u64>,
}

/// A harm that the table does not admit.
#[derive(Serialize)]
pub(super) struct Finding {
    pub(super) harm: Harm,
    pub(super) group: Group,
    pub(super) size: Size,
    pub(super) stage: Stage,
    pub(super) steps: Vec<String>,
    /// The command that repeats it.
    pub(super) replay: String,
}

impl Counts {
    pub(super) fn at(&mut self, stage: Stage, door: Door) -> &mut Tally {
        self.stages.entry(stage).or_default().entry(door).or_default()
    }
}

impl Tally {
    pub(super) fn add(&mut self, is_applied: bool) {
        self.tried += 1;
        self.applied += u64::from(is_applied);
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        self.findings.is_empty() && self.controls.iter().all(|control| control.reached_after.is_some())
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}/{}", self.applied, self.tried))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} sequences from seed {}\n\n{:14}", self.sequences, self.first_seed, "applied/tried")?;
        Door::ALL.iter().try_for_each(|door| write!(f, "{:>16}", format!("{door:?}")))?;
        for (stage, doors) in &self.counts.stages {
            write!(f, "\n{:14}", format!("{stage:?}"))?;
            Door::ALL.iter().try_for_each(|door| write!(f, "{:>16}", doors.get(door).copied().unwrap_or_default()))?;
        }
        let kinds = self.counts.kinds.values().filter(|tally| tally.applied > 0).count();
        writeln!(
            f,
            "\nkinds of order: {kinds}/{}; honest steps: {}\n",
            self.counts.kinds.len(),
            self.counts.honest_steps
        )?;
        if !self.counts.answers.is_empty() {
            let moves = Vec::from_iter(self.counts.answers.iter().map(|(one, tally)| format!("{one:?} {tally}")));
            writeln!(f, "with OCSP answers: {}\n", moves.join(", "))?;
        }
        for Control { harm, who, size, is_legacy, reached_after } in &self.controls {
            let result =
                reached_after.map_or_else(|| "NOT REACHED".to_owned(), |count| format!("reached in sequence {count}"));
            writeln!(
                f,
                "control, {size}{}: {}, by {who}: {result}",
                if *is_legacy { ", legacy at log version 5" } else { "" },
                harm.title()
            )?;
        }
        for Finding { harm, group, size, stage, steps, replay } in &self.findings {
            writeln!(f, "\nFOUND {harm:?} at {size} in stage {stage:?}, by {group:?}")?;
            steps.iter().try_for_each(|step| writeln!(f, "  {step}"))?;
            writeln!(f, "Repeat it with `{replay}`.")?;
        }
        write!(f, "\n{}", if self.passes() { "No group did more than the table admits." } else { "FAILED" })
    }
}
