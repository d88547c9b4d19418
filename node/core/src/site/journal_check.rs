//! The last step of a confirmation, which rules out that a recovery has replaced this node's store.
//!
//! State roots cannot show that, because the old machines agree with each other. But each of the q sites that consented
//! to a recovery has put a marker beside its journal. A node therefore passes if it finds its own journal without a
//! marker, or if n − q + 1 other nodes have just found theirs without one. Any recovery would include one of those
//! nodes.
//!
//! A running node needs the same number of answers before it recreates a lost journal. Otherwise an old machine would
//! accept any empty file as its journal, and then vouch for the other old machines.

use std::collections::BTreeSet;
use std::sync::Arc;

use warifu_protocol::wire::JournalFound;
use warifu_protocol::{BootId, ClusterRecord, NodeId, NodeSigned};

use crate::ceremony::terms::is_signed_by;
use crate::signer::MonotonicMillis;

/// The pause after a round in which too few journals were found.
const PAUSE_MILLIS: u64 = 1_000;

/// The result of a node's look at its own journal. A node that sees a marker stops for good instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JournalFinding {
    /// The store keeps no journal yet. The node needs none, and vouches for nobody.
    Unwritten,
    Found,
    /// It is absent, unreadable, no longer configured, or shorter than the store remembers.
    Missing,
}

impl JournalFinding {
    /// Compares the length that the store remembers with that of the journal, if it can be read.
    #[must_use]
    pub const fn of(remembered: u64, length: Option<u64>) -> Self {
        match length {
            _ if remembered == 0 => Self::Unwritten,
            Some(length) if length >= remembered => Self::Found,
            Some(_) | None => Self::Missing,
        }
    }
}

/// The other nodes' answers to one question. A node counts once, and only under its key in the roster.
#[derive(Debug)]
pub struct JournalTally {
    cluster: Arc<ClusterRecord>,
    question: JournalFound,
    waits: BTreeSet<NodeId>,
    found: usize,
}

impl JournalTally {
    /// Begins a tally for node `own`. `question` must be new, so that old answers cannot be replayed.
    #[must_use]
    pub fn new(cluster: Arc<ClusterRecord>, own: NodeId, question: JournalFound) -> Self {
        let waits = cluster.node_ids().into_iter().filter(|node| *node != own).collect();
        Self { cluster, question, waits, found: 0 }
    }

    /// Returns the nodes that have yet to answer.
    #[must_use]
    pub fn silent(&self) -> BTreeSet<NodeId> {
        self.waits.clone()
    }

    /// Records a peer's answer. `None` means that the peer sent none.
    pub fn hear(&mut self, from: NodeId, answer: Option<&NodeSigned<JournalFound>>) {
        let is_valid =
            answer.is_some_and(|signed| signed.body == self.question && is_signed_by(&self.cluster, from, signed));
        self.found += usize::from(self.waits.remove(&from) && is_valid);
    }

    /// Succeeds if the answers rule a recovery out.
    pub fn verdict(&self) -> Result<(), TooFewJournals> {
        let needed = self.cluster.nodes.len().saturating_sub(self.cluster.recovery_quorum()) + 1;
        if self.found >= needed { Ok(()) } else { Err(TooFewJournals { found: self.found, needed }) }
    }
}

/// The reason why a node cannot do without its own journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{found} of the required {needed} other nodes have found theirs, so a recovery may have replaced this machine")]
pub struct TooFewJournals {
    found: usize,
    needed: usize,
}

/// The next action of the check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JournalStep {
    /// Look at this node's journal now, and call [`JournalCheck::looked`].
    Look,
    /// Ask these nodes to look at theirs, and give each answer to [`JournalCheck::hear`].
    Ask { question: JournalFound, nodes: BTreeSet<NodeId> },
    /// Tell the administrator that too few other nodes have found theirs. Another round follows.
    Wait(TooFewJournals),
}

/// The check of one start. It goes in rounds, and only the answers of one round count together.
#[derive(Debug)]
pub struct JournalCheck {
    node: NodeId,
    question: JournalFound,
    is_overruled: bool,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Pausing { until: MonotonicMillis },
    Looking,
    Missing,
    Asking(JournalTally),
    Passed,
}

impl JournalCheck {
    /// Begins the check. A process that was confirmed before passes at once, because losing the journal does not stop a
    /// running node.
    pub(super) const fn new(node: NodeId, boot: BootId, was_confirmed: bool) -> Self {
        let stage = if was_confirmed { Stage::Passed } else { Stage::Pausing { until: MonotonicMillis(0) } };
        Self { node, question: JournalFound { boot, round: 0 }, is_overruled: false, stage }
    }

    pub(super) const fn has_passed(&self) -> bool {
        matches!(self.stage, Stage::Passed)
    }

