//! This node's role in all ceremonies, and the upkeep of its own shares.
//!
//! Each kind of ceremony has its own lock, so that a long computation in one does not delay the messages of another.

use parking_lot::Mutex;
use rand_core::CryptoRngCore;
use warifu_protocol::health::{KeyAlgorithm, KeyGroup};
use warifu_protocol::wire::{BoundSecret, CeremonyCall, CeremonyReply, CeremonySecret, PacketAnswer, Remembered};
use warifu_protocol::{
    Blob, BootId, CeremonyId, Command, Epoch, ImportPacket, KeyPacket, NodeId, Refusal, RepairPartKind, SealingKey,
    Sha256, StateMark, StateRoot, UnixMillis,
};

use super::gate::Gate;
use super::own_shares::{OwnShares, ShareCheck};
use super::pending_starts::PendingStarts;
use crate::ceremony::{
    Backlog, CeremonyEffect, CeremonyError, Dealings, Dkg, DueRefreshes, DueRsaRefreshes, Imports, OneTimeKeys,
    OpenShare, Repairs, RsaRefreshProgress, RsaRefreshes, RsaRepairs, SystemKeys, malformed_secret, reject_binding,
};
use crate::identity::NodeIdentity;
use crate::import::OpenPacket;
use crate::map_items::MapItems;
use crate::registry::{Registry as _, StateStore, StateStoreError};
use crate::signer::MonotonicMillis;

/// Time for a peer to take round-2 packages or parts of a repair.
pub const DELIVERY_MILLIS: u64 = 5_000;
/// The pause between two scans of this node's shares. A scan finds damage on disk, which is rare.
pub const SHARES_REST_MILLIS: u64 = 60 * 60 * 1000;

/// Why something cannot go on at this node.
pub(super) type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The local state of all ceremonies except RSA generation. `K` decrypts packets for this node, and `M` generates its
/// one-time keys.
#[derive(Debug)]
pub struct Ceremonies<K = SealingKey, M: OneTimeKeys = SystemKeys> {
    identity: NodeIdentity,
    dkg: Mutex<Dkg>,
    repairs: Mutex<Repairs>,
    imports: Mutex<Imports<K>>,
    dealings: Mutex<Dealings<M>>,
    rsa_repairs: Mutex<RsaRepairs<M>>,
    rsa_refreshes: Mutex<RsaRefreshes<M>>,
    rsa_due: Mutex<DueRsaRefreshes>,
    backlog: Mutex<Backlog>,
    due: Mutex<DueRefreshes>,
    own_shares: Mutex<ShareCheck>,
    pending_starts: Mutex<PendingStarts>,
}

/// The limits that the shell sets for one step.
#[derive(Clone, Copy, Debug)]
pub struct StepBudget {
    /// The number of ceremonies that may start. Running ceremonies continue regardless.
    pub starts: usize,
    /// True if the step may request repairs and refreshes. The next request is derived from applied state, which does
    /// not show requests in flight.
    pub may_ask: bool,
    /// True if this node is the leader, which requests the refreshes that are due.
    pub leads: bool,
    /// Credentials in one repair or refresh that is asked for.
    pub batch: usize,
    pub scans: Scans,
}

/// The scans of all credentials that may find work. The shell knows that from its count of keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scans {
    pub ed25519_repairs: bool,
    pub ed25519_refreshes: bool,
    pub rsa_repairs: bool,
}

impl Scans {
    /// For a shell that does not count keys.
    pub const ALL: Self = Self { ed25519_repairs: true, ed25519_refreshes: true, rsa_repairs: true };

    /// Derives a node's scans from the count. Until that is complete, repairs wait for it.
    #[must_use]
    pub fn of(groups: Option<&[KeyGroup]>, node: NodeId) -> Self {
        let of = |algorithm| groups.into_iter().flatten().filter(move |group| group.algorithm == algorithm);
        let lacks = |algorithm| of(algorithm).any(|group| !group.holders.contains(&node));
        Self {
            ed25519_repairs: lacks(KeyAlgorithm::Ed25519),
            ed25519_refreshes: groups.is_none() || of(KeyAlgorithm::Ed25519).next().is_some(),
            rsa_repairs: lacks(KeyAlgorithm::Rsa),
        }
    }
}

