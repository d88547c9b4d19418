//! The figures of a run, and its goals.

use std::fmt;

use serde::Serialize;

use super::PROGRESS;
use crate::command::Outcome;
use crate::sign_latency::{Bound, Goal};

/// The most that a cost may grow with ten times the holders.
const GROWTH_MAX: f64 = 1.5;

#[derive(Debug, Serialize)]
pub struct Report {
    /// Ascending.
    sizes: Vec<Figures>,
    /// For the largest size.
    goals: Vec<Goal>,
}

/// The figures of one cluster.
#[derive(Debug, Serialize)]
pub(super) struct Figures {
    holders: u32,
    nodes: u8,
    figures: Vec<Figure>,
}

#[derive(Debug, Serialize)]
struct Figure {
    what: &'static str,
    value: f64,
    #[serde(skip)]
    aim: Aim,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Aim {
    None,
    AtLeast(f64),
    AtMost(f64),
    /// The figure should not grow with the holders. The text names that ratio.
    Flat(&'static str),
}

impl Figures {
    pub(super) const fn new(holders: u32, nodes: u8) -> Self {
        Self { holders, nodes, figures: Vec::new() }
    }

    pub(super) fn note(&mut self, what: &'static str, value: f64) -> anyhow::Result<()> {
        self.judge(what, value, Aim::None)
    }

    pub(super) fn judge(&mut self, what: &'static str, value: f64, aim: Aim) -> anyhow::Result<()> {
        self.figures.push(Figure { what, value, aim });
        PROGRESS.tell(&format!("  {what}: {value:.2}"))
    }

    fn value(&self, what: &str) -> Option<f64> {
        self.figures.iter().find(|figure| figure.what == what).map(|figure| figure.value)
    }
}

impl Report {
    pub(super) fn new(few: Option<Figures>, many: Figures) -> Self {
        let goal = |&Figure { what, value, aim }: &Figure| match aim {
            Aim::None => None,
            Aim::AtLeast(least) => Some(Goal::new(what, value, Bound::AtLeast(least))),
            Aim::AtMost(most) => Some(Goal::new(what, value, Bound::AtMost(most))),
            Aim::Flat(ratio) => Some(Goal::new(ratio, value / few.as_ref()?.value(what)?, Bound::AtMost(GROWTH_MAX))),
        };
        let goals = many.figures.iter().filter_map(goal).collect();
        Self { sizes: few.into_iter().chain([many]).collect(), goals }
    }
}

impl Outcome for Report {
    /// A step that fails ends the run with an error. The goals depend on the machine, so they are only reported.
    fn passes(&self) -> bool {
        true
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(many) = self.sizes.last() else { return Ok(()) };
        write!(f, "{:<64}", format!("holders (copies of imported RSA-2048 keys) on {} nodes", many.nodes))?;
        self.sizes.iter().try_for_each(|size| write!(f, "{:>11}", size.holders))?;
        for Figure { what, .. } in &many.figures {
            write!(f, "\n  {what:<62}")?;
            for size in &self.sizes {
                write!(f, "{:>11}", size.value(what).map(|value| format!("{value:.2}")).unwrap_or_default())?;
            }
        }
        write!(f, "\ngoals with {} holders", many.holders)?;
        self.goals.iter().try_for_each(|goal| write!(f, "\n  {goal}"))
    }
}
