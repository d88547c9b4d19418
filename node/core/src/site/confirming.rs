//! Confirmation: after each start and each installed snapshot, the node signs nothing until f + 1 others have signed
//! its state root.
//!
//! 1. The node logs `NodeStarted` with its store, incarnation and boot ids, and the positions of its audit log and Raft
//!    log. The positions date from its first unconfirmed start. Later ones would let a restored disk hide its age by
//!    catching up while it waits.
//! 2. f + 1 other nodes sign their state root at the index of that entry. It must equal this node's root.
//! 3. The [`JournalCheck`] passes, and the gate opens. It comes last, because a start can wait for its peers for days.
//!
//! The node raises an alarm if f + 1 peers sign a different root. It also does so if the log has a start of this store
//! under a boot id that it never drew, which means that a copy is running.

use std::collections::BTreeSet;
use std::sync::Arc;

use warifu_protocol::{BootId, ClusterRecord, NodeId, NodeSigned, Sha256, StateRoot};

use super::applied::OwnStart;
use super::gate::{Confirmed, Gate};
use super::journal_check::{JournalCheck, JournalStep};
use crate::confirmation::{RootTally, RootVerdict};
use crate::signer::MonotonicMillis;

/// The timeout for one peer's answer during admission or confirmation.
pub const ANSWER_MILLIS: u64 = 2_000;
/// Pause between tries: peers may still be starting.
pub const RETRY_MILLIS: u64 = 200;
/// Time for an entry that was logged to be applied here, before it is proposed again.
const APPLIED_MILLIS: u64 = 2_000 + RETRY_MILLIS;
/// The time to collect enough roots, after which the node logs a new start. A peer that skipped the earlier start by
/// installing a snapshot can never sign its root.
const GATHER_MILLIS: u64 = 30_000;

/// One start on its way to its confirmation.
#[derive(Debug)]
pub struct Confirming {
    node: NodeId,
    boot: BootId,
    stage: Stage,
    journal: JournalCheck,
}

#[derive(Debug)]
enum Stage {
    /// The start is to be logged.
    Announce,
    /// It was proposed.
    Announcing,
    /// The entry is proposed again unless this node has applied it by `until`.
    Applying { until: MonotonicMillis },
    /// Others are asked for their roots.
    Gathering(Gathering),
    /// Enough others have this root.
    Agreed { root: Sha256, confirmed: Confirmed },
}

#[derive(Debug)]
struct Gathering {
    index: u64,
    root: Sha256,
    until: MonotonicMillis,
    waits: BTreeSet<NodeId>,
    tally: RootTally,
    verdict: Option<RootVerdict>,
    again_at: MonotonicMillis,
}

/// The next action of a confirmation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConfirmStep {
    /// Propose the start, and call [`Confirming::announced`] whether or not that succeeds.
    Announce,
    /// Ask these nodes for their root at `index`, and give each answer to [`Confirming::hear`].
    Ask { index: u64, nodes: BTreeSet<NodeId> },
    /// Carry this out for [`Confirming::journal`].
    Journal(JournalStep),
    /// Record the confirmation and open the gate. Nothing comes after it.
    Open { root: Sha256, confirmed: Confirmed },
    /// Raise an alarm. Nothing comes after it.
    Alarm { text: String },
    /// Too few peers have signed a root for this start. Drop all nonces, and start again under a new boot id.
    BeginAgain { index: u64 },
}

impl Confirming {
    /// Begins the confirmation of the start with the gate's boot id.
    #[must_use]
    pub fn new(node: NodeId, gate: &Gate) -> Self {
        let boot = gate.boot();
        Self { node, boot, stage: Stage::Announce, journal: JournalCheck::new(node, boot, gate.was_confirmed()) }
    }

    /// Returns the check that takes the results of [`ConfirmStep::Journal`].
    pub const fn journal(&mut self) -> &mut JournalCheck {
        &mut self.journal
    }