/// The output of one step.
#[derive(Default)]
pub struct CeremoniesStep {
    /// What is to be done, in this order.
    pub effects: Vec<CeremonyEffect>,
    /// True if a ceremony is waiting because [`StepBudget::starts`] was used up.
    pub starts_wait: bool,
    /// Whether the next step may follow at once, to go on with a scan.
    pub is_scanning: bool,
    /// The activities that cannot continue on this node, each with its cause. The others continue.
    pub failures: Vec<(&'static str, Cause)>,
}

/// Secret parts of a ceremony on their way to another node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Parcel {
    Round2 { ceremony: CeremonyId, attempt: u32 },
    Repair { ceremony: CeremonyId, attempt: u32, kind: RepairPartKind },
    Seeds { epoch: Epoch },
}

impl Parcel {
    /// Returns the identifier of the parcel that carries `secret`.
    #[must_use]
    pub const fn of(secret: &CeremonySecret) -> Self {
        match secret {
            CeremonySecret::Round2(message) => {
                Self::Round2 { ceremony: message.body.ceremony, attempt: message.body.attempt }
            }
            CeremonySecret::Repair(message) => {
                let part = &message.part.body;
                Self::Repair { ceremony: part.ceremony, attempt: part.attempt, kind: part.kind }
            }
            CeremonySecret::Seeds { epoch, .. } => Self::Seeds { epoch: *epoch },
        }
    }
}

impl<K: OpenPacket, M: OneTimeKeys + Clone> Ceremonies<K, M> {
    /// Creates the empty state of the process with this boot id. `rest_millis` is the pause between two scans of this
    /// node's shares.
    #[must_use]
    pub fn new(identity: NodeIdentity, boot: BootId, sealing: K, one_time_keys: M, rest_millis: u64) -> Self {
        Self {
            dkg: Mutex::new(Dkg::new(identity.clone())),
            repairs: Mutex::new(Repairs::new(identity.clone(), boot)),
            imports: Mutex::new(Imports::new(identity.clone(), sealing)),
            dealings: Mutex::new(Dealings::new(identity.clone(), one_time_keys.clone())),
            rsa_refreshes: Mutex::new(RsaRefreshes::new(identity.clone(), one_time_keys.clone())),
            rsa_due: Mutex::new(DueRsaRefreshes::new(identity.clone())),
            rsa_repairs: Mutex::new(RsaRepairs::new(identity.clone(), one_time_keys)),
            backlog: Mutex::new(Backlog::new(identity.node())),
            due: Mutex::new(DueRefreshes::new(identity.clone())),
            own_shares: Mutex::new(ShareCheck::new(rest_millis)),
            pending_starts: Mutex::default(),
            identity,
        }
    }

    /// Advances all ceremonies as far as applied state allows, and scans for missing shares.
    ///
    /// No ceremony advances while the gate is closed. An unconfirmed state may be forged, and a store that may prove
    /// outdated must not get shares of a new key.
    pub fn step<S: StateStore>(
        &self,
        gate: &Gate,
        now: UnixMillis,
        state: &S,
        local: &impl OwnShares,
        rng: &mut impl CryptoRngCore,
        budget: StepBudget,
        mapper: &impl MapItems,
    ) -> CeremoniesStep {
        let mut step = CeremoniesStep::default();
        if !gate.is_open() {
            // A node that does not follow the log cannot tell when the attempt ends, and would keep its secrets for
            // ever.
            self.rsa_refreshes.lock().forget();
            return step;
        }
        let StepBudget { starts, may_ask, leads, batch, scans } = budget;
        {
            let mut dkg = self.dkg.lock();
            dkg.allow_starts(starts);
            step.take("a ceremony cannot continue on this node", dkg.step(now, state, local, rng));
            step.starts_wait |= dkg.starts_wait();
        }
        step.take("an import cannot continue on this node", self.imports.lock().step(now, state));
        step.take("a dealing cannot continue on this node", self.dealings.lock().step(now, state, local));
        {
            let mut repairs = self.rsa_repairs.lock();
            if scans.rsa_repairs {
                step.take("cannot request lost shares of RSA keys", repairs.step(now, state, local, starts > 0));
                step.is_scanning |= starts > 0 && repairs.is_searching();
            } else {
                repairs.idle();
            }
        }
        {
            let mut refreshes = self.rsa_refreshes.lock();
            refreshes.allow_starts(starts);
            step.take(
                "a refresh of RSA keys cannot continue on this node",
                refreshes.step(now, state, local, rng, mapper),
            );
            step.starts_wait |= refreshes.starts_wait();
        }
        {
            let mut repairs = self.repairs.lock();
            repairs.allow_starts(starts);
            step.take("a repair cannot continue on this node", repairs.step(now, state, local, rng));
            step.starts_wait |= repairs.starts_wait();
        }
        {
            let mut backlog = self.backlog.lock();
            if !scans.ed25519_repairs {
                backlog.idle();
            } else if may_ask || backlog.counts() {
                let missing = backlog
                    .next(now, state, batch)
                    .map(|missing| (!missing.is_empty()).then(|| self.repairs.lock().ask(missing)));
                step.take("cannot scan for missing shares", missing.map(propose));
            }
            step.is_scanning |= backlog.take_goes_on();
        }
        {
            let mut due = self.due.lock();
            if !scans.ed25519_refreshes {
                due.idle();
            } else if may_ask || due.counts() {
                let refresh = due.next(now, state, leads.then_some(batch));
                step.take("cannot scan for keys that are due for a refresh", refresh.map(propose));
            }
            step.is_scanning |= due.take_goes_on();
        }
        {
            let mut due = self.rsa_due.lock();
            if may_ask || due.counts() {
                let start = due.next(now, state, leads.then_some(batch));
                step.take("cannot scan for RSA keys that are due for a refresh", start.map(propose));
            }
            step.is_scanning |= due.take_goes_on();
        }
        let mut own_shares = self.own_shares.lock();
        let looked = own_shares.look(now, self.identity.node(), state, local);
        step.take("cannot scan this node's shares", looked.map(|()| None));
        step.take(
            "cannot read the cluster's record of this node",
            own_shares.say(now, &self.identity, state).map(propose),
        );
        step
    }

