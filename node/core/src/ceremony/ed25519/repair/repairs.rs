//! The driver of repairs: this node's attempts as helper or receiver, and their incoming messages.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use rand_core::CryptoRngCore;
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::REPAIRS_OPEN_MAX;
use warifu_protocol::wire::{CeremonyReply, RepairScalars};
use warifu_protocol::{
    BootId, CeremonyId, Command, CredentialId, NodeId, NodeSigned, Refusal, RepairAbort, RepairAccusation,
    RepairPartKind, RepairStart, Sha256, UnixMillis,
};
use warifu_threshold::ed25519::repair::scalar_fits;

use super::helper::HelperAttempt;
use super::receiver::Receiving;
use crate::ceremony::retry::{PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::start_quota::StartQuota;
use crate::ceremony::{CeremonyEffect, CeremonyError, OpenShare, terms};
use crate::identity::NodeIdentity;
use crate::registry::{Registry, RepairRecord, StateStore, due_commitments};

/// The grace period after a deadline, in milliseconds of its own clock, before a helper reports the nodes that it waits
/// for. The receiver waits twice as long, because its helpers may be waiting for others.
pub const REPAIR_GRACE_MILLIS: u64 = 1_000;
/// Repairs that a node helps in at once, those with the smallest ids; it bounds the secrets in memory and the work of
/// one step.
const HELPED_MAX: usize = 2 * REPAIRS_OPEN_MAX;

/// The context of one step of an attempt.
pub(super) struct StepContext<'a, S> {
    pub(super) state: &'a S,
    pub(super) identity: &'a NodeIdentity,
    pub(super) ceremony: CeremonyId,
    pub(super) record: &'a RepairRecord,
    pub(super) now: UnixMillis,
}

/// This node's part in all repairs. Nothing of it survives a restart.
///
/// Call [`Self::step`] after every applied entry and about twice a second; hand messages to [`Self::handle`] and step
/// again after one was taken. [`Self::ask`] begins a repair of this node's own shares.
///
/// # Security
/// Deltas and sigmas are here and nowhere else; they are drawn anew for each attempt and wiped when it ends in whatever
/// way.
pub struct Repairs {
    identity: NodeIdentity,
    /// This process of the node.
    boot: BootId,
    helping: BTreeMap<CeremonyId, HelperAttempt>,
    receiving: BTreeMap<CeremonyId, Receiving>,
    /// Repairs of this node's own, with the first attempt of which this process has heard everything that it was sent.
    heard_from: BTreeMap<CeremonyId, u32>,
    accusations: BTreeMap<(CeremonyId, NodeId), Accusation>,
    quota: StartQuota,
}

struct Accusation {
    attempt: u32,
    message: NodeSigned<RepairAccusation>,
    proposed_at: Option<UnixMillis>,
}

impl Repairs {
    /// Starts with nothing under way, free to help in what there is. `boot` names this process of the node, as its
    /// start in the log does.
    #[must_use]
    pub const fn new(identity: NodeIdentity, boot: BootId) -> Self {
        Self {
            identity,
            boot,
            helping: BTreeMap::new(),
            receiving: BTreeMap::new(),
            heard_from: BTreeMap::new(),
            accusations: BTreeMap::new(),
            quota: StartQuota::free(),
        }
    }

    /// Lets steps begin to help in so many attempts until this is called again. One that has half of its time behind it
    /// is begun in any case, and what is under way goes on.
    pub const fn allow_starts(&mut self, count: usize) {
        self.quota.allow(count);
    }

    /// Whether attempts wait because no more may be begun.
    #[must_use]
    pub const fn starts_wait(&self) -> bool {
        self.quota.waiting()
    }

    /// The command that asks for this node's shares of these credentials, ascending and at most
    /// [`warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX`]. Every node checks that they are missing.
    #[must_use]
    pub fn ask(&self, credentials: Vec<CredentialId>) -> Command {
        Command::RepairStarted(self.identity.sign(RepairStart { boot: self.boot, credentials }))
    }

