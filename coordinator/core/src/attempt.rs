//! One signer set working on one document. Each signer's share depends on the other members of the set, so if one
//! signer fails the whole attempt is void.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::wire::{SignItem, SignWork, SignerCommitments};
use warifu_protocol::{Blob, NodeId, NonceId};
use warifu_threshold::{Begun, Combination, Combined, SiteSet, Verdict};

use crate::MonotonicMillis;
use crate::commitments::Commitments;
use crate::job::Job;

#[derive(Debug)]
pub(crate) struct Attempt {
    combination: Combination,
    signers: Vec<SignerCommitments>,
    answered: BTreeSet<NodeId>,
    /// True if the attempt can no longer produce a signature. Further responses may still explain why.
    pub(crate) is_void: bool,
    /// The time at which its signers were chosen.
    pub(crate) started: MonotonicMillis,
    /// The time at which the attempt counts as slow; `None` once that has been noted.
    pub(crate) overdue_at: Option<MonotonicMillis>,
}

impl Attempt {
    pub(crate) fn new(
        job: &Job,
        chosen: BTreeMap<NodeId, Option<Commitments>>,
        started: MonotonicMillis,
        overdue_at: MonotonicMillis,
    ) -> Self {
        let (mut commitments, mut signers) = (Vec::with_capacity(chosen.len()), Vec::with_capacity(chosen.len()));
        for (node, chosen) in chosen {
            let signer = chosen.map(|chosen| chosen.of(node));
            commitments.push((node.get(), signer.as_ref().map(|signer| signer.commitments.0.clone())));
            let without =
                || SignerCommitments { node, nonce: NonceId::new([0; NonceId::LEN]), commitments: Blob::default() };
            signers.push(signer.unwrap_or_else(without));
        }
        let combination = Combination::new(job.key.public(), commitments.into_iter());
        Self { combination, signers, answered: BTreeSet::new(), is_void: false, started, overdue_at: Some(overdue_at) }
    }

    pub(crate) fn item(&self, job: &Job) -> SignItem {
        SignItem { work: job.work.clone(), epoch: job.epoch, signers: self.signers.clone() }
    }

    /// Returns the item that asks for proofs. From now on, responses are proofs.
    pub(crate) fn proof_item(&mut self, job: &Job, overdue_at: MonotonicMillis) -> SignItem {
        self.answered.clear();
        self.overdue_at = Some(overdue_at);
        SignItem { work: SignWork::Proof(Box::new(job.work.clone())), ..self.item(job) }
    }

    /// Returns true if its signers were asked for proofs.
    pub(crate) const fn is_trial(&self) -> bool {
        self.combination.is_on_trial()
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.signers.iter().map(|signer| signer.node)
    }

    pub(crate) fn unanswered(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes().filter(|node| !self.answered.contains(node))
    }

    /// Returns true for a signer's first response. Any other is ignored.
    pub(crate) fn take_answer(&mut self, node: NodeId) -> bool {
        self.nodes().any(|signer| signer == node) && self.answered.insert(node)
    }

    /// Adds a signer's signature share.
    pub(crate) fn add(&mut self, node: NodeId, given: Vec<u8>) {
        self.combination.take(node.get(), given);
    }

    /// Returns the signers whose commitments are invalid.
    pub(crate) fn without_commitments(&self) -> BTreeSet<NodeId> {
        nodes_of(self.combination.without_commitments())
    }

    /// Takes a signer's proof; `None` when it refuses to give one.
    pub(crate) fn add_proof(&mut self, job: &Job, node: NodeId, proof: Option<&Blob>) {
        self.combination.take_proof(job.key.public(), node.get(), proof.map(Blob::as_slice));
    }

    pub(crate) fn is_answered(&self) -> bool {
        self.answered.len() == self.signers.len()
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.combination.is_complete()
    }

    /// Combines the partial signatures and verifies the result. `begun` comes from [`Begun::compute_all`].
    pub(crate) fn combine(&mut self, job: &Job, begun: Option<&Begun>) -> Combined {
        self.combination.combine(job.key.public(), &job.message, begun)
    }

    /// Judges the proofs that came.
    pub(crate) fn verdict(&self) -> Verdict {
        self.combination.verdict()
    }
}

pub(crate) fn nodes_of(sites: SiteSet) -> BTreeSet<NodeId> {
    sites.iter().filter_map(NodeId::new).collect()
}