    /// Answers another node. `mark_at` returns the [mark](super::mark) of this node's state after the entry at an
    /// index.
    ///
    /// # Errors
    /// Every [`CeremonyError`] is a fault of this node, not of the peer.
    pub fn answer<S: StateStore>(
        &self,
        gate: &Gate,
        from: NodeId,
        call: CeremonyCall,
        (state, local): (&S, &impl OpenShare),
        mark_at: impl FnOnce(u64) -> Option<Sha256>,
        now: MonotonicMillis,
    ) -> Result<CeremonyReply, CeremonyError> {
        let remembered = || {
            state.node(from).map(|record| record.map(|record| Remembered { store: record.store, boot: record.boot }))
        };
        match call {
            CeremonyCall::Bound(bound) => self.take_secret(gate, from, *bound, state),
            // Without its terms, nothing shows that the sender of a secret saw the same log as this node.
            CeremonyCall::Round2(_) | CeremonyCall::Repair(_) | CeremonyCall::Seeds { .. } => {
                Ok(malformed_secret("it has no terms"))
            }
            // The gate must be open, because an unconfirmed state may contain a forged report of lost shares.
            CeremonyCall::Shares { keys, sealing } if gate.is_open() => {
                self.rsa_repairs.lock().give(from, (&keys, &sealing), state, local)
            }
            // The shell answers `Witness` itself, because it must store the checkpoint first.
            CeremonyCall::Shares { .. } | CeremonyCall::Witness(_) => Ok(CeremonyReply::NotYet),
            // The shell looks at its journal.
            CeremonyCall::FindJournal(_) => Ok(CeremonyReply::NotYet),
            // The shell answers from its archive.
            CeremonyCall::Records { .. } | CeremonyCall::OriginProofs(_) => Ok(CeremonyReply::NotYet),
            // The shell hands it to `RsaGenerations`, which has a thread of its own.
            CeremonyCall::Generation(_) => Ok(CeremonyReply::NotYet),
            CeremonyCall::Remembered => Ok(CeremonyReply::Remembered(remembered()?)),
            CeremonyCall::Starting { boot, earlier } => Ok(match remembered()? {
                Some(logged) if !self.pending_starts.lock().note(from, logged.boot, (boot, &earlier), now) => {
                    CeremonyReply::Refused(Refusal::NodeRolledBack { node: from })
                }
                remembered => CeremonyReply::Remembered(remembered),
            }),
            CeremonyCall::StateMark { index } => Ok(mark_at(index).map_or(CeremonyReply::NotYet, |mark| {
                CeremonyReply::StateMark(self.identity.sign(StateMark { index, mark }))
            })),
            // The root is signed only for the peer's latest start in the log.
            CeremonyCall::StateRoot { boot, index } => Ok(match (state.root_at(index)?, state.node(from)?) {
                (Some(root), Some(record)) if record.boot == boot && record.started_at == index => {
                    CeremonyReply::StateRoot(self.identity.sign(StateRoot { boot, index, root }))
                }
                (Some(_), _) => CeremonyReply::Refused(Refusal::NodeRolledBack { node: from }),
                (None, _) => CeremonyReply::NotYet,
            }),
        }
    }