    pub(super) fn step(&mut self, now: MonotonicMillis, cluster: &Arc<ClusterRecord>) -> Option<JournalStep> {
        let (stage, step) = match &self.stage {
            Stage::Pausing { until } if now >= *until => (Stage::Looking, JournalStep::Look),
            Stage::Missing => {
                // A marker can appear at any time, so an answer from an earlier round must not count in this one.
                self.question.round += 1;
                let tally = JournalTally::new(Arc::clone(cluster), self.node, self.question);
                let nodes = tally.silent();
                (Stage::Asking(tally), JournalStep::Ask { question: self.question, nodes })
            }
            Stage::Asking(tally) if tally.waits.is_empty() => {
                (Stage::Pausing { until: now.plus(PAUSE_MILLIS) }, JournalStep::Wait(tally.verdict().err()?))
            }
            Stage::Pausing { .. } | Stage::Looking | Stage::Asking(_) | Stage::Passed => return None,
        };
        self.stage = stage;
        Some(step)
    }

    /// Takes the result of [`JournalStep::Look`].
    pub fn looked(&mut self, finding: JournalFinding) {
        if matches!(self.stage, Stage::Looking) {
            let passes = finding != JournalFinding::Missing || self.is_overruled;
            self.stage = if passes { Stage::Passed } else { Stage::Missing };
        }
    }

    /// Records a peer's answer. `None` means that the peer sent none.
    pub fn hear(&mut self, from: NodeId, answer: Option<&NodeSigned<JournalFound>>) {
        let Stage::Asking(tally) = &mut self.stage else { return };
        tally.hear(from, answer);
        if tally.verdict().is_ok() {
            self.stage = Stage::Passed;
        }
    }

    /// Records that the administrator allows this start without its journal. The node still looks for a marker once
    /// more.
    pub const fn overrule(&mut self) {
        self.is_overruled = true;
    }
}

#[cfg(test)]
mod tests {
    use warifu_testkit::node;

    use super::*;
    use crate::confirmation::tests::{BOOT, cluster, identity};

    /// Begins a round without the node's own journal.
    fn ask(check: &mut JournalCheck, now: u64) -> JournalFound {
        assert_eq!(step(check, now), Some(JournalStep::Look));
        check.looked(JournalFinding::Missing);
        let Some(JournalStep::Ask { question, .. }) = step(check, now) else { panic!("{check:?}") };
        question
    }

    fn step(check: &mut JournalCheck, now: u64) -> Option<JournalStep> {
        check.step(MonotonicMillis(now), &Arc::new(cluster()))
    }

    fn vouch(check: &mut JournalCheck, numbers: &[u8], question: JournalFound) {
        numbers.iter().for_each(|number| check.hear(node(*number), Some(&identity(*number).sign(question))));
    }

    #[test]
    fn a_shorter_or_empty_journal_is_missing() {
        use JournalFinding::{Found, Missing, Unwritten};
        let lengths = [None, Some(0), Some(8), Some(9), Some(10)];
        assert_eq!(lengths.map(|length| JournalFinding::of(9, length)), [Missing, Missing, Missing, Found, Found]);
        assert_eq!(lengths.map(|length| JournalFinding::of(0, length)), [Unwritten; 5]);
    }

    #[test]
    fn three_others_of_five_must_find_their_journals_in_one_round() {
        let mut check = JournalCheck::new(node(1), BOOT, false);
        let first = ask(&mut check, 0);
        vouch(&mut check, &[1, 2, 2, 3, 9], first);
        check.hear(node(4), None);
        check.hear(node(5), None);
        assert_eq!(step(&mut check, 0), Some(JournalStep::Wait(TooFewJournals { found: 2, needed: 3 })));
        assert_eq!(step(&mut check, PAUSE_MILLIS - 1), None);
        let second = ask(&mut check, PAUSE_MILLIS);
        assert_ne!(first, second);
        vouch(&mut check, &[4, 5], second);
        assert!(!check.has_passed());
        vouch(&mut check, &[2], second);
        assert!(check.has_passed());
    }

    #[test]
    fn mismatched_answer_finds_no_journal() {
        let mut check = JournalCheck::new(node(1), BOOT, false);
        let question = ask(&mut check, 0);
        vouch(&mut check, &[2], JournalFound { boot: BootId::new([8; 16]), ..question });
        vouch(&mut check, &[3], JournalFound { round: question.round - 1, ..question });
        let mut forged = identity(2).sign(question);
        check.hear(node(4), Some(&forged));
        forged.node = node(5);
        check.hear(node(5), Some(&forged));
        assert_eq!(step(&mut check, 0), Some(JournalStep::Wait(TooFewJournals { found: 0, needed: 3 })));
    }
}