    /// Returns the next action. Call it after each input, each applied entry, and after [`RETRY_MILLIS`].
    ///
    /// What the leader said of the start does not count: `own_start`, from this node's own applied entries, does.
    pub fn step(
        &mut self,
        now: MonotonicMillis,
        own_start: Option<&OwnStart>,
        cluster: &Arc<ClusterRecord>,
    ) -> Option<ConfirmStep> {
        let start = match &mut self.stage {
            Stage::Announcing => return None,
            Stage::Announce => None,
            Stage::Agreed { root, confirmed } if self.journal.has_passed() => {
                return Some(ConfirmStep::Open { root: *root, confirmed: confirmed.clone() });
            }
            Stage::Agreed { .. } => return self.journal.step(now, cluster).map(ConfirmStep::Journal),
            Stage::Applying { until } => match own_start.filter(|start| start.boot == self.boot) {
                Some(OwnStart { outcome: Err(refusal), .. }) => {
                    return Some(ConfirmStep::Alarm {
                        text: format!("the cluster does not admit this node: {refusal}"),
                    });
                }
                Some(OwnStart { index, outcome: Ok(root), .. }) => Some((*index, *root, now.plus(GATHER_MILLIS))),
                None if now < *until => return None,
                None => None,
            },
            Stage::Gathering(Gathering { index, root, until, waits, verdict, again_at, .. }) => match verdict.take() {
                Some(RootVerdict::Confirmed { by }) => {
                    self.stage = Stage::Agreed { root: *root, confirmed: Confirmed { index: *index, by } };
                    return self.step(now, own_start, cluster);
                }
                Some(RootVerdict::Diverged { with }) => {
                    let text = format!(
                        "the state root at index {index} differs from that of nodes {with:?}: a snapshot was forged or a store is damaged"
                    );
                    return Some(ConfirmStep::Alarm { text });
                }
                None if !waits.is_empty() || now < *again_at => return None,
                None if now >= *until => return Some(ConfirmStep::BeginAgain { index: *index }),
                None => Some((*index, *root, *until)),
            },
        };
        let Some((index, root, until)) = start else {
            self.stage = Stage::Announcing;
            return Some(ConfirmStep::Announce);
        };
        let mut nodes: BTreeSet<_> = cluster.node_ids().into_iter().collect();
        nodes.remove(&self.node);
        let tally = RootTally::new(Arc::clone(cluster), self.node, self.boot, index, root);
        let (waits, again_at) = (nodes.clone(), now.plus(RETRY_MILLIS));
        self.stage = Stage::Gathering(Gathering { index, root, until, waits, tally, verdict: None, again_at });
        Some(ConfirmStep::Ask { index, nodes })
    }

    /// Notes that the start was proposed, logged or not.
    pub fn announced(&mut self, now: MonotonicMillis) {
        if matches!(self.stage, Stage::Announcing) {
            self.stage = Stage::Applying { until: now.plus(APPLIED_MILLIS) };
        }
    }

