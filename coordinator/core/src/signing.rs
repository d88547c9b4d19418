//! The state machine that gathers one signature.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rand_core::RngCore;
use warifu_protocol::wire::{NotYet, SignAnswer, SignItem};
use warifu_protocol::{NodeId, Refusal, Threshold};
use warifu_threshold::{Begun, Combined};

use crate::MonotonicMillis;
use crate::attempt::{Attempt, nodes_of};
use crate::fleet::{Fleet, NodeNote};
use crate::job::Job;
use crate::limits::{
    ATTEMPTS_MAX, BUSY_LOOK_MILLIS, BUSY_MILLIS_MAX, HEDGES_MAX, PROOF_MILLIS, SIGNERS_RETRY_MILLIS,
    SIGNING_DEADLINE_MILLIS, UNREADY_MILLIS,
};
use crate::refusals::{RefusalClass, Refusals, classify};

const KEY_FAULTY: &str =
    "the shares of this key do not combine to a valid signature; inform the CA's security officers";

/// Numbers the signer sets of one [`Signing`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct AttemptId(u32);

/// The cluster parameters that one signature depends on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rules {
    pub nodes: usize,
    pub threshold: Threshold,
    /// f: the number of Byzantine nodes tolerated.
    pub liars: u8,
}

/// An action that the I/O layer must perform, in the order returned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Ask a node; its answer goes to [`Signing::handle_answer`], its failure to [`Signing::handle_failure`].
    Send {
        /// Part of the answer's address.
        attempt: AttemptId,
        node: NodeId,
        item: SignItem,
    },
    /// Tell the fleet by [`Fleet::note`].
    Note { node: NodeId, note: NodeNote },
    /// It is over; nothing follows.
    Done(Result<Signed, SignFailure>),
}

/// A signature that verifies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Signed {
    /// Over the job's message, verified.
    pub signature: Vec<u8>,
    /// The nodes that signed.
    pub signers: Vec<NodeId>,
    /// Signer sets that were started.
    pub attempts: u32,
    /// The number of these that were hedges for a slow set.
    pub hedges: u32,
}

/// The reason why there is no signature.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SignFailure {
    /// Enough nodes refuse for the same reason that at least one honest one does, or that no set of others is left.
    #[error("{refusal}")]
    Refused {
        refusal: Refusal,
        /// The nodes that refused.
        nodes: Vec<NodeId>,
    },
    /// The nodes know another certificate, epoch or key of this credential than the coordinator does. Read it anew and
    /// start again.
    #[error("the coordinator's view of the credential differs from the nodes'")]
    ViewStale,
    /// Too few nodes could be asked, or answered, or agreed, within the deadline and the number of attempts.
    #[error("the coordinator did not get signature shares from {threshold} nodes within {attempts} attempts and {millis} \
         ms{}", describe(.refusals))]
    Unavailable {
        threshold: u8,
        /// Sets that were started.
        attempts: u32,
        /// Time taken.
        millis: u64,
        /// The nodes' refusals.
        refusals: Vec<String>,
    },
}

/// The gathering of one signature.
///
/// Call [`Signing::launch`] whenever [`Signing::wants_signers`] says so, then perform everything that
/// [`Signing::poll_effect`] gives; then wait for the first of an answer, a failure and [`Signing::poll_timeout`].
/// Answers may come in any order, twice, late or never.
#[derive(Debug)]
pub struct Signing {
    job: Job,
    rules: Rules,
    started: MonotonicMillis,
    next: u32,
    /// Number of sets that ended because a node was not ready, which is not a failure.
    put_off: u32,
    hedges: u32,
    attempts: BTreeMap<AttemptId, Attempt>,
    /// The result of the precomputation that runs while the signers work.
    begun: Option<Begun>,
    /// The time at which to start the next set.
    launch_at: Option<MonotonicMillis>,
    /// A set came to nothing and has not been replaced.
    lacks_set: bool,
    /// The last look for signers found too few.
    is_short: bool,
    /// Nodes that are of no use for this document until then.
    avoid: BTreeMap<NodeId, MonotonicMillis>,
    nonces_unknown: BTreeSet<NodeId>,
    /// The number of times that each node reported that it is not ready.
    not_ready: BTreeMap<NodeId, u64>,
    refusals: Refusals,
    stale: Refusals,
    is_key_faulty: bool,
    effects: VecDeque<Effect>,
    is_done: bool,
}

