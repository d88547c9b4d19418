//! The schedule on which a node acts to get a stop that it holds into the log.

use crate::signer::MonotonicMillis;

/// The delay before the first node proposes a held stop. The coordinator's own proposal is normally logged sooner.
const PROPOSE_AFTER_MILLIS: u64 = 300;
/// The further delay for each position in the roster, so that the nodes do not all propose the same stop at once.
const RANK_MILLIS: u64 = 200;
/// The pause after the first proposal. It is longer than a proposal can take.
const PROPOSE_PAUSE_MILLIS: u64 = 10_000;
/// A leader that has not logged a stop for this long is replaced.
const LEADER_PATIENCE_MILLIS: u64 = 5_000;
/// Time for an election, after which the next leader is given the stop.
const ELECTION_MILLIS: u64 = 2_000;
/// The pause after a node has replaced a leader, however many stops it holds. Each election restarts the transfer of a
/// large entry, so without it the stops behind that entry would never arrive over a slow link.
const SUCCESSOR_PATIENCE_MILLIS: u64 = 2 * LEADER_PATIENCE_MILLIS;
/// Pauses double up to this: a cluster that cannot log anything is not helped by more elections.
const PAUSE_MILLIS_MAX: u64 = 60_000;

/// The action that is due for one stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct HoldStep {
    /// Propose it.
    pub(super) propose: bool,
    /// Have the leader replaced, unless this node is behind or leads itself.
    pub(super) replace_leader: bool,
}

/// The timers of one stop that the log does not have yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct HoldSchedule {
    next_proposal: MonotonicMillis,
    proposal_pause: u64,
    next_replacement: MonotonicMillis,
    replacement_pause: u64,
}

impl HoldSchedule {
    /// Starts at `now`, for the node that is `rank`th in the roster, from 0.
    #[must_use]
    pub(super) const fn new(now: MonotonicMillis, rank: u64) -> Self {
        let turn = rank * RANK_MILLIS;
        Self {
            next_proposal: now.plus(PROPOSE_AFTER_MILLIS + turn),
            proposal_pause: PROPOSE_PAUSE_MILLIS,
            next_replacement: now.plus(LEADER_PATIENCE_MILLIS + turn),
            replacement_pause: LEADER_PATIENCE_MILLIS,
        }
    }

    /// Postpones the next replacement, because this node has replaced a leader at `replaced`.
    pub(super) fn spare_successor(&mut self, replaced: MonotonicMillis) {
        self.next_replacement = self.next_replacement.max(replaced.plus(SUCCESSOR_PATIENCE_MILLIS));
    }

    /// Returns the action that is due. Each action is returned once, and then again after a pause that doubles up to
    /// [`PAUSE_MILLIS_MAX`].
    pub(super) fn step(&mut self, now: MonotonicMillis) -> HoldStep {
        let step = HoldStep { propose: now >= self.next_proposal, replace_leader: now >= self.next_replacement };
        if step.propose {
            self.next_proposal = now.plus(self.proposal_pause);
            self.proposal_pause = doubled(self.proposal_pause);
        }
        if step.replace_leader {
            self.replacement_pause = doubled(self.replacement_pause);
            self.next_replacement = now.plus(self.replacement_pause);
            // The new leader must get the stop soon, or it would be replaced for a stop that it has never seen.
            self.next_proposal = self.next_proposal.min(now.plus(ELECTION_MILLIS));
        }
        step
    }
}

fn doubled(pause: u64) -> u64 {
    (pause * 2).min(PAUSE_MILLIS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_ignoring_stop_is_replaced_after_five_seconds() {
        let mut schedule = HoldSchedule::new(MonotonicMillis(1_000), 0);
        let (mut proposals, mut replacements) = (Vec::new(), Vec::new());
        for millis in (0..30_000).step_by(100) {
            let step = schedule.step(MonotonicMillis(1_000 + millis));
            proposals.extend(step.propose.then_some(millis));
            replacements.extend(step.replace_leader.then_some(millis));
        }
        assert_eq!(replacements, [5_000, 15_000], "with a pause that doubles");
        assert_eq!(proposals, [300, 7_000, 17_000], "each new leader hears of it");
    }

    #[test]
    fn nodes_take_turns_with_bounded_pauses() {
        let first = HoldSchedule::new(MonotonicMillis(0), 0);
        let third = HoldSchedule::new(MonotonicMillis(0), 2);
        assert_eq!(third.next_proposal.0 - first.next_proposal.0, 2 * RANK_MILLIS);
        let mut schedule = first;
        let (mut now, mut count) = (0, 0);
        while now < 3_600_000 {
            let step = schedule.step(MonotonicMillis(now));
            count += u64::from(step.replace_leader);
            now += 500;
        }
        assert!((60..=65).contains(&count), "about once a minute: {count}");
    }
}