    /// Brings every repair as far as applied state allows and says what is to be done.
    ///
    /// `now` is the node's wall clock. Calling it again with nothing changed asks for nothing before a retry interval
    /// has passed.
    ///
    /// # Errors
    /// [`CeremonyError`], all of them this node's own; the same call may be made again.
    pub fn step<S: StateStore>(
        &mut self,
        now: UnixMillis,
        state: &S,
        shares: &impl OpenShare,
        rng: &mut impl CryptoRngCore,
    ) -> Result<Vec<CeremonyEffect>, CeremonyError> {
        let mut effects = Vec::new();
        let open: BTreeMap<CeremonyId, RepairRecord> = state.open_repairs()?.into_iter().collect();
        let own = self.identity.node();
        let ceremony_millis_max = if open.is_empty() { 0 } else { state.cluster()?.policy.ceremony_millis_max };
        let is_current = |id: &CeremonyId, attempt: u32| open.get(id).is_some_and(|record| record.attempt == attempt);
        self.helping.retain(|id, helping| is_current(id, helping.attempt));
        self.heard_from.retain(|id, _| open.contains_key(id));
        self.receiving.retain(|id, receiving| is_current(id, receiving.attempt));
        self.accusations.retain(|(id, _), accusation| is_current(id, accusation.attempt));
        for (ceremony, record) in &open {
            let context = StepContext { state, identity: &self.identity, ceremony: *ceremony, record, now };
            if record.receiver == own {
                let first = if record.boot == self.boot { 1 } else { record.attempt + 1 };
                let first = *self.heard_from.entry(*ceremony).or_insert(first);
                let receiving = match self.receiving.entry(*ceremony) {
                    Entry::Occupied(receiving) => receiving.into_mut(),
                    Entry::Vacant(place) => place.insert(Receiving::begin(&context, shares)?),
                };
                // Scalars that an earlier process of this node has acknowledged are lost, and no helper sends them
                // again.
                receiving.step(&context, record.attempt < first, &mut effects)?;
            } else if record.helpers.contains(&own) {
                if !self.helping.contains_key(ceremony) {
                    let full = self.helping.len() >= HELPED_MAX;
                    if full || !self.quota.take(now, record.deadline, ceremony_millis_max) {
                        continue;
                    }
                    self.helping.insert(*ceremony, HelperAttempt::begin(&context, shares, rng)?);
                }
                if let Some(helping) = self.helping.get_mut(ceremony) {
                    helping.step(&context, &mut effects)?;
                }
            }
        }
        for accusation in
            self.accusations.values_mut().filter(|accusation| is_due(accusation.proposed_at, now, PROPOSE_RETRY_MILLIS))
        {
            accusation.proposed_at = Some(now);
            effects.push(CeremonyEffect::Propose(Command::RepairAccused(accusation.message.clone())));
        }
        Ok(effects)
    }

