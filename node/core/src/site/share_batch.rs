//! Processing of one batch of items: the checks, the writes that must be durable before a share leaves, and the
//! responses.
//!
//! Everything but the waiting for the disk is here, without a clock of its own, so that the simulator runs the same
//! steps in the same order.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use warifu_protocol::limits::SIGNATURE_BYTES_MAX;
use warifu_protocol::wire::{NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{AuditEntry, AuditEvent, CredentialId, Epoch, Name, NodeId, Refusal, StopObject, UnixMillis};
use warifu_threshold::Pending;

use super::audit_write::{AuditWrite, SpendOutcome};
use super::gate::Gate;
use super::holds::{HoldMark, Holds};
use super::rate_bound::RateBound;
use crate::map_items::MapItems;
use crate::registry::{StateStore, StateStoreError};
use crate::signer::{self, CheckContext, CheckError, CheckedWork, KeyShare, MonotonicMillis, NoncePools, Prepared};

/// When a coordinator should ask an unconfirmed node again.
const RETRY_UNCONFIRMED_MILLIS: u32 = 1000;

/// Refusals written to the audit log in one second; more are only counted, so that a coordinator cannot fill the disk
/// with them.
pub const REFUSALS_AUDITED_PER_SECOND: u32 = 200;

/// The parts of the node that every item is checked against.
#[derive(Clone, Copy)]
pub struct ShareIssuer<'a, M> {
    /// This node.
    pub node: NodeId,
    /// Whether it may sign at all.
    pub gate: &'a Gate,
    /// The stops that it enforces ahead of the log.
    pub holds: &'a Holds,
    /// Its unused nonces.
    pub pools: &'a Mutex<NoncePools>,
    /// The rate limit on audit entries for refusals.
    pub refusals: &'a RateBound,
    /// The executor that processes the items.
    pub mapper: M,
}

/// Checked items with their nonces, which wait for their audit entries to reach the disk.
pub struct ShareBatch {
    /// Each item with the index of its audit write. The index is unused if the item has no write.
    steps: Vec<(Step, usize)>,
    since: HoldMark,
}

/// One item on its way to an answer.
enum Step {
    Answered(SignAnswer),
    Prepared(Prepared),
}

