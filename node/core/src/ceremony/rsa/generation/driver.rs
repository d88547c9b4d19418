//! The driver of RSA key generation: it starts and joins attempts, repeats what was lost, and erases what is void.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use rand_core::CryptoRngCore;
use warifu_protocol::generation::{
    GENERATION_SINCE, GenerationStatus, GenerationStep, OPEN_ATTEMPTS_MAX, RoundMessage, VoidAttempts,
};
use warifu_protocol::limits::ENTRY_LAG_MILLIS;
use warifu_protocol::wire::{CeremonyReply, CredentialState};
use warifu_protocol::{Command, CredentialId, Epoch, Genesis, NodeId, ObjectVersion, UnixMillis};
use warifu_threshold::rsa::generate::Workers;

use super::mailbox::Mailbox;
use super::participant::{Participant, Participation, Proposed};
use crate::ceremony::rsa::dealing::{OneTimeKeys, SystemKeys};
use crate::ceremony::shares::OpenShare;
use crate::identity::{NodeIdentity, site_set};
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
    /// True if this node's archive has the state's latest proofs of origin, which the next keys replace.
    pub has_latest_proofs: bool,
    /// The nodes that are known not to respond, or not to be confirmed.
    pub away: Vec<NodeId>,
    /// True if this node is the one that starts attempts.
    pub leads: bool,
    /// True if signing and the links leave room for more than one attempt.
    pub has_room: bool,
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
    /// Records durably that this node joins the open attempts up to this epoch.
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
    /// The mailboxes of the attempts that this node has joined.
    mailboxes: Mutex<Vec<Arc<Mutex<Mailbox>>>>,
}

struct Driver<M: OneTimeKeys> {
    participant: Participant<M>,
    /// The attempts that were open at the last step.
    open: BTreeMap<Epoch, Participation<M>>,
    /// The batches of candidates that were begun since the shell last asked.
    new_batches: u32,
    proposed_start: Proposed,
    /// The first time at which only refreshes kept the next attempt from starting.
    yielding_since: Option<UnixMillis>,
}

impl<M: OneTimeKeys + Clone> RsaGenerations<M> {
    /// Starts with nothing under way.
    #[must_use]
    pub fn new(identity: NodeIdentity, genesis: Arc<Genesis>, maker: M) -> Self {
        let driver = Driver {
            participant: Participant { identity, genesis, maker },
            open: BTreeMap::new(),
            new_batches: 0,
            proposed_start: Proposed::default(),
            yielding_since: None,
        };
        Self { driver: Mutex::new(driver), mailboxes: Mutex::new(Vec::new()) }
    }

    /// Wipes all secrets, as a restart would. A node that cannot follow the log cannot tell when an attempt ends.
    pub fn forget(&self) {
        self.driver.lock().open.values_mut().for_each(|own_part| own_part.member = None);
        self.mailboxes.lock().clear();
    }

    /// Goes on by at most one round of one attempt, which may compute for a second. Returns the effects and the status.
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
        let (mut driver, mut record) = (self.driver.lock(), state.generation()?);
        // Only a forged state has more attempts, or two for one key, between which a liar could then choose.
        let mut keys = BTreeSet::new();
        record.attempts.truncate(OPEN_ATTEMPTS_MAX);
        record.attempts.retain(|attempt| keys.insert(attempt.credential));
        let mut status = GenerationStatus { away: inputs.away.clone(), ..record.status(inputs.now) };
        let awaits_upgrade = log_version(state)? < GENERATION_SINCE;
        // Older programs suspect the upgraded nodes, which must not be shown as faulty.
        status.void.take_if(|void| awaits_upgrade && void.cause.is_absence());
        let mut effects = driver.follow(&record.attempts, status.void.as_ref(), state)?;
        if awaits_upgrade {
            // An attempt that this node has not joined cannot count against the key. It aborts none either: one that
            // it joined before its upgrade may still complete, or end uncounted when the log moves on.
            return Ok((effects, status));
        }
        effects.extend(driver.take_part(&record.attempts, inputs, state, disk, rng)?);
        status.batches = driver.open.values().next().map(|oldest| oldest.batches);
        let has_next = state.next_to_generate(&record)?.is_some();
        if driver.may_start(has_next, inputs, &mut status) && inputs.leads {
            let epoch = Epoch(state.dealing_epoch()?.0.saturating_add(1));
            let Driver { participant, proposed_start, .. } = &mut *driver;
            effects.extend(participant.propose(proposed_start, inputs.now, epoch, GenerationStep::Start));
        }
        *self.mailboxes.lock() = driver.open.values().filter_map(Participation::mailbox).collect();
        Ok((effects, status))
    }

    /// Returns the number of batches of candidates that all attempts have begun since the last call.
    pub fn take_new_batches(&self) -> u32 {
        std::mem::take(&mut self.driver.lock().new_batches)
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
        self.mailboxes.lock().iter().find(|mailbox| mailbox.lock().epoch == epoch).cloned()
    }
}

