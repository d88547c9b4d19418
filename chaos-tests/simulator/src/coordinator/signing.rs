//! One signature: a view of the credential that enough nodes agree on, signer sets until one has signed, and the answer
//! to the client.

use std::collections::BTreeSet;
use std::sync::Arc;

use warifu_coordinator_core::{
    AttemptId, Effect, GroupKey, Job, NodeNote, Rules, SignFailure, Signed, Signing, is_view_due,
};
use warifu_core::registry::{ClusterRecord, CredentialRecord, StoreNumbers};
use warifu_pki::{CertificateKey, render_csr};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{OrderCall, OrderReply, Read, SignCall, SignReply, View};
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId, Refusal, Threshold};
use warifu_threshold::rsa::KeyState;

use super::{CachedView, Pursuit, Reading, Wish};
use crate::cost::{self, Of};
use crate::event::{Party, Reply, Request};
use crate::fact::{Fact, Released, Unshown};
use crate::outages::Service;
use crate::world::World;

/// Deadlines of the coordinator's shell.
const SIGN_CALL_DEADLINE: u64 = 3_000;
const READ_CALL_DEADLINE: u64 = 1_000;
/// A credential may change once while a document of it is signed.
const VIEWS_MAX: u32 = 2;
/// Signatures, of a thousand, that a lying coordinator keeps from its clients.
const WITHHELD: u32 = 100;

struct NoSignature {
    reason: String,
    refusal: Option<Refusal>,
}

impl NoSignature {
    fn words(reason: &str) -> Self {
        Self { reason: reason.to_owned(), refusal: None }
    }
}

impl World {
    /// A client asks for a signature; [`World::wish_over`] hears of the end.
    pub(crate) fn wish(&mut self, number: usize, job: u64, wish: Wish) {
        let Some(coordinator) = self.coordinators.get_mut(number).filter(|one| one.is_up) else {
            return self.wish_over(job, None);
        };
        coordinator.jobs.insert(job, Pursuit { wish, signing: None, views_left: VIEWS_MAX, due_at: None });
        self.begin_job(number, job);
    }

    fn begin_job(&mut self, number: usize, job: u64) {
        let (now, cluster) = (self.now, Arc::clone(self.log.cluster()));
        let coordinator = &mut self.coordinators[number];
        let Some(pursuit) = coordinator.jobs.get_mut(&job) else { return };
        if let Wish::KeyTest { credential, epoch, state, .. } = &pursuit.wish {
            let made = cost::of(Of::Threshold, || key_test(*credential, *epoch, state, cluster.threshold));
            return self.gather(number, job, made);
        }
        if let Wish::NextCsr { credential, key, seen } = &pursuit.wish {
            pursuit.views_left = 0;
            let made = cost::of(Of::Threshold, || next_csr(*credential, *key, seen, &cluster));
            return self.gather(number, job, made);
        }
        let is_due = |cached: &CachedView| {
            is_view_due(now.saturating_sub(cached.asked_at), false, cached.key.share_nodes(), &cluster.node_ids())
        };
        let Some(view) = coordinator.views.get(&pursuit.wish.credential()).filter(|cached| !is_due(cached)).cloned()
        else {
            return self.read_view(number, job);
        };
        pursuit.views_left -= 1;
        let CachedView { view, key, .. } = view;
        let made = match &pursuit.wish {
            Wish::Document(_, request) => view.certificate.and_then(|certificate| {
                let made = Job::document(request.clone(), certificate.as_slice(), view.epoch, key).ok()?;
                Some((made.job, made.rendered.signed_info))
            }),
            Wish::Csr(credential) => {
                let info = render_csr(&view.subject, &CertificateKey::of_threshold(&key.public_key())).info;
                Some((Job::csr(*credential, view.version, info.clone(), view.epoch, key), info))
            }
            // These bring their key with them.
            Wish::KeyTest { .. } | Wish::NextCsr { .. } => None,
        };
        self.gather(number, job, made);
    }

    /// Begins to gather a signature of this message, if there is one to gather.
    fn gather(&mut self, number: usize, job: u64, made: Option<(Job, Vec<u8>)>) {
        let (clock, cluster) = (self.coordinator_clock(), Arc::clone(self.log.cluster()));
        let Some((made, message)) = made else {
            return self.job_over(number, job, Err(NoSignature::words("there is nothing to gather")));
        };
        let Some(pursuit) = self.coordinators[number].jobs.get_mut(&job) else { return };
        let rules = Rules { nodes: cluster.nodes.len(), threshold: cluster.threshold, liars: cluster.liars };
        pursuit.signing = Some((Signing::new(made, rules, clock), message));
        self.drive(number, job);
    }