    /// Records a peer's signed root. `None` means that the peer sent none.
    pub fn hear(&mut self, now: MonotonicMillis, from: NodeId, answer: Option<&NodeSigned<StateRoot>>) {
        let Stage::Gathering(gathering) = &mut self.stage else { return };
        if gathering.waits.remove(&from) && gathering.verdict.is_none() {
            gathering.again_at = now.plus(RETRY_MILLIS);
            gathering.verdict = answer.and_then(|signed| gathering.tally.hear(from, signed));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::confirmation::tests::{BOOT, ROOT, cluster, said};
    use crate::site::JournalFinding;
    use warifu_testkit::node;

    const INDEX: u64 = 4;

    /// A start that was logged and applied, and whose roots are asked for.
    fn gathering(cluster: &Arc<ClusterRecord>, gate: &Gate) -> (Confirming, OwnStart) {
        let mut confirming = Confirming::new(node(1), gate);
        let start = OwnStart { boot: BOOT, index: INDEX, outcome: Ok(ROOT) };
        let mut step = |now, start| confirming.step(MonotonicMillis(now), start, cluster);
        assert_eq!(step(0, None), Some(ConfirmStep::Announce));
        assert_eq!(step(60_000, Some(&start)), None, "the proposal is under way");
        confirming.announced(MonotonicMillis(1_000));
        let mut step = |now, start| confirming.step(MonotonicMillis(now), start, cluster);
        assert_eq!(step(3_199, None), None);
        assert_eq!(step(3_200, None), Some(ConfirmStep::Announce), "it is not in the log");
        confirming.announced(MonotonicMillis(4_000));
        let asked = ConfirmStep::Ask { index: INDEX, nodes: (2..=5).map(node).collect() };
        assert_eq!(confirming.step(MonotonicMillis(4_000), Some(&start), cluster), Some(asked));
        (confirming, start)
    }

    #[test]
    fn start_is_retried_until_peers_confirm_root() {
        let cluster = Arc::new(cluster());
        let (mut confirming, start) = gathering(&cluster, &Gate::new(BOOT));
        for number in [2, 3] {
            assert_eq!(confirming.step(MonotonicMillis(5_000), Some(&start), &cluster), None);
            confirming.hear(MonotonicMillis(5_000), node(number), Some(&said(number, BOOT, INDEX, ROOT)));
        }
        let look = confirming.step(MonotonicMillis(5_000), Some(&start), &cluster);
        assert_eq!(look, Some(ConfirmStep::Journal(JournalStep::Look)));
        confirming.journal().looked(JournalFinding::Found);
        let confirmed = Confirmed { index: INDEX, by: vec![node(2), node(3)] };
        let opened = confirming.step(MonotonicMillis(5_000), Some(&start), &cluster);
        assert_eq!(opened, Some(ConfirmStep::Open { root: ROOT, confirmed }));
    }

    #[test]
    fn a_confirmation_after_a_snapshot_needs_no_journal() {
        let cluster = Arc::new(cluster());
        let gate = Gate::new(BootId::new([8; 16]));
        gate.confirm(gate.boot(), Confirmed { index: 1, by: Vec::new() });
        gate.unconfirm(BOOT);
        let (mut confirming, start) = gathering(&cluster, &gate);
        for number in [2, 3] {
            confirming.hear(MonotonicMillis(5_000), node(number), Some(&said(number, BOOT, INDEX, ROOT)));
        }
        let step = confirming.step(MonotonicMillis(5_000), Some(&start), &cluster);
        assert!(matches!(step, Some(ConfirmStep::Open { .. })), "{step:?}");
    }

    #[test]
    fn unconfirmed_start_is_abandoned_after_retries() {
        let cluster = Arc::new(cluster());
        let (mut confirming, start) = gathering(&cluster, &Gate::new(BOOT));
        let (mut now, mut rounds) = (4_000, 0);
        let given_up = loop {
            (2..=5).for_each(|number| confirming.hear(MonotonicMillis(now), node(number), None));
            assert_eq!(confirming.step(MonotonicMillis(now + RETRY_MILLIS - 1), Some(&start), &cluster), None);
            now += RETRY_MILLIS;
            match confirming.step(MonotonicMillis(now), Some(&start), &cluster) {
                Some(ConfirmStep::Ask { .. }) => rounds += 1,
                other => break other,
            }
        };
        assert_eq!((given_up, now, rounds), (Some(ConfirmStep::BeginAgain { index: INDEX }), 34_000, 149));
    }

    #[test]
    fn refused_start_or_contradicted_root_raises_alarm() {
        let cluster = Arc::new(cluster());
        let (mut confirming, start) = gathering(&cluster, &Gate::new(BOOT));
        let other = Sha256::new([2; 32]);
        for number in [2, 3] {
            confirming.hear(MonotonicMillis(5_000), node(number), Some(&said(number, BOOT, INDEX, other)));
        }
        assert!(matches!(
            confirming.step(MonotonicMillis(5_000), Some(&start), &cluster),
            Some(ConfirmStep::Alarm { .. })
        ));
        let mut confirming = Confirming::new(node(1), &Gate::new(BOOT));
        confirming.step(MonotonicMillis(0), None, &cluster);
        confirming.announced(MonotonicMillis(0));
        let refused = OwnStart { outcome: Err(warifu_protocol::Refusal::NodeRolledBack { node: node(1) }), ..start };
        assert!(matches!(
            confirming.step(MonotonicMillis(0), Some(&refused), &cluster),
            Some(ConfirmStep::Alarm { .. })
        ));
    }
}