    fn take_secret<S: StateStore>(
        &self,
        gate: &Gate,
        from: NodeId,
        BoundSecret { secret, binding }: BoundSecret,
        state: &S,
    ) -> Result<CeremonyReply, CeremonyError> {
        if let Some(reply) = reject_binding(state, (from, self.identity.node()), &secret, &binding)? {
            return Ok(reply);
        }
        let terms = binding.body.terms;
        match secret {
            CeremonySecret::Round2(message) => self.dkg.lock().handle_round2(from, message, terms, state),
            CeremonySecret::Repair(message) if gate.is_open() => {
                self.repairs.lock().handle(from, message, terms, state)
            }
            CeremonySecret::Repair(_) => Ok(CeremonyReply::NotYet),
            CeremonySecret::Seeds { epoch, sealed } => Ok(self.rsa_refreshes.lock().handle(from, epoch, sealed, terms)),
        }
    }

    /// Accepts this node's packet of an Ed25519 import. An unconfirmed node does not decrypt it, because the order in
    /// its state may be forged.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn take_packet<S: StateStore>(
        &self,
        gate: &Gate,
        packet: &ImportPacket,
        state: &S,
    ) -> Result<PacketAnswer, CeremonyError> {
        if gate.is_open() { self.imports.lock().handle(packet, state) } else { Ok(PacketAnswer::NotYet) }
    }

    /// Accepts this node's seeds of a dealt RSA key. As in [`Self::take_packet`], the gate must be open.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn take_key_packet<S: StateStore>(
        &self,
        gate: &Gate,
        packet: &KeyPacket,
        state: &S,
    ) -> Result<PacketAnswer, CeremonyError> {
        if gate.is_open() { self.dealings.lock().handle(packet, state) } else { Ok(PacketAnswer::NotYet) }
    }

    /// Accepts the RSA shares that a helper sent for a repair.
    ///
    /// # Errors
    /// Every [`CeremonyError`] is a fault of this node, not of the peer.
    pub fn take_shares<S: StateStore>(
        &self,
        from: NodeId,
        shares: &[Vec<Blob>],
        state: &S,
    ) -> Result<(), CeremonyError> {
        self.rsa_repairs.lock().answered(from, shares, state)
    }

    /// Records that a peer has acknowledged a parcel, which is then wiped and not sent again.
    pub fn delivered(&self, to: NodeId, parcel: Parcel) {
        match parcel {
            Parcel::Round2 { ceremony, attempt } => self.dkg.lock().round2_acknowledged(ceremony, attempt, to),
            Parcel::Repair { ceremony, attempt, kind } => self.repairs.lock().acknowledged(ceremony, attempt, kind, to),
            Parcel::Seeds { epoch } => self.rsa_refreshes.lock().acknowledged(epoch, to),
        }
    }

    /// Notes that a command which an effect asked for has taken effect. `stored` shares were stored for it.
    pub fn applied(&self, command: &Command, stored: u64) {
        if matches!(command, Command::RepairConfirmed(_)) {
            self.backlog.lock().repaired(stored);
        }
    }

    /// Returns true if the scan of this node's own shares needs no step now.
    #[must_use]
    pub fn is_share_check_resting(&self, now: UnixMillis) -> bool {
        self.own_shares.lock().is_resting(now)
    }

    /// Returns the progress of the refresh of RSA keys.
    ///
    /// # Errors
    /// When the store fails.
    pub fn rsa_refresh<S: StateStore>(
        &self,
        now: UnixMillis,
        state: &S,
    ) -> Result<RsaRefreshProgress, StateStoreError> {
        self.rsa_due.lock().progress(now, state)
    }

    /// Keys of which this node lacks shares, and Ed25519 keys that are due for a refresh, when they were last counted.
    /// An RSA key counts as lacking once its repair has failed.
    #[must_use]
    pub fn missing_and_due(&self) -> (u64, u64) {
        let put_aside = self.rsa_repairs.lock().put_aside();
        (self.backlog.lock().missing() + put_aside, self.due.lock().due())
    }
}

impl CeremoniesStep {
    fn take<E: Into<Cause>>(
        &mut self,
        what: &'static str,
        outcome: Result<impl IntoIterator<Item = CeremonyEffect>, E>,
    ) {
        match outcome {
            Ok(effects) => self.effects.extend(effects),
            Err(error) => self.failures.push((what, error.into())),
        }
    }
}

fn propose(command: Option<Command>) -> Option<CeremonyEffect> {
    command.map(CeremonyEffect::Propose)
}
