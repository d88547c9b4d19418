//! The logs that an answer rests on, and those that it lacks.

use std::collections::BTreeMap;

use serde::Serialize;
use warifu_protocol::audit_query::{Gap, LogState};
use warifu_protocol::{Checkpoint, ClusterRecord, LogId, NodeId, UnixMillis};

/// The verified replies to one call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Answers<T> {
    pub heard: Vec<(NodeId, T)>,
    /// The other nodes that were asked, each with the reason.
    pub unheard: Vec<(NodeId, String)>,
}

impl<T> Answers<T> {
    /// Converts the replies. A node whose reply does not convert counts as not heard.
    pub(super) fn filter_map<U>(self, convert: impl Fn(T) -> Option<U>) -> Answers<U> {
        let mut answers = Answers { heard: Vec::new(), unheard: self.unheard };
        for (node, reply) in self.heard {
            match convert(reply) {
                Some(reply) => answers.heard.push((node, reply)),
                None => answers.unheard.push((node, "it answered another question".to_owned())),
            }
        }
        answers
    }
}

/// The logs behind a result.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Coverage {
    pub heard: Vec<HeardLog>,
    /// The logs that may have entries of the period, but did not answer in full.
    pub unheard: Vec<UnheardLog>,
    /// True if the nodes know a later roster than the auditor, who may therefore have left nodes out.
    pub roster_outdated: bool,
    /// True if at most t − 1 − f logs are missing or have gaps. Each signature is then in an honest node's answer.
    pub sees_every_signature: bool,
}

/// A log that answered.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct HeardLog {
    pub log: LogId,
    /// The size and root of the log in its last answer.
    pub checkpoint: Checkpoint,
    pub gaps: Vec<Gap>,
}

/// A log that did not answer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct UnheardLog {
    pub log: LogId,
    pub reason: String,
}

/// When a retired store's log ends at the latest.
#[derive(Clone, Copy)]
pub(super) struct Retirement {
    /// A time by which the order that retired it was applied.
    pub(super) by: UnixMillis,
    /// The future time up to which its entries may be dated, if a recovery has accepted one.
    pub(super) future: Option<UnixMillis>,
}

/// The answers so far, from which the coverage is computed.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) heard: BTreeMap<LogId, LogState>,
    pub(super) failed: BTreeMap<LogId, String>,
}

impl Tally {
    /// Notes an answer of a log. The gaps of its earlier pages remain.
    pub(super) fn add(&mut self, mut state: LogState) {
        for gap in self.heard.remove(&state.log).into_iter().flat_map(|earlier| earlier.gaps) {
            let is_known =
                |known: &Gap| *known == gap || matches!((known, &gap), (Gap::Behind { .. }, Gap::Behind { .. }));
            if !state.gaps.iter().any(is_known) {
                state.gaps.push(gap);
            }
        }
        self.heard.insert(state.log, state);
    }

    pub(super) fn fail(&mut self, log: LogId, reason: String) {
        self.heard.remove(&log);
        self.failed.insert(log, reason);
    }

    /// Notes that a recovery retired all stores of `cluster` at once, so that no other log has what their copies lack.
    pub(super) fn note_recovery(&mut self, cluster: &ClusterRecord, to: UnixMillis) {
        let retired = self.heard.values_mut().filter(|state| cluster.log_of(state.log.node) == state.log);
        for gap in retired.flat_map(|state| &mut state.gaps) {
            if let Gap::CopyEnds { at: from } = *gap
                && from < to
            {
                *gap = Gap::LostInRecovery { from, to };
            }
        }
    }

    /// Computes the coverage of a period that starts at `from`. `retirements` has one for each retired store,
    /// or is empty.
    pub(super) fn coverage(
        mut self,
        cluster: &ClusterRecord,
        retirements: &[Retirement],
        from: Option<UnixMillis>,
        roster_outdated: bool,
    ) -> Coverage {
        let mut expected: Vec<_> =
            cluster.node_ids().into_iter().map(|node| (cluster.log_of(node), NOT_HEARD)).collect();
        for (place, retired) in cluster.retired.iter().enumerate() {
            let store = cluster.retired[..place].iter().filter(|earlier| earlier.id == retired.id).count() as u32;
            let successor =
                self.heard.get(&LogId { node: retired.id, store: store + 1 }).and_then(|next| next.first_at);
            let retirement = retirements.get(place);
            let left = successor.into_iter().chain(retirement.map(|one| one.by)).min();
            let ended = left.max(retirement.and_then(|one| one.future));
            let (log, is_expected) =
                (LogId { node: retired.id, store }, from.zip(ended).is_none_or(|(from, ended)| from < ended));
            expected.extend(is_expected.then_some((log, RETIRED)));
            // A store that left before the period is no gap in it, nor is the end of a copy that reaches the store's end.
            let is_beyond = |gap: &Gap| matches!(gap, Gap::CopyEnds { at } if ended.is_some_and(|ended| *at >= ended));
            self.heard.entry(log).and_modify(|state| state.gaps.retain(|gap| is_expected && !is_beyond(gap)));
        }
        expected.sort_unstable();
        let hides = |gap: &Gap| gap.hides_signatures() || matches!(gap, Gap::CopyEnds { .. });
        let is_whole = |log: &LogId| self.heard.get(log).is_some_and(|state| !state.gaps.iter().any(hides));
        let lacking = expected.iter().filter(|(log, _)| !is_whole(log)).count();
        let unheard = expected.into_iter().filter(|(log, _)| !self.heard.contains_key(log)).map(|(log, otherwise)| {
            UnheardLog { log, reason: self.failed.remove(&log).unwrap_or_else(|| otherwise.to_owned()) }
        });
        let unheard = unheard.collect();
        let heard =
            self.heard.into_values().map(|LogState { log, checkpoint, gaps, .. }| HeardLog { log, checkpoint, gaps });
        let sees_every_signature = !roster_outdated && lacking + cluster.stop_quorum() <= cluster.nodes.len();
        Coverage { heard: heard.collect(), unheard, roster_outdated, sees_every_signature }
    }
}

const NOT_HEARD: &str = "no answer or copy has its log";
pub(super) const RETIRED: &str = "the store has left the cluster; search a copy of its archive";

impl Coverage {
    /// Adds what an earlier part of the same result lacked.
    pub(super) fn and(mut self, earlier: Self) -> Self {
        for HeardLog { log, gaps, .. } in earlier.heard {
            if let Some(heard) = self.heard.iter_mut().find(|heard| heard.log == log) {
                heard.gaps.retain(|gap| !gaps.contains(gap));
                heard.gaps.extend(gaps);
            }
        }
        self.unheard.retain(|one| earlier.unheard.iter().all(|known| known.log != one.log));
        self.unheard.extend(earlier.unheard);
        self.heard.retain(|one| self.unheard.iter().all(|failed| failed.log != one.log));
        self.roster_outdated |= earlier.roster_outdated;
        self.sees_every_signature &= earlier.sees_every_signature;
        self
    }

    /// Describes everything that the result may lack, in one line each.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let unheard = self.unheard.iter().map(|UnheardLog { log, reason }| format!("{log} was not heard: {reason}"));
        let gaps = self.heard.iter().flat_map(|heard| heard.gaps.iter().map(|gap| format!("{}: {gap}", heard.log)));
        let mut warnings: Vec<String> = unheard.chain(gaps).collect();
        if self.roster_outdated {
            warnings.push("the nodes have a later roster, so some of them may not have been asked".to_owned());
        }
        if !self.sees_every_signature {
            warnings.push("too few sites answered in full: signatures may be missing".to_owned());
        }
        warnings
    }
}