impl<M: MapItems> ShareIssuer<'_, M> {
    /// Checks and renders in parallel, takes nonces one after the other, and says what must be on disk before
    /// [`Self::answer`] is called.
    ///
    /// `open` gives the view of applied state; it is called after the mark of the holds was taken, so that a stop that
    /// comes in between is noticed when the share is made.
    pub fn prepare<S: StateStore + Sync>(
        &self,
        open: impl FnOnce() -> Result<S, String>,
        coordinator: &Name,
        items: Vec<SignItem>,
        now: UnixMillis,
        boot_now: MonotonicMillis,
    ) -> (ShareBatch, Vec<AuditWrite>) {
        let since = self.holds.mark();
        let view = open().map_err(|reason| StateStoreError { reason });
        let state = view.and_then(|view| Ok((CheckContext::read(&view, self.node, now)?, view)));
        let is_open = self.gate.is_open();
        let checked = self.mapper.map_items(items, |item: SignItem| {
            let outcome = match &state {
                _ if !is_open => Err(unconfirmed()),
                Ok((context, view)) => {
                    signer::check(view, context, &item).map_err(answer_to).and_then(|work| self.unheld(work, since))
                }
                Err(error) => Err(CheckError::from(error.clone()).into()),
            };
            (item, outcome)
        });
        let mut steps = Vec::with_capacity(checked.len());
        let mut writes = Vec::new();
        for (item, outcome) in checked {
            let step = match outcome {
                Ok(work) => self.take_nonce(work, coordinator, boot_now),
                Err(answer) => Step::Answered(answer),
            };
            let write = match &step {
                Step::Prepared(prepared) => Some(AuditWrite {
                    entry: AuditEntry::new(now, prepared.audit_event(coordinator)),
                    // The number is spent in the write of the audit entry, so it signs no second document after a crash
                    // either.
                    spend: prepared.spend_key(),
                    otherwise: Some(AuditEntry::new(now, signer::refused_event(&item, Refusal::SeqUsed, coordinator))),
                }),
                Step::Answered(answer) => self
                    .answered_event(&item, answer, coordinator)
                    .filter(|_| self.refusals.admits(now.as_secs()))
                    .map(|event| AuditWrite::plain(AuditEntry::new(now, event))),
            };
            let place = writes.len();
            writes.extend(write);
            steps.push((step, place));
        }
        (ShareBatch { steps, since }, writes)
    }

    /// Does the public arithmetic of the shares, for a shell that waits for its disk. Answers are the same without it.
    pub fn work_ahead(&self, batch: &mut ShareBatch) {
        let prepared = batch.steps.iter_mut().filter_map(|(step, _)| match step {
            Step::Prepared(prepared) => Some(prepared),
            Step::Answered(_) => None,
        });
        self.mapper.map_items(prepared.collect(), Prepared::work_ahead);
    }

    /// Computes the shares, and partial RSA signatures of one size in groups. `outcomes` has the result of each audit
    /// write. It is `None` if the writes failed, and then every item is refused.
    ///
    /// `random` supplies the randomness of RSA proofs. `share` returns this node's share for a key's handle, or the
    /// answer to send instead.
    pub fn answer(
        &self,
        batch: ShareBatch,
        outcomes: Option<Vec<SpendOutcome>>,
        boot_now: impl Fn() -> MonotonicMillis + Sync,
        random: impl Fn() -> [u8; 32] + Sync,
        share: impl Fn(CredentialId, Epoch) -> Result<KeyShare, SignAnswer> + Sync,
    ) -> Vec<SignAnswer> {
        let ShareBatch { steps, since } = batch;
        // No share may leave without its audit entry on disk. Dropping the steps wipes their nonces.
        let Some(outcomes) = outcomes else {
            return steps.iter().map(|_| SignAnswer::Refused(Refusal::AuditUnavailable)).collect();
        };
        let mut answers = Vec::with_capacity(steps.len());
        let mut by_part_size = BTreeMap::<_, Vec<_>>::new();
        for (position, (step, place)) in steps.into_iter().enumerate() {
            match step {
                Step::Answered(answer) => answers.push((position, answer)),
                Step::Prepared(_) if !is_free(outcomes.get(place)) => {
                    answers.push((position, SignAnswer::Refused(Refusal::SeqUsed)));
                }
                Step::Prepared(prepared) => {
                    by_part_size.entry(prepared.part_size()).or_default().push((position, prepared));
                }
            }
        }
        let sign = |group| self.sign(group, since, &boot_now, &random, &share);
        for (part_size, items) in by_part_size {
            match part_size {
                Some(size) => answers.extend(self.mapper.map_groups(size, items, sign)),
                None => answers.extend(self.mapper.map_items(items, |item| sign(vec![item])).into_iter().flatten()),
            }
        }
        answers.sort_unstable_by_key(|(position, _)| *position);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    fn take_nonce(&self, work: CheckedWork, coordinator: &Name, boot_now: MonotonicMillis) -> Step {
        let prepared = match work.own_nonce() {
            None => work.without_nonces(boot_now),
            Some(nonce) => {
                let nonces = self.pools.lock().take(boot_now, coordinator, nonce);
                let Some(nonces) = nonces else { return Step::Answered(CheckError::nonce_unknown().into()) };
                work.take(nonces)
            }
        };
        prepared.map_or_else(|refusal| Step::Answered(SignAnswer::Refused(refusal)), Step::Prepared)
    }

    /// Returns the audit event for an item that gets no share. A nonce that is requested twice, or a session that
    /// nobody opened, may indicate an attack; a node that is unconfirmed, busy or waiting for its clock records nothing
    /// about the item.
    fn answered_event(&self, item: &SignItem, answer: &SignAnswer, coordinator: &Name) -> Option<AuditEvent> {
        match answer {
            SignAnswer::Refused(refusal) => Some(signer::refused_event(item, refusal.clone(), coordinator)),
            SignAnswer::NotYet { reason: reason @ (NotYet::NonceUnknown | NotYet::StateBehind), .. } => {
                let (request, credential) = match &item.work {
                    // An oversized signature is omitted, as in `signer::refused_event`.
                    SignWork::Document { request, .. } => {
                        ((request.signature.len() <= SIGNATURE_BYTES_MAX).then(|| request.clone()), None)
                    }
                    other => (None, other.credential()),
                };
                let nonce = item.signers.iter().find(|signer| signer.node == self.node).map(|signer| signer.nonce);
                Some(AuditEvent::ShareNotYet {
                    request,
                    credential,
                    nonce,
                    reason: *reason,
                    coordinator: coordinator.clone(),
                })
            }
            SignAnswer::NotYet { reason: NotYet::Unconfirmed | NotYet::Busy | NotYet::ClockBehind, .. }
            | SignAnswer::CommittedShare { .. }
            | SignAnswer::Share(_)
            | SignAnswer::Part(_)
            | SignAnswer::Proof(_) => None,
        }
    }

    /// Refuses work whose credential, session or card has been stopped.
    fn unheld(&self, work: CheckedWork, since: HoldMark) -> Result<CheckedWork, SignAnswer> {
        match self.holds.refuses(&work.objects(), since) {
            Some(refusal) => Err(SignAnswer::Refused(refusal)),
            None => Ok(work),
        }
    }

    /// Computes the shares of a group together. Each item comes with its position in the batch, and so does its answer.
    fn sign(
        &self,
        group: Vec<(usize, Prepared)>,
        since: HoldMark,
        boot_now: &impl Fn() -> MonotonicMillis,
        random: &impl Fn() -> [u8; 32],
        share: &impl Fn(CredentialId, Epoch) -> Result<KeyShare, SignAnswer>,
    ) -> Vec<(usize, SignAnswer)> {
        let stopped = |objects: &[StopObject]| self.holds.refuses(objects, since).map(SignAnswer::Refused);
        let start = |prepared: Prepared, objects: &[StopObject]| -> Result<Pending, SignAnswer> {
            // An alarm may have closed the gate while the batch waited for the disk.
            if !self.gate.is_open() {
                return Err(unconfirmed());
            }
            // A stop may have come in that time too. The share is then not even decrypted.
            if let Some(refused) = stopped(objects) {
                return Err(refused);
            }
            let share = share(prepared.work().key(), prepared.work().epoch())?;
            Ok(prepared.start(boot_now(), &share, random())?)
        };
        let (mut answers, mut started, mut pending) = (Vec::new(), Vec::new(), Vec::new());
        for (position, prepared) in group {
            let objects = prepared.work().objects();
            match start(prepared, &objects) {
                Ok(share) => {
                    started.push((position, objects));
                    pending.push(share);
                }
                Err(answer) => answers.push((position, answer)),
            }
        }
        for ((position, objects), made) in started.into_iter().zip(signer::finish_all(pending)) {
            // A stop does not wait for this computation, so its receipt may have been sent meanwhile. The share may
            // leave only if it was finished before the hold began.
            answers.push((position, stopped(&objects).unwrap_or(made)));
        }
        answers
    }
}

/// Returns whether the audit entry was written, and no other request had used the request number.
fn is_free(outcome: Option<&SpendOutcome>) -> bool {
    outcome == Some(&SpendOutcome::Recorded)
}

/// Returns the response of a node that is not confirmed, or cannot decrypt its shares.
#[must_use]
pub const fn unconfirmed() -> SignAnswer {
    SignAnswer::NotYet { reason: NotYet::Unconfirmed, retry_after_millis: RETRY_UNCONFIRMED_MILLIS }
}

fn answer_to(error: CheckError) -> SignAnswer {
    if let CheckError::Store(error) = &error {
        tracing::error!(error = error as &dyn std::error::Error, "the state cannot be read");
    }
    error.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_requires_recorded_unused_number() {
        assert!(is_free(Some(&SpendOutcome::Recorded)));
        assert!(!is_free(Some(&SpendOutcome::UsedForAnother)), "the number signs another document already");
        assert!(!is_free(None), "nothing was written");
    }
}
