//! The driver of RSA key generation: it starts and joins attempts, repeats what was lost, and erases what is void.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use rand_core::CryptoRngCore;
use warifu_protocol::cluster::revisions;
use warifu_protocol::generation::{
    GENERATION_SINCE, GenerationFailure, GenerationStatus, GenerationStep, RoundMessage, RsaGeneration, VoidAttempts,
};
use warifu_protocol::limits::ENTRY_LAG_MILLIS;
use warifu_protocol::wire::{CeremonyReply, CredentialState};
use warifu_protocol::{ClusterRecord, Command, CredentialId, Epoch, Genesis, NodeId, ObjectVersion, UnixMillis};
use warifu_threshold::rsa::generate::Workers;

use super::mailbox::Mailbox;
use super::member::{Failure, Stage, Terms};
use crate::ceremony::ed25519::generation::DEADLINE_GRACE_MILLIS;
use crate::ceremony::retry::{PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::rsa::dealing::{OneTimeKeys, SystemKeys};
use crate::ceremony::shares::OpenShare;
use crate::ceremony::terms::report_contradiction;
use crate::identity::NodeIdentity;
use crate::identity::site_set;
use crate::origin::OrderedKey;
use crate::registry::{
    GenerationAttempt, GenerationReads as _, KeyReads as _, Registry as _, RsaRefreshReads as _, StateStore,
    StateStoreError, log_version,
};
use crate::signer::ShareRecord;

/// The longest time by which due refreshes delay a start, so that a refresh of all keys does not stop enrolment.
const REFRESH_DELAY_MILLIS: u64 = 5 * 60_000;

/// What the shell knows at one step, beside the state.
#[derive(Clone, Debug)]
pub struct GenerationInputs {
    pub now: UnixMillis,
    /// The epoch of the last [`GenerationEffect::RecordEpoch`] that is on disk; 0 before the first.
    pub recorded_epoch: Epoch,
    /// True if this node's archive has the state's latest proof of origin, which the next key replaces.
    pub has_latest_proof: bool,
    /// The nodes that are known not to respond, or not to be confirmed.
    pub away: Vec<NodeId>,
    /// True if this node is the one that starts attempts.
    pub leads: bool,
    pub are_refreshes_due: bool,
    /// False while signing leaves no room for a round.
    pub may_compute: bool,
    pub workers: Arc<dyn Workers>,
}

/// Something for the shell to do. If it fails, a later step asks again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GenerationEffect {
    /// Brings a command into the log.
    Propose(Command),
    /// Sends a message. [`RsaGenerations::acknowledged`] is called when it is taken.
    Send { to: NodeId, message: RoundMessage },
    /// Records durably that this node joins the attempt with this epoch.
    RecordEpoch(Epoch),
    /// Seals these shares and makes them durable.
    Store(ShareRecord),
    /// Deletes the shares of a void attempt. If that fails, the next sweep finds them.
    Erase(CredentialId, Epoch),
}

/// This node's part in the generation of RSA keys.
///
/// Call [`Self::step`] after every message, applied entry and effect, and about twice a second, with a confirmed state.
///
/// # Security
/// The seeds are in memory only, and are wiped when the shares are derived or the attempt ends.
pub struct RsaGenerations<M: OneTimeKeys = SystemKeys> {
    driver: Mutex<Driver<M>>,
    /// The mailbox of the attempt that this node has joined.
    mailbox: Mutex<Option<Arc<Mutex<Mailbox>>>>,
}

struct Driver<M: OneTimeKeys> {
    identity: NodeIdentity,
    genesis: Arc<Genesis>,
    maker: M,
    /// The attempt that was open at the last step.
    seen: Option<(CredentialId, Epoch)>,
    member: Option<Result<(Terms, Stage<M>), Failure>>,
    batches: u32,
    /// The kind of step that was proposed last, and when.
    proposed: Option<(&'static str, UnixMillis)>,
    /// The first time at which only refreshes kept the next attempt from starting.
    yielding_since: Option<UnixMillis>,
}

impl<M: OneTimeKeys + Clone> RsaGenerations<M> {
    /// Starts with nothing under way.
    #[must_use]
    pub const fn new(identity: NodeIdentity, genesis: Arc<Genesis>, maker: M) -> Self {
        let driver = Driver {
            identity,
            genesis,
            maker,
            seen: None,
            member: None,
            batches: 0,
            proposed: None,
            yielding_since: None,
        };
        Self { driver: Mutex::new(driver), mailbox: Mutex::new(None) }
    }

