//! A node's part in one open attempt: whether it joins, and what it asks of the shell.

use std::sync::Arc;

use parking_lot::Mutex;
use rand_core::CryptoRngCore;
use warifu_protocol::cluster::revisions;
use warifu_protocol::generation::{GenerationFailure, GenerationStep, RsaGeneration};
use warifu_protocol::{ClusterRecord, Command, CredentialId, Epoch, Genesis, UnixMillis};

use super::driver::{GenerationEffect, GenerationInputs};
use super::mailbox::Mailbox;
use super::member::{Failure, Stage, Terms};
use crate::ceremony::ed25519::generation::DEADLINE_GRACE_MILLIS;
use crate::ceremony::retry::{PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::rsa::dealing::OneTimeKeys;
use crate::ceremony::shares::OpenShare;
use crate::ceremony::terms::report_contradiction;
use crate::identity::NodeIdentity;
use crate::origin::OrderedKey;
use crate::registry::{GenerationAttempt, GenerationReads as _, Registry as _, StateStore, StateStoreError};

/// What this node brings to every attempt.
pub(super) struct Participant<M> {
    pub(super) identity: NodeIdentity,
    pub(super) genesis: Arc<Genesis>,
    pub(super) maker: M,
}

/// What this node has of one attempt.
pub(super) struct Participation<M: OneTimeKeys> {
    pub(super) credential: CredentialId,
    /// `None` until this node has decided whether to join.
    pub(super) member: Option<Result<(Terms, Stage<M>), Failure>>,
    pub(super) batches: u32,
    proposed: Proposed,
}

/// The step that was proposed last, and when.
#[derive(Default)]
pub(super) struct Proposed(Option<(Epoch, &'static str, UnixMillis)>);

impl<M: OneTimeKeys> Participation<M> {
    pub(super) const fn new(credential: CredentialId) -> Self {
        Self { credential, member: None, batches: 0, proposed: Proposed(None) }
    }

    pub(super) fn mailbox(&self) -> Option<Arc<Mutex<Mailbox>>> {
        self.member.iter().flatten().next().map(|(terms, _)| Arc::clone(&terms.mailbox))
    }

    /// Returns the time at which the current round began, if all its messages have arrived.
    pub(super) fn complete_round(&self) -> Option<UnixMillis> {
        let Some(Ok((terms, Stage::Running { since, .. }))) = &self.member else { return None };
        terms.mailbox.lock().missing().is_empty().then_some(*since)
    }
}

impl<M: OneTimeKeys + Clone> Participant<M> {
    /// Goes on with one attempt by at most one round.
    pub(super) fn take_part<S: StateStore>(
        &mut self,
        (attempt, own_part): (&GenerationAttempt, &mut Participation<M>),
        inputs: &GenerationInputs,
        state: &S,
        disk: &impl OpenShare,
        rng: &mut impl CryptoRngCore,
    ) -> Result<Vec<GenerationEffect>, StateStoreError> {
        let (own, roster, mut effects) = (self.identity.node(), state.cluster()?.roster_version, Vec::new());
        let member = match own_part.member.take() {
            Some(member) => member,
            None => self.join(attempt, inputs, state, disk)?.map(|terms| (terms, Stage::Joining)),
        };
        let member = member.and_then(|(terms, stage)| {
            if terms.ordered.context != attempt.context || terms.mailbox.lock().roster != roster {
                report_contradiction("the order or the roster of a key generation");
                return Err(Failure(GenerationFailure::Unordered, vec![own]));
            }
            stage.advance(&terms, attempt, inputs, disk, &mut self.maker, rng).map(|stage| (terms, stage))
        });
        let step = match &member {
            Ok((terms, stage)) => {
                if let Stage::Running { generation, .. } = stage {
                    own_part.batches = generation.batches();
                }
                let mut due = terms.mailbox.lock().due(inputs.now);
                // Each node begins with its successor, so that they do not all send to one node first.
                due.sort_by_key(|(to, _)| *to < own);
                effects.extend(due.into_iter().map(|(to, message)| GenerationEffect::Send { to, message }));
                effects.extend(stage.write(terms, inputs));
                stage.entry(terms, attempt, inputs)
            }
            // Its shares are on disk, so it need not abort if it restarts after its confirmation.
            Err(Failure(GenerationFailure::Interrupted, _)) if attempt.confirmed.contains_key(&own) => None,
            Err(Failure(cause, suspects)) => Some(GenerationStep::Abort { cause: *cause, suspects: suspects.clone() }),
        };
        own_part.member = Some(member);
        let is_overdue = inputs.now >= attempt.deadline.plus(DEADLINE_GRACE_MILLIS);
        let step = step.or_else(|| is_overdue.then_some(GenerationStep::Overdue));
        effects.extend(step.and_then(|step| self.propose(&mut own_part.proposed, inputs.now, attempt.epoch, step)));
        Ok(effects)
    }

    /// Decides whether to join. The state may be forged, so this node verifies the order itself.
    fn join<S: StateStore>(
        &self,
        attempt: &GenerationAttempt,
        inputs: &GenerationInputs,
        state: &S,
        disk: &impl OpenShare,
    ) -> Result<Result<Terms, Failure>, StateStoreError> {
        let (&GenerationAttempt { credential, epoch, .. }, own) = (attempt, self.identity.node());
        let refused = |cause| Ok(Err(Failure(cause, vec![own])));
        // The protocol allows one start for each epoch. The record on disk enforces that across a restart or a forked
        // log.
        if inputs.recorded_epoch >= epoch || !attempt.not_joined.contains(&own) {
            return refused(GenerationFailure::Interrupted);
        }
        let cluster = state.cluster()?;
        let ordered = self.ordered_key(attempt, &cluster, state)?;
        // A forged state must not make this node overwrite shares that it has.
        let Some(ordered) = ordered.filter(|_| disk.open_record(credential, epoch).is_none()) else {
            report_contradiction("the officers' orders or this node's shares");
            return refused(GenerationFailure::Unordered);
        };
        // The state keeps only the latest proofs of origin, and this key's will replace one.
        if !inputs.has_latest_proofs {
            return refused(GenerationFailure::Storage);
        }
        let others = cluster.node_ids().into_iter().filter(|node| *node != own).collect();
        let mailbox = Arc::new(Mutex::new(Mailbox::new(epoch, cluster.roster_version, others)));
        Ok(Ok(Terms { own, credential, epoch, ordered, mailbox }))
    }

    /// Verifies the order under the revision for which it was approved, which must have the present nodes.
    fn ordered_key<S: StateStore>(
        &self,
        attempt: &GenerationAttempt,
        cluster: &ClusterRecord,
        state: &S,
    ) -> Result<Option<OrderedKey>, StateStoreError> {
        let Some(order) = state.queued_order(attempt.credential)? else { return Ok(None) };
        let approved =
            |revision: &ClusterRecord| OrderedKey::approved(revision, &order, attempt.credential, attempt.epoch);
        if let Some(ordered) = approved(cluster) {
            return Ok(Some(ordered));
        }
        let earlier = revisions(&self.genesis, &state.roster_orders(0, usize::MAX)?).unwrap_or_default();
        Ok(earlier.iter().filter(|revision| revision.has_nodes_of(cluster)).find_map(approved))
    }

    /// Proposes a step, unless the same was proposed a moment ago.
    pub(super) fn propose(
        &self,
        proposed: &mut Proposed,
        now: UnixMillis,
        epoch: Epoch,
        step: GenerationStep,
    ) -> Option<GenerationEffect> {
        let last = proposed.0.filter(|last| (last.0, last.1) == (epoch, step.kind())).map(|(.., at)| at);
        is_due(last, now, PROPOSE_RETRY_MILLIS).then(|| {
            proposed.0 = Some((epoch, step.kind(), now));
            GenerationEffect::Propose(Command::RsaGeneration(self.identity.sign(RsaGeneration { epoch, step })))
        })
    }
}