impl Signing {
    /// Starts the clock of one job; nothing is asked yet.
    #[must_use]
    pub fn new(job: Job, rules: Rules, now: MonotonicMillis) -> Self {
        Self {
            job,
            rules,
            started: now,
            next: 0,
            put_off: 0,
            hedges: 0,
            attempts: BTreeMap::new(),
            begun: None,
            launch_at: Some(now),
            lacks_set: false,
            is_short: false,
            avoid: BTreeMap::new(),
            nonces_unknown: BTreeSet::new(),
            not_ready: BTreeMap::new(),
            refusals: Refusals::default(),
            stale: Refusals::default(),
            is_key_faulty: false,
            effects: VecDeque::new(),
            is_done: false,
        }
    }

    /// Returns true if a signer set should be started now.
    #[must_use]
    pub fn wants_signers(&self, now: MonotonicMillis) -> bool {
        !self.is_done && self.launch_at.is_some_and(|at| at <= now)
    }

    /// Starts a signer set if one is wanted and there are signers.
    pub fn launch(&mut self, fleet: &mut Fleet, now: MonotonicMillis, rng: &mut impl RngCore) {
        if !self.wants_signers(now) {
            return;
        }
        if self.waits_for_busy_nodes(fleet, now) {
            self.launch_at = Some(now.plus(BUSY_LOOK_MILLIS));
            return;
        }
        self.launch_at = None;
        if self.next - self.put_off >= ATTEMPTS_MAX {
            if !self.is_hopeful() {
                self.fail(now);
            }
            return;
        }
        let mut avoid: BTreeSet<NodeId> =
            self.avoid.iter().filter(|(_, until)| now < **until).map(|(node, _)| *node).collect();
        // A hedge leaves out the nodes that are still awaited, because they are why it starts.
        avoid.extend(self.attempts.values().filter(|attempt| !attempt.is_void).flat_map(Attempt::unanswered));
        // A hedge is not worth the proofs that an excluded node could cause again.
        if self.is_hopeful() {
            avoid.extend(fleet.excluded(now));
        }
        let chosen = fleet.choose(&self.job.key, &avoid, now, rng);
        self.is_short = chosen.is_err();
        match chosen {
            Ok(chosen) => {
                let id = AttemptId(self.next);
                self.next += 1;
                let attempt = Attempt::new(&self.job, chosen.signers, now, now.plus(chosen.overdue_millis));
                let item = attempt.item(&self.job);
                self.effects.extend(attempt.nodes().map(|node| Effect::Send { attempt: id, node, item: item.clone() }));
                self.attempts.insert(id, attempt);
                self.lacks_set = false;
            }
            // This view leaves too few signers and nodes contradict it, so waiting cannot help. The caller must read it
            // again.
            Err(_) if !self.is_hopeful() && self.is_contradicted(fleet) => self.finish(Err(SignFailure::ViewStale)),
            Err(_) => {
                // A lone node that contradicts the view may just be the first to apply a switch of the key. The others
                // can say so only in another set, which needs that node.
                for (_, until) in self.avoid.iter_mut().filter(|(node, _)| self.stale.contains(**node)) {
                    *until = (*until).min(now.plus(UNREADY_MILLIS));
                }
                self.launch_at = Some(now.plus(SIGNERS_RETRY_MILLIS));
            }
        }
    }

    /// Returns true if every awaited node is merely busy: it is responding to other requests, or has too much queued to
    /// have responded yet. Such nodes will respond, and another set would only add to their load. The wait lasts at
    /// most [`BUSY_MILLIS_MAX`]. A node that is down responds to nothing, and is replaced once its queue should have
    /// been done.
    fn waits_for_busy_nodes(&self, fleet: &Fleet, now: MonotonicMillis) -> bool {
        let mut live = self.attempts.values().filter(|attempt| !attempt.is_void).peekable();
        live.peek().is_some()
            && live.all(|attempt| {
                let waited = now.since(attempt.started);
                waited < BUSY_MILLIS_MAX
                    && attempt
                        .unanswered()
                        .all(|node| fleet.has_heard(node, attempt.started) || waited < fleet.overdue_millis(node))
            })
    }

    /// Returns true if [`Signing::work_ahead`] has something to do.
    #[must_use]
    pub fn can_work_ahead(&self) -> bool {
        self.begun.is_none() && !self.attempts.is_empty() && self.job.is_costly()
    }

    /// Computes what needs no answer, for all these signatures together. Call it while the signers work; else it is
    /// done when all have answered. No result depends on which signatures are taken together.
    pub fn work_ahead(signings: &mut [Self]) {
        let due = Vec::from_iter(signings.iter_mut().filter(|signing| signing.can_work_ahead()));
        let messages =
            Vec::from_iter(due.iter().map(|signing| (signing.job.key.public(), signing.job.message.as_slice())));
        let begun = Begun::compute_all(&messages);
        for (signing, begun) in due.into_iter().zip(begun) {
            signing.begun = begun;
        }
    }