    /// Takes another node's deltas or sigmas. `from` is the peer that the channel authenticated, and `terms` are
    /// those that it has signed.
    ///
    /// Each scalar is checked against the commitments in the log before it is taken; the sender of one that does not
    /// fit is accused with the next step. [`CeremonyReply::NotYet`] asks the sender to repeat the message: this node
    /// has not come so far.
    ///
    /// # Errors
    /// When this node's store fails, or its state is forged.
    pub fn handle<S: StateStore>(
        &mut self,
        from: NodeId,
        message: RepairScalars,
        terms: Sha256,
        state: &S,
    ) -> Result<CeremonyReply, CeremonyError> {
        let own = self.identity.node();
        let body = &message.part.body;
        if message.part.node != from || body.to != own || from == own {
            let reason = format!("it is addressed from node {} to node {}", message.part.node, body.to);
            return Ok(malformed(&reason));
        }
        let ceremony = body.ceremony;
        let record = match state.repair(ceremony)? {
            // An ended repair is unknown too. The sender learns of its end from its own log.
            None => return Ok(CeremonyReply::NotYet),
            Some(record) if record.attempt < body.attempt => return Ok(CeremonyReply::NotYet),
            Some(record) if record.attempt > body.attempt => {
                return Ok(CeremonyReply::Refused(Refusal::CeremonyUnknown { ceremony }));
            }
            Some(record) => record,
        };
        if let Err(refusal) = check_shape(&record, own, &message) {
            return Ok(CeremonyReply::Refused(refusal));
        }
        let cluster = state.cluster()?;
        let Some(entry) = cluster.node(from) else {
            return Ok(CeremonyReply::Refused(Refusal::NodeUnknown { node: from }));
        };
        if message.part.verify(cluster.cluster, &entry.identity).is_err() {
            return Ok(CeremonyReply::Refused(Refusal::SignatureInvalid { signer: format!("node {from}") }));
        }
        let attempt = body.attempt;
        let begun = match body.kind {
            RepairPartKind::Delta => {
                self.helping.get_mut(&ceremony).map(|helping| (helping.attempt, &mut helping.view))
            }
            RepairPartKind::Sigma => {
                self.receiving.get_mut(&ceremony).map(|receiving| (receiving.attempt, &mut receiving.view))
            }
        };
        let Some((_, view)) = begun.filter(|(begun, _)| *begun == attempt) else { return Ok(CeremonyReply::NotYet) };
        let context =
            StepContext { state, identity: &self.identity, ceremony, record: &record, now: UnixMillis::default() };
        // A scalar of another view may be an honest helper's secret, so it is neither used nor shown in an accusation.
        if !view.terms(&context)?.is_some_and(|own| terms::agree(terms, own)) {
            return Ok(CeremonyReply::NotYet);
        }
        let Some(due) = due_commitments(state, ceremony, &record, body.kind, from, own)? else {
            return Ok(CeremonyReply::NotYet);
        };
        for (place, ((scalar, hash), due)) in message.scalars.iter().zip(&body.hashes).zip(&due).enumerate() {
            // The sender has signed only the hash, so another scalar would prove nothing in an accusation.
            if *hash != Sha256::new(sha256(scalar)) {
                return Ok(malformed("a scalar is not the one that was signed"));
            }
            if !scalar_fits(scalar, due) {
                let place = u32::try_from(place).expect("a repair has far fewer credentials than 2³²");
                let message =
                    self.identity.sign(RepairAccusation { part: message.part.clone(), place, scalar: *scalar });
                self.accusations.insert((ceremony, from), Accusation { attempt, message, proposed_at: None });
                return Ok(malformed("a scalar does not match its commitments"));
            }
        }
        let taken = match body.kind {
            RepairPartKind::Delta => {
                self.helping.get_mut(&ceremony).is_some_and(|helping| helping.take(from, &message.scalars))
            }
            RepairPartKind::Sigma => {
                self.receiving.get_mut(&ceremony).is_some_and(|receiving| receiving.take(from, &message.scalars))
            }
        };
        Ok(if taken { CeremonyReply::Taken } else { CeremonyReply::NotYet })
    }

    /// Notes that a recipient has taken its parts: they are wiped and not sent again.
    pub fn acknowledged(&mut self, ceremony: CeremonyId, attempt: u32, kind: RepairPartKind, to: NodeId) {
        if let Some(helping) = self.helping.get_mut(&ceremony).filter(|helping| helping.attempt == attempt) {
            helping.acknowledged(kind, to);
        }
    }
}

impl fmt::Debug for Repairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (helping, receiving) = (self.helping.len(), self.receiving.len());
        write!(f, "Repairs(node {}, helping in {helping}, receiving in {receiving}, <redacted>)", self.identity.node())
    }
}

impl<S: StateStore> StepContext<'_, S> {
    pub(super) fn abort(&self, silent: Vec<NodeId>) -> Command {
        let body = RepairAbort { ceremony: self.ceremony, attempt: self.record.attempt, silent };
        Command::RepairAborted(self.identity.sign(body))
    }

    pub(super) fn is_past_deadline(&self, graces: u64) -> bool {
        self.now >= self.record.deadline.plus(graces * REPAIR_GRACE_MILLIS)
    }
}

fn malformed(reason: &str) -> CeremonyReply {
    CeremonyReply::Refused(Refusal::Malformed { what: "the repair message".to_owned(), reason: reason.to_owned() })
}

fn check_shape(record: &RepairRecord, own: NodeId, message: &RepairScalars) -> Result<(), Refusal> {
    let body = &message.part.body;
    let expected = match body.kind {
        RepairPartKind::Delta => record.helpers.contains(&own),
        RepairPartKind::Sigma => record.receiver == own,
    };
    if !record.helpers.contains(&message.part.node) || !expected {
        return Err(Refusal::CeremonyParticipant { node: message.part.node });
    }
    let count = record.credentials.len();
    if body.hashes.len() != count || message.scalars.len() != count {
        return Err(Refusal::CeremonyPackages { expected: count as u64 });
    }
    Ok(())
}