impl<M: OneTimeKeys + Clone> Driver<M> {
    /// Drops the attempts that the log has ended, and erases the shares of the void ones.
    fn follow<S: StateStore>(
        &mut self,
        attempts: &[GenerationAttempt],
        void: Option<&VoidAttempts>,
        state: &S,
    ) -> Result<Vec<GenerationEffect>, StateStoreError> {
        let has_ended = |epoch: &Epoch, own_part: &mut Participation<M>| {
            !attempts.iter().any(|attempt| (attempt.epoch, attempt.credential) == (*epoch, own_part.credential))
        };
        let ended = Vec::from_iter(self.open.extract_if(.., has_ended).map(|(epoch, ended)| (ended.credential, epoch)));
        for attempt in attempts {
            self.open.entry(attempt.epoch).or_insert_with(|| {
                self.yielding_since = None;
                Participation::new(attempt.credential)
            });
        }
        let mut effects = Vec::new();
        for (credential, epoch) in ended {
            let record = state.key_record(credential)?;
            let was_not_withdrawn = record.as_ref().is_none_or(|record| record.state == CredentialState::Generating);
            // A forged state may hide the cause or claim a key, but the log must show each choice that a liar had.
            if was_not_withdrawn {
                let (cause, reported_by) =
                    (void.map(|void| void.cause.as_str()), void.map(|void| void.reported_by.get()));
                let suspects = site_set(void.map_or(&[], |void| &void.suspects));
                tracing::warn!(%credential, cause, reported_by, %suspects, "an attempt to generate an RSA key is void");
            } else {
                tracing::info!(%credential, epoch = epoch.0, "an attempt to generate an RSA key has ended");
            }
            let is_over = record.map_or(Ok(true), |record| state.is_epoch_over(&record, epoch))?;
            effects.extend(is_over.then_some(GenerationEffect::Erase(credential, epoch)));
        }
        Ok(effects)
    }

    fn may_start(&mut self, has_next: bool, inputs: &GenerationInputs, status: &mut GenerationStatus) -> bool {
        // The start is judged by its entry's time, which lags behind the leader's clock.
        let is_paused = status.void.as_ref().is_some_and(|void| inputs.now < void.paused_until.plus(ENTRY_LAG_MILLIS));
        // Every node must take part, so an attempt while one is away could only be void.
        if !has_next || is_paused || !inputs.away.is_empty() {
            self.yielding_since.take_if(|_| !has_next);
            return false;
        }
        let since = *self.yielding_since.get_or_insert(inputs.now);
        status.waits_for_refreshes = inputs.are_refreshes_due && inputs.now.distance(since) < REFRESH_DELAY_MILLIS;
        !status.waits_for_refreshes
    }

    /// Goes on with every attempt, but computes for only one, whose messages can then travel while the next is computed.
    fn take_part<S: StateStore>(
        &mut self,
        attempts: &[GenerationAttempt],
        inputs: &GenerationInputs,
        state: &S,
        disk: &impl OpenShare,
        rng: &mut impl CryptoRngCore,
    ) -> Result<Vec<GenerationEffect>, StateStoreError> {
        // The oldest round goes first, because the other members wait only a minute for it.
        let complete = self.open.iter().filter_map(|(epoch, own_part)| Some((own_part.complete_round()?, *epoch)));
        let turn = complete.min().map(|(_, epoch)| epoch).filter(|_| inputs.may_compute);
        let (mut effects, mut to_record) = (Vec::new(), None);
        for (epoch, own_part) in &mut self.open {
            let is_same =
                |attempt: &&GenerationAttempt| (attempt.epoch, attempt.credential) == (*epoch, own_part.credential);
            let Some(attempt) = attempts.iter().find(is_same) else { continue };
            let (inputs, batches) =
                (GenerationInputs { may_compute: turn == Some(*epoch), ..inputs.clone() }, own_part.batches);
            for effect in self.participant.take_part((attempt, own_part), &inputs, state, disk, rng)? {
                match effect {
                    // One write covers the earlier epochs too. Two writes could reach the disk in the wrong order.
                    GenerationEffect::RecordEpoch(_) => to_record = Some(effect),
                    _ => effects.push(effect),
                }
            }
            self.new_batches = self.new_batches.saturating_add(own_part.batches.saturating_sub(batches));
        }
        effects.extend(to_record);
        Ok(effects)
    }
}

impl<M: OneTimeKeys> fmt::Debug for RsaGenerations<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RsaGenerations(<redacted>)")
    }
}