    /// Handles a node's response.
    pub fn handle_answer(&mut self, attempt: AttemptId, node: NodeId, answer: SignAnswer, now: MonotonicMillis) {
        let is_trial = self.attempts.get(&attempt).is_some_and(Attempt::is_trial);
        // A repeated partial signature is not a proof.
        if (is_trial && matches!(answer, SignAnswer::Part(_))) || !self.is_awaited(attempt, node) {
            return;
        }
        if is_trial {
            return self.handle_proof(attempt, node, &answer, now);
        }
        match answer {
            SignAnswer::CommittedShare { share, commitment } => {
                self.take(attempt, node, [share, commitment].concat(), now)
            }
            SignAnswer::Part(part) => self.take(attempt, node, part.0, now),
            // No honest node sends the placeholder, or a proof that was not asked for.
            SignAnswer::Share(_) | SignAnswer::Proof(_) => self.accuse(attempt, [node].into(), now),
            SignAnswer::NotYet { reason, retry_after_millis } => {
                self.handle_not_yet(node, reason, u64::from(retry_after_millis), now);
                self.put_off += u32::from(self.void(attempt));
            }
            SignAnswer::Refused(refusal) => {
                let is_doubt = matches!(refusal, Refusal::CommitmentsInvalid { .. });
                let doubted = self.attempts.get(&attempt).filter(|_| is_doubt);
                let culprits = doubted.map(Attempt::without_commitments).unwrap_or_default();
                if culprits.is_empty() {
                    self.handle_refusal(node, refusal);
                    self.void(attempt);
                } else {
                    // The refusal is justified, so the blame goes to the nodes whose commitments are invalid.
                    self.accuse(attempt, culprits, now);
                }
            }
        }
        self.settle(now);
    }

    /// Handles a node that could not be reached or did not respond.
    pub fn handle_failure(&mut self, attempt: AttemptId, node: NodeId, now: MonotonicMillis) {
        if !self.is_awaited(attempt, node) {
            return;
        }
        self.avoid.insert(node, now.plus(UNREADY_MILLIS));
        if let Some(trial) = self.attempts.get(&attempt).filter(|attempt| attempt.is_trial()) {
            // The set is not void yet, because the other signers' proofs may still name the culprit.
            if trial.is_answered() {
                self.judge(attempt, now);
            }
            return;
        }
        self.void(attempt);
        self.settle(now);
    }

    /// Handles timers. Call it at the time that [`Signing::poll_timeout`] returned.
    pub fn handle_timeout(&mut self, now: MonotonicMillis) {
        if self.is_done {
            return;
        }
        if now.since(self.started) >= SIGNING_DEADLINE_MILLIS {
            return self.fail(now);
        }
        let is_due = |attempt: &Attempt| {
            attempt.is_trial() && !attempt.is_void && attempt.overdue_at.is_some_and(|at| now >= at)
        };
        let trials: Vec<AttemptId> =
            self.attempts.iter().filter(|(_, attempt)| is_due(attempt)).map(|(id, _)| *id).collect();
        for trial in trials {
            self.judge(trial, now);
        }
        for attempt in self.attempts.values_mut() {
            if attempt.overdue_at.is_none_or(|at| now < at) {
                continue;
            }
            attempt.overdue_at = None;
            self.effects.extend(attempt.unanswered().map(|node| Effect::Note { node, note: NodeNote::Slow }));
            if attempt.is_void {
                continue;
            }
            if self.hedges < HEDGES_MAX {
                self.hedges += 1;
                self.launch_at = Some(now);
            }
        }
        self.settle(now);
    }