    /// Does all that one signature asks for now.
    fn drive(&mut self, number: usize, job: u64) {
        let (clock, now) = (self.coordinator_clock(), self.now);
        loop {
            let coordinator = &mut self.coordinators[number];
            let generation = coordinator.generation;
            let Some(pursuit) = coordinator.jobs.get_mut(&job) else { return };
            let views_left = pursuit.views_left;
            let Some((signing, _)) = &mut pursuit.signing else { return };
            if signing.wants_signers(clock) {
                cost::of(Of::Threshold, || signing.launch(&mut coordinator.fleet, clock, &mut coordinator.dice.0));
            }
            let Some(effect) = signing.poll_effect() else {
                if signing.wants_signers(clock) {
                    continue;
                }
                let timeout = signing.poll_timeout().map(|at| at.since(clock).max(1));
                if let Some(after) = timeout
                    && pursuit.due_at.is_none_or(|at| at <= now || now + after < at)
                {
                    pursuit.due_at = Some(now + after);
                    self.after(after, move |world| world.job_due(number, generation, job));
                }
                return;
            };
            match effect {
                Effect::Send { attempt, node, item } => {
                    let wanted = coordinator.fleet.commitments_wanted(node, clock);
                    let call = SignCall::SignBatch { items: vec![item], refill: wanted as u16 };
                    let request = Request::Sign(coordinator.name.clone(), call);
                    self.call(Party::Coordinator(number), node, request, SIGN_CALL_DEADLINE, move |world, reply| {
                        world.item_answered(number, job, (views_left, attempt), node, reply.as_ref());
                        world.sign_replied(number, node, (wanted, now), reply);
                        world.drive(number, job);
                    });
                }
                Effect::Note { node, note } => {
                    coordinator.fleet.note(node, clock, note);
                    let coordinator = coordinator.name.clone();
                    if note == NodeNote::Culprit {
                        self.tell(Fact::Blamed { coordinator, site: node });
                    }
                    self.counters.injected("part not proved in time", u64::from(note == NodeNote::Unproved));
                }
                Effect::Done(outcome) => return self.gathered(number, job, outcome),
            }
        }
    }

    /// Each view counts its attempts from 0, so an answer counts only under the view that it was asked by.
    fn item_answered(&mut self, number: usize, job: u64, asked: (u32, AttemptId), node: NodeId, reply: Option<&Reply>) {
        let (clock, (views_left, attempt)) = (self.coordinator_clock(), asked);
        let pursuit = self.coordinators[number].jobs.get_mut(&job).filter(|pursuit| pursuit.views_left == views_left);
        let Some(Pursuit { signing: Some((signing, _)), .. }) = pursuit else { return };
        match reply {
            Some(Reply::Sign(SignReply { answers, .. })) if answers.len() == 1 => {
                cost::of(Of::Threshold, || signing.handle_answer(attempt, node, answers[0].clone(), clock));
            }
            Some(_) | None => signing.handle_failure(attempt, node, clock),
        }
    }

    fn job_due(&mut self, number: usize, generation: u64, job: u64) {
        let clock = self.coordinator_clock();
        let Some(coordinator) = self.running_coordinator(number, generation) else { return };
        if let Some((signing, _)) = coordinator.jobs.get_mut(&job).and_then(|pursuit| pursuit.signing.as_mut()) {
            signing.handle_timeout(clock);
            self.drive(number, job);
        }
    }

    fn gathered(&mut self, number: usize, job: u64, outcome: Result<Signed, SignFailure>) {
        // A refusal says nothing of the service: one node more than may lie can give it.
        if matches!(outcome, Ok(_) | Err(SignFailure::Unavailable { .. })) {
            self.note_request(number, Service::Documents, outcome.is_ok());
        }
        let coordinator = &mut self.coordinators[number];
        let Some(pursuit) = coordinator.jobs.get_mut(&job) else { return };
        match outcome {
            Err(SignFailure::ViewStale) if pursuit.views_left > 0 => {
                coordinator.views.remove(&pursuit.wish.credential());
                pursuit.signing = None;
                self.read_view(number, job);
            }
            Err(failure) => {
                let refusal =
                    if let SignFailure::Refused { refusal, .. } = &failure { Some(refusal.clone()) } else { None };
                self.job_over(number, job, Err(NoSignature { reason: failure.to_string(), refusal }));
            }
            Ok(signed) => {
                let message = pursuit.signing.take().map(|(_, message)| message).unwrap_or_default();
                self.job_over(number, job, Ok((message, signed)));
            }
        }
    }

    fn job_over(&mut self, number: usize, job: u64, outcome: Result<(Vec<u8>, Signed), NoSignature>) {
        let coordinator = &mut self.coordinators[number];
        let Some(Pursuit { wish, .. }) = coordinator.jobs.remove(&job) else { return };
        let name = coordinator.name.clone();
        let request = wish.asked_for();
        let withholds = coordinator.lies && !self.is_quiet && coordinator.dice.permille(WITHHELD);
        if let Some(response) = self.responses.get_mut(&job) {
            *response =
                Some(outcome.as_ref().map(|(_, signed)| signed.signature.clone()).map_err(|no| no.refusal.clone()));
        }
        match outcome {
            Ok((message, signed)) => {
                let released = Released {
                    coordinator: name,
                    credential: wish.credential(),
                    request,
                    message: Unshown(message.clone()),
                    signature: Blob(signed.signature.clone()),
                    signers: signed.signers,
                };
                self.tell(Fact::Signed(Box::new(released)));
                if withholds {
                    self.counters.injected("signature withheld by a coordinator", 1);
                    return self.wish_over(job, None);
                }
                self.wish_over(job, Some(Ok((message, signed.signature))));
            }
            Err(NoSignature { reason, refusal }) => {
                let is_number_used = refusal == Some(Refusal::SeqUsed);
                self.tell(Fact::NotSigned { request, reason: reason.clone(), is_number_used });
                self.wish_over(job, Some(Err(reason)));
            }
        }
    }