    /// Wipes all secrets, as a restart would. A node that cannot follow the log cannot tell when the attempt ends.
    pub fn forget(&self) {
        self.driver.lock().member = None;
        *self.mailbox.lock() = None;
    }

    /// Goes on by at most one round, which may compute for a second. Returns the effects and the status.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn step<S: StateStore>(
        &self,
        inputs: &GenerationInputs,
        state: &S,
        disk: &impl OpenShare,
        rng: &mut impl CryptoRngCore,
    ) -> Result<(Vec<GenerationEffect>, GenerationStatus), StateStoreError> {
        let (mut driver, attempt) = (self.driver.lock(), state.generation()?.attempt);
        let mut status = GenerationStatus { away: inputs.away.clone(), ..state.generation_status(inputs.now)? };
        let awaits_upgrade = log_version(state)? < GENERATION_SINCE;
        // Older programs suspect the upgraded nodes, which must not be shown as faulty.
        status.void.take_if(|void| awaits_upgrade && void.cause.is_absence());
        let mut effects = Vec::from_iter(driver.follow(attempt.as_ref(), status.void.as_ref(), state)?);
        if awaits_upgrade {
            // An attempt that this node has not joined cannot count against the key. It aborts none either: one that
            // it joined before its upgrade may still complete, or end uncounted when the log moves on.
            return Ok((effects, status));
        }
        if let Some(attempt) = &attempt {
            effects.extend(driver.take_part(attempt, inputs, state, disk, rng)?);
            status.batches = Some(driver.batches);
        } else if driver.may_start(inputs, &mut status) && inputs.leads {
            let epoch = Epoch(state.dealing_epoch()?.0.saturating_add(1));
            effects.extend(driver.propose(inputs.now, epoch, GenerationStep::Start));
        }
        *self.mailbox.lock() = driver.member.iter().flatten().next().map(|(terms, _)| Arc::clone(&terms.mailbox));
        Ok((effects, status))
    }

    /// Takes a message. `from` is the peer that the channel authenticated, under this version of the roster.
    pub fn handle(&self, from: NodeId, roster: ObjectVersion, message: RoundMessage) -> CeremonyReply {
        match self.mailbox_of(message.epoch).filter(|mailbox| mailbox.lock().roster == roster) {
            Some(mailbox) => mailbox.lock().receive(from, message),
            None => CeremonyReply::NotYet,
        }
    }

    /// Notes that a member has taken a message, which is then not sent again.
    pub fn acknowledged(&self, to: NodeId, epoch: Epoch, round: u32) {
        if let Some(mailbox) = self.mailbox_of(epoch) {
            mailbox.lock().acknowledged(to, round);
        }
    }

    fn mailbox_of(&self, epoch: Epoch) -> Option<Arc<Mutex<Mailbox>>> {
        self.mailbox.lock().clone().filter(|mailbox| mailbox.lock().epoch == epoch)
    }
}

impl<M: OneTimeKeys + Clone> Driver<M> {
    /// Drops an attempt that the log has ended, and erases its shares if it was void.
    fn follow<S: StateStore>(
        &mut self,
        open: Option<&GenerationAttempt>,
        void: Option<&VoidAttempts>,
        state: &S,
    ) -> Result<Option<GenerationEffect>, StateStoreError> {
        let open = open.map(|attempt| (attempt.credential, attempt.epoch));
        if open == self.seen {
            return Ok(None);
        }
        (self.member, self.batches, self.proposed, self.yielding_since) = (None, 0, None, None);
        let Some((credential, epoch)) = std::mem::replace(&mut self.seen, open) else { return Ok(None) };
        let record = state.key_record(credential)?;
        let was_not_withdrawn = record.as_ref().is_none_or(|record| record.state == CredentialState::Generating);
        if let Some(void) = void.filter(|_| was_not_withdrawn) {
            let (cause, reported_by, suspects) = (void.cause.as_str(), void.reported_by, site_set(&void.suspects));
            tracing::warn!(%credential, cause, %reported_by, %suspects, "an attempt to generate an RSA key is void");
        }
        let is_over = record.map_or(Ok(true), |record| state.is_epoch_over(&record, epoch))?;
        Ok(is_over.then_some(GenerationEffect::Erase(credential, epoch)))
    }

