//! The schedule of nemeses, derived from the seed. Each kind runs once before any kind repeats.

use std::time::{Duration, Instant};

use warifu_testkit::SeedTree;

use super::nemesis::Nemesis;
use crate::command::value_name;

/// Of a thousand rounds of kinds that bear it, so many have untidy lines as well.
const LINK_FAULTS_PERMILLE: u32 = 400;
/// Of a thousand rounds, so many have a second fault at another node.
const SECOND_PERMILLE: u32 = 400;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Planned {
    pub(crate) nemesis: Nemesis,
    /// What is wrong at another node meanwhile.
    pub(crate) second: Option<Nemesis>,
    pub(crate) untidy: bool,
}

impl Planned {
    pub(super) fn title(&self) -> String {
        let second = self.second.map(|second| format!(" + {}", value_name(second))).unwrap_or_default();
        format!("{}{second}{}", value_name(self.nemesis), if self.untidy { " + untidy" } else { "" })
    }
}

/// Rounds of these kinds with their numbers: so many at least, and more until so much time is over, which begins with
/// the first.
pub(crate) fn plan(
    kinds: Vec<Nemesis>,
    seed: u64,
    length: Duration,
    least: u64,
) -> impl Iterator<Item = (u64, Planned)> {
    let (mut dice, mut left, mut began) = (SeedTree::new(seed).rng("plan", 0), Vec::new(), None);
    (0..).map_while(move |number| {
        let is_over = began.get_or_insert_with(Instant::now).elapsed() >= length;
        if kinds.is_empty() || (is_over && number >= least) {
            return None;
        }
        if left.is_empty() {
            left = kinds.clone();
        }
        let nemesis: Nemesis = left.swap_remove(dice.below(left.len() as u64) as usize);
        let untidy = dice.permille(LINK_FAULTS_PERMILLE) && nemesis.bears_link_faults();
        let seconds: Vec<Nemesis> =
            kinds.iter().copied().filter(|kind| kind.may_be_second() && *kind != nemesis).collect();
        let second = if dice.permille(SECOND_PERMILLE) { dice.pick(&seconds).copied() } else { None };
        Some((number, Planned { nemesis, second, untidy }))
    })
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    fn draw(kinds: &[Nemesis], seed: u64, count: usize) -> Vec<Planned> {
        plan(kinds.to_vec(), seed, Duration::ZERO, count as u64).map(|(_, planned)| planned).collect()
    }

    #[test]
    fn a_seed_gives_one_plan_in_which_every_kind_comes_before_any_comes_again() {
        let rounds = |seed| draw(Nemesis::value_variants(), seed, 3 * Nemesis::value_variants().len());
        let first = rounds(1);
        assert_eq!(rounds(1), first);
        assert_ne!(rounds(2), first);
        for turn in first.chunks(Nemesis::value_variants().len()) {
            let mut kinds: Vec<Nemesis> = turn.iter().map(|round| round.nemesis).collect();
            kinds.sort_unstable();
            assert_eq!(kinds, Nemesis::value_variants());
        }
        assert!(first.iter().any(|round| round.untidy));
        assert!(first.iter().all(|round| !round.untidy || round.nemesis.bears_link_faults()));
        let seconds: Vec<Nemesis> = first.iter().filter_map(|round| round.second).collect();
        assert!(!seconds.is_empty() && seconds.len() < first.len());
        assert!(seconds.iter().all(|second| second.may_be_second()));
        assert!(first.iter().all(|round| round.second != Some(round.nemesis)));
    }

    #[test]
    fn a_second_fault_is_of_a_kind_that_was_asked_for() {
        let rounds = draw(&[Nemesis::Split, Nemesis::Paused], 3, 40);
        assert!(rounds.iter().any(|round| round.second == Some(Nemesis::Paused)));
        assert!(rounds.iter().all(|round| round.second.is_none() || round.nemesis == Nemesis::Split));
    }
}