    /// Asks every node for its view of a credential.
    fn read_view(&mut self, number: usize, job: u64) {
        let nodes: BTreeSet<NodeId> = self.log.cluster().node_ids().into_iter().collect();
        let coordinator = &mut self.coordinators[number];
        let Some(credential) = coordinator.jobs.get(&job).map(|pursuit| pursuit.wish.credential()) else { return };
        let reading = coordinator.reading.entry(credential).or_default();
        reading.jobs.push(job);
        if reading.jobs.len() > 1 {
            return;
        }
        reading.waits.clone_from(&nodes);
        for node in nodes {
            let request = Request::Order(OrderCall::Read(Read::Credential(credential)));
            let then = move |world: &mut Self, reply| world.view_answered(number, node, credential, reply);
            self.call(Party::Coordinator(number), node, request, READ_CALL_DEADLINE, then);
        }
    }

    /// A reading counts when f+1 nodes agree on it; of several, the newest.
    fn view_answered(&mut self, number: usize, node: NodeId, credential: CredentialId, reply: Option<Reply>) {
        let (now, cluster) = (self.now, self.log.cluster());
        let (needed, threshold) = (usize::from(cluster.liars) + 1, cluster.threshold);
        let coordinator = &mut self.coordinators[number];
        let Some(reading) = coordinator.reading.get_mut(&credential) else { return };
        if !reading.waits.remove(&node) {
            return;
        }
        if let Some(Reply::Order(OrderReply::View(view))) = reply {
            reading.answers.push(match view {
                Some(View::Credential(view)) => Some(*view),
                Some(_) | None => None,
            });
        }
        if !reading.waits.is_empty() {
            return;
        }
        let Some(Reading { answers, jobs, .. }) = coordinator.reading.remove(&credential) else { return };
        let agreed = answers
            .iter()
            .flatten()
            .filter(|view| answers.iter().flatten().filter(|other| other == view).count() >= needed)
            .max_by_key(|view| view.version.0);
        let key = agreed.and_then(|view| {
            let package = view.public_key_package.as_ref()?;
            cost::of(Of::Threshold, || GroupKey::parse(package.as_slice(), threshold)).ok()?.held_by(&view.holders).ok()
        });
        let found = agreed.cloned().zip(key).map(|(view, key)| CachedView { view, key: Arc::new(key), asked_at: now });
        // What can still be asked by the one that is there may well be enough to sign, until the next try.
        let kept = || coordinator.views.get(&credential).map(|kept| CachedView { asked_at: now, ..kept.clone() });
        match found.or_else(kept) {
            Some(view) => {
                coordinator.views.insert(credential, view);
                for job in jobs {
                    self.begin_job(number, job);
                }
                self.forget_unfinished(number, credential);
            }
            None => {
                for job in jobs {
                    self.job_over(number, job, Err(NoSignature::words("too few sites agree on the credential")));
                }
            }
        }
    }

    /// A certificate is about to come where there is none; no node would say that the view is old.
    fn forget_unfinished(&mut self, number: usize, credential: CredentialId) {
        let views = &mut self.coordinators[number].views;
        if views.get(&credential).is_some_and(|cached| cached.view.certificate.is_none()) {
            views.remove(&credential);
        }
    }
}

fn next_csr(
    credential: CredentialId,
    handle: KeyHandle,
    seen: &CredentialRecord,
    cluster: &ClusterRecord,
) -> Option<(Job, Vec<u8>)> {
    let public = seen.key.as_ref()?;
    let holders = StoreNumbers::of(cluster).share_nodes(&seen.share_nodes);
    let key = GroupKey::parse(public.public_key_package.as_slice(), cluster.threshold).ok()?.held_by(&holders).ok()?;
    let info = render_csr(&seen.subject, &public.public_key()).info;
    Some((Job::next_csr(credential, handle, seen.version, info.clone(), seen.epoch, Arc::new(key)), info))
}

/// The signature by which a dealt key comes into use, with the line that it is of.
fn key_test(credential: CredentialId, epoch: Epoch, state: &Blob, threshold: Threshold) -> Option<(Job, Vec<u8>)> {
    let key = GroupKey::parse(state.as_slice(), threshold).ok()?;
    let line = KeyState::decode(state.as_slice()).ok()?.test_line().into_bytes();
    Some((Job::key_test(credential, line.clone(), epoch, Arc::new(key)), line))
}