    fn may_start(&mut self, inputs: &GenerationInputs, status: &mut GenerationStatus) -> bool {
        // The start is judged by its entry's time, which lags behind the leader's clock.
        let is_paused = status.void.as_ref().is_some_and(|void| inputs.now < void.paused_until.plus(ENTRY_LAG_MILLIS));
        // Every node must take part, so an attempt while one is away could only be void.
        if status.queued == 0 || is_paused || !inputs.away.is_empty() {
            self.yielding_since.take_if(|_| status.queued == 0);
            return false;
        }
        let since = *self.yielding_since.get_or_insert(inputs.now);
        status.waits_for_refreshes = inputs.are_refreshes_due && inputs.now.distance(since) < REFRESH_DELAY_MILLIS;
        !status.waits_for_refreshes
    }

    fn take_part<S: StateStore>(
        &mut self,
        attempt: &GenerationAttempt,
        inputs: &GenerationInputs,
        state: &S,
        disk: &impl OpenShare,
        rng: &mut impl CryptoRngCore,
    ) -> Result<Vec<GenerationEffect>, StateStoreError> {
        let (own, roster, mut effects) = (self.identity.node(), state.cluster()?.roster_version, Vec::new());
        let member = match self.member.take() {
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
                    self.batches = generation.batches();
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
        self.member = Some(member);
        let is_overdue = inputs.now >= attempt.deadline.plus(DEADLINE_GRACE_MILLIS);
        let step = step.or_else(|| is_overdue.then_some(GenerationStep::Overdue));
        effects.extend(step.and_then(|step| self.propose(inputs.now, attempt.epoch, step)));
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
        // The state keeps only the latest proof of origin, and this key's will replace it.
        if !inputs.has_latest_proof {
            return refused(GenerationFailure::Storage);
        }
        let others = cluster.node_ids().into_iter().filter(|node| *node != own).collect();
        let mailbox = Arc::new(Mutex::new(Mailbox::new(epoch, cluster.roster_version, others)));
        Ok(Ok(Terms { own, credential, epoch, ordered, mailbox }))
    }

    /// Verifies the first order under the revision for which it was approved, which must have the present nodes.
    fn ordered_key<S: StateStore>(
        &self,
        attempt: &GenerationAttempt,
        cluster: &ClusterRecord,
        state: &S,
    ) -> Result<Option<OrderedKey>, StateStoreError> {
        let Some((_, order)) = state.first_queued()? else { return Ok(None) };
        let approved =
            |revision: &ClusterRecord| OrderedKey::approved(revision, &order, attempt.credential, attempt.epoch);
        if let Some(ordered) = approved(cluster) {
            return Ok(Some(ordered));
        }
        let earlier = revisions(&self.genesis, &state.roster_orders(0, usize::MAX)?).unwrap_or_default();
        Ok(earlier.iter().filter(|revision| revision.has_nodes_of(cluster)).find_map(approved))
    }

    /// Proposes a step, unless the same was proposed a moment ago.
    fn propose(&mut self, now: UnixMillis, epoch: Epoch, step: GenerationStep) -> Option<GenerationEffect> {
        let last = self.proposed.filter(|(kind, _)| *kind == step.kind()).map(|(_, at)| at);
        is_due(last, now, PROPOSE_RETRY_MILLIS).then(|| {
            self.proposed = Some((step.kind(), now));
            GenerationEffect::Propose(Command::RsaGeneration(self.identity.sign(RsaGeneration { epoch, step })))
        })
    }
}

impl<M: OneTimeKeys> fmt::Debug for RsaGenerations<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RsaGenerations(<redacted>)")
    }
}