    /// Returns the latest time at which to call [`Signing::handle_timeout`] or [`Signing::launch`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<MonotonicMillis> {
        if self.is_done {
            return None;
        }
        let overdue = self.attempts.values().filter_map(|attempt| attempt.overdue_at);
        overdue.chain(self.launch_at).chain([self.started.plus(SIGNING_DEADLINE_MILLIS)]).min()
    }

    /// The next thing to do.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    fn is_awaited(&mut self, attempt: AttemptId, node: NodeId) -> bool {
        !self.is_done && self.attempts.get_mut(&attempt).is_some_and(|attempt| attempt.take_answer(node))
    }

    fn take(&mut self, id: AttemptId, node: NodeId, given: Vec<u8>, now: MonotonicMillis) {
        self.attempts.entry(id).and_modify(|attempt| attempt.add(node, given));
        self.combine(id, now);
    }

    /// Combines a set's partial signatures once all have arrived.
    fn combine(&mut self, id: AttemptId, now: MonotonicMillis) {
        if self.attempts.get(&id).is_none_or(|attempt| attempt.is_void || !attempt.is_complete()) {
            return;
        }
        Self::work_ahead(std::slice::from_mut(self));
        let Some(attempt) = self.attempts.get_mut(&id) else { return };
        match attempt.combine(&self.job, self.begun.as_ref()) {
            Combined::Signature(signature) => {
                let signers = attempt.nodes().collect();
                self.finish(Ok(Signed { signature, signers, attempts: self.next, hedges: self.hedges }));
            }
            Combined::Culprits(culprits) => self.accuse(id, nodes_of(culprits), now),
            Combined::Unproved => {
                let item = attempt.proof_item(&self.job, now.plus(PROOF_MILLIS));
                self.effects.extend(attempt.nodes().map(|node| Effect::Send { attempt: id, node, item: item.clone() }));
            }
        }
    }

    fn handle_proof(&mut self, id: AttemptId, node: NodeId, answer: &SignAnswer, now: MonotonicMillis) {
        let Some(attempt) = self.attempts.get_mut(&id) else { return };
        let proof = if let SignAnswer::Proof(proof) = answer { Some(proof) } else { None };
        attempt.add_proof(&self.job, node, proof);
        let is_answered = attempt.is_answered();
        // The session may have ended since the parts were given.
        if let SignAnswer::Refused(refusal) = answer
            && classify(refusal) == RefusalClass::Verdict
        {
            self.handle_refusal(node, refusal.clone());
        }
        if is_answered {
            self.judge(id, now);
        }
    }

    /// Ends a trial with the proofs that came.
    fn judge(&mut self, id: AttemptId, now: MonotonicMillis) {
        let Some(attempt) = self.attempts.get(&id) else { return };
        let verdict = attempt.verdict();
        if verdict.is_key_faulty {
            self.is_key_faulty = true;
            // Other signers use other shares, so the next set leaves one of these nodes out.
            self.avoid.extend(attempt.nodes().next().map(|node| (node, now.plus(UNREADY_MILLIS))));
        }
        // At least one of t signers is honest. If no proof is valid, the cause is the document or the load, and
        // excluding all signers would let one Byzantine node stop every other document.
        if verdict.unproved.len() + verdict.culprits.len() < usize::from(self.rules.threshold.0) {
            for node in nodes_of(verdict.unproved) {
                self.leave_out(node, NodeNote::Unproved, now.plus(UNREADY_MILLIS));
            }
        }
        self.accuse(id, nodes_of(verdict.culprits), now);
        self.settle(now);
    }

    fn accuse(&mut self, id: AttemptId, culprits: BTreeSet<NodeId>, now: MonotonicMillis) {
        // It is more likely that this coordinator has the wrong public shares than that every signer is faulty.
        if culprits.len() == usize::from(self.rules.threshold.0) {
            return self.finish(Err(SignFailure::ViewStale));
        }
        for culprit in culprits {
            self.leave_out(culprit, NodeNote::Culprit, now.plus(SIGNING_DEADLINE_MILLIS));
        }
        self.void(id);
    }

    fn leave_out(&mut self, node: NodeId, note: NodeNote, until: MonotonicMillis) {
        self.avoid.insert(node, until);
        self.effects.push_back(Effect::Note { node, note });
    }

    fn handle_not_yet(&mut self, node: NodeId, reason: NotYet, retry_after_millis: u64, now: MonotonicMillis) {
        // The delay is the node's own word, so it is bounded on both sides.
        let millis = retry_after_millis.clamp(SIGNERS_RETRY_MILLIS, UNREADY_MILLIS);
        let note = match reason {
            NotYet::NonceUnknown => {
                self.effects.push_back(Effect::Note { node, note: NodeNote::CommitmentsGone });
                // A restart explains one unknown nonce. A node that says it again is avoided.
                if !self.nonces_unknown.insert(node) {
                    self.avoid.insert(node, now.plus(UNREADY_MILLIS));
                }
                return;
            }
            // The node lacks only this document's session or key, so it stays in use for other documents.
            NotYet::StateBehind => None,
            NotYet::Unconfirmed => Some(NodeNote::Unready { millis: UNREADY_MILLIS }),
            NotYet::Busy | NotYet::ClockBehind => Some(NodeNote::Unready { millis }),
        };
        self.effects.extend(note.map(|note| Effect::Note { node, note }));
        // The pause grows, so that a node which is never ready does not use up the others' nonces until the deadline.
        let times = self.not_ready.entry(node).or_default();
        *times += 1;
        self.avoid.insert(node, now.plus((millis * *times).min(UNREADY_MILLIS)));
    }

    fn handle_refusal(&mut self, node: NodeId, refusal: Refusal) {
        self.avoid.insert(node, self.started.plus(SIGNING_DEADLINE_MILLIS));
        match classify(&refusal) {
            RefusalClass::Verdict => self.refusals.add(node, refusal),
            RefusalClass::View => self.stale.add(node, refusal),
            RefusalClass::Node(note) => self.effects.push_back(Effect::Note { node, note }),
        }
        // Fewer refusals could come from nodes that are behind, while t others would sign. After n - t + 1, no set is
        // left.
        let quorum = self.rules.nodes + 1 - usize::from(self.rules.threshold.0);
        if let Some((refusal, nodes)) = self.refusals.agreed(quorum) {
            self.finish(Err(SignFailure::Refused { refusal, nodes }));
        } else if self.stale.agreed(quorum).is_some() || self.share_nodes_left() < usize::from(self.rules.threshold.0) {
            self.finish(Err(SignFailure::ViewStale));
        }
    }

    /// Returns true if an honest node contradicts the view, or if too few of its share nodes are in the cluster and
    /// agree with it.
    fn is_contradicted(&self, fleet: &Fleet) -> bool {
        let share_nodes = self.job.key.share_nodes().iter();
        let left = share_nodes.filter(|node| fleet.has(**node) && !self.stale.contains(**node)).count();
        self.stale.len() > usize::from(self.rules.liars) || left < usize::from(self.rules.threshold.0)
    }

    /// Counts the view's share nodes that have not contradicted it. Without t of them no set is left to ask, whatever
    /// the others would say.
    fn share_nodes_left(&self) -> usize {
        self.job.key.share_nodes().iter().filter(|node| !self.stale.contains(**node)).count()
    }

    /// Abandons a set. Returns false if it was already abandoned.
    fn void(&mut self, attempt: AttemptId) -> bool {
        let Some(attempt) = self.attempts.get_mut(&attempt) else { return false };
        self.lacks_set = true;
        !std::mem::replace(&mut attempt.is_void, true)
    }

    /// Forgets sets of which nothing more can come, and wants another one if none can bring the signature.
    fn settle(&mut self, now: MonotonicMillis) {
        if self.is_done {
            return;
        }
        let awaits_verdict = !(self.refusals.is_empty() && self.stale.is_empty());
        self.attempts.retain(|_, attempt| {
            !attempt.is_void || (awaits_verdict && !attempt.is_answered() && attempt.overdue_at.is_some())
        });
        // After a refusal the set's other answers most likely bring the quorum for it, or against the view; another set
        // would only burn nonces. A set that is overdue is not waited for.
        let waits = self.attempts.values().any(|attempt| attempt.overdue_at.is_some());
        if (self.attempts.is_empty() || (self.lacks_set && !waits)) && self.launch_at.is_none() {
            self.launch_at = Some(now);
        }
    }

    /// Returns true if too few of the view's share nodes are available for another set. No node reports that others
    /// have received shares since, so the caller must check, and start again if there are more.
    #[must_use]
    pub const fn is_short_of_signers(&self) -> bool {
        self.is_short
    }

    /// Returns true if a set remains that can produce the signature.
    #[must_use]
    pub fn is_hopeful(&self) -> bool {
        self.attempts.values().any(|attempt| !attempt.is_void)
    }

    /// Returns true if a set proved all of its partial signatures and they still did not combine to a valid signature.
    /// The caller must raise an alarm for the key.
    #[must_use]
    pub const fn is_key_faulty(&self) -> bool {
        self.is_key_faulty
    }

    fn fail(&mut self, now: MonotonicMillis) {
        let key = self.is_key_faulty.then(|| KEY_FAULTY.to_owned());
        let refusals = key.into_iter().chain(self.refusals.describe()).chain(self.stale.describe()).collect();
        let threshold = self.rules.threshold.0;
        self.finish(Err(SignFailure::Unavailable {
            threshold,
            attempts: self.next,
            millis: now.since(self.started),
            refusals,
        }));
    }

    fn finish(&mut self, outcome: Result<Signed, SignFailure>) {
        self.is_done = true;
        self.attempts.clear();
        self.effects.push_back(Effect::Done(outcome));
    }
}

fn describe(refusals: &[String]) -> String {
    if refusals.is_empty() { String::new() } else { format!("; {}", refusals.join("; ")) }
}
