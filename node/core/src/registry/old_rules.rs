//! The versions of the log, and every switch between their rules.
//!
//! The state root covers every record, and a new store replays the log from the genesis. The rules of earlier versions
//! are therefore part of the stored format. They only replay: a node serves nobody while its log is below
//! [`LOG_ENTRY_VERSION_SERVED`]. No other module of the registry compares a version.
//!
//! The state says which version is in use, and it never falls. All programs refuse an entry of a later version alike. An
//! entry that is in use but unknown to a program stops that node, and no other. Each node reports at its start which
//! version its program knows, and [`settle`] moves the log on.

use warifu_pki::Profile;
use warifu_protocol::genesis::{FORMAT_LEGACY, FORMAT_STRICT};
use warifu_protocol::{
    ClusterRecord, Command, Genesis, LOG_ENTRY_VERSION_FIRST, LOG_ENTRY_VERSION_SERVED, LogEntry, NodeId, Refusal,
    Retention, RetentionRule, StopCommand, UnixMillis, log_entry_version,
};

use super::ceremony::rsa;
use super::context::ApplyAbort;
use super::reader::{Registry, encode, key, read, table};
use super::store::{Changes, Overlay, StateStore, StateStoreError};
use super::strict::strictness;
use crate::recovery::RecoveryPlan;

/// The version that a strict cluster uses at least, without waiting for any node's report.
const STRICT: u16 = 5;
/// The version at which a new genesis begins, and to which a log that is not served jumps.
const SIXTH: u16 = 6;

/// A rule that goes by the version in use, which no leader can choose. Every new rule is of this kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Rule {
    /// A dealing for [another roster](warifu_protocol::OrderId::of_dealing) is refused.
    DealingRoster,
    /// The holder that an order names is compared with the credential's.
    NamedHolders,
    /// A dealer's order must still have its approvals when she deals.
    DealerApprovals,
    /// The state keeps the order of each open ceremony.
    CeremonyOrders,
    /// Sites log their consents to the replacement of a store.
    LoggedConsents,
    /// A [void binding](warifu_protocol::Binding::void_note) is refused.
    VoidBindings,
    /// Only open orders count towards an officer's quota in the inbox.
    OpenOrdersCounted,
    /// The state keeps the certificates of intermediate CAs.
    Intermediates,
    /// The log marks each day's first complete backup point.
    DailyPoints,
    /// The queue of RSA keys outlasts changes of the cluster, and lets single orders pass.
    LastingQueue,
    /// A CRL suspends a credential only if its CA issued the installed certificate.
    ListedIssuer,
    /// The state keeps the CRL numbers of a revoked intermediate CA.
    LastCrlNumbers,
    /// A set's intermediate CAs are checked after the pinned CAs' CRLs of each piece, and not with its order.
    PinnedCrlsFirst,
    /// The state keeps a holder's former certificates, cards and names, and a new name drops the old reading.
    Past,
    /// Replacing a store needs the consent of t sites, whether or not they have demanded it.
    ConsentAlways,
    /// The refusal of an order that a recovery has lost has a code of its own.
    LostOrderCode,
    /// A policy that names no interval of refreshes has the default one.
    DefaultRefresh,
    /// A revocation counts as routine by all of a certificate's entries in a CRL, and not by the earliest alone.
    RoutineEnds,
    /// A CRL's entry with the reason keyCompromise marks the certificate's key.
    CrlMarks,
    /// Several attempts to generate RSA keys may be open, and each key has its own count of void ones.
    ParallelAttempts,
    /// The state keeps the CRL locations of bound cards.
    CardLocations,
    /// The state keeps the ends of the signing CAs.
    AuthorityEnds,
    /// The inbox refuses an order for a next key of a credential that has one.
    RivalsRefused,
}

impl Rule {
    pub(super) fn holds<S: StateStore + ?Sized>(self, state: &S) -> Result<bool, StateStoreError> {
        let since = match self {
            Self::DealingRoster => 3,
            Self::NamedHolders
            | Self::DealerApprovals
            | Self::CeremonyOrders
            | Self::LoggedConsents
            | Self::VoidBindings
            | Self::OpenOrdersCounted => 4,
            Self::Intermediates
            | Self::DailyPoints
            | Self::LastingQueue
            | Self::ListedIssuer
            | Self::LastCrlNumbers
            | Self::PinnedCrlsFirst
            | Self::Past => 5,
            Self::DefaultRefresh
            | Self::CrlMarks
            | Self::ParallelAttempts
            | Self::CardLocations
            | Self::AuthorityEnds
            | Self::RivalsRefused => SIXTH,
            Self::ConsentAlways | Self::LostOrderCode | Self::RoutineEnds => {
                // Strict clusters had these from their beginning.
                if strictness(state)?.is_some() { STRICT } else { SIXTH }
            }
        };
        Ok(log_version(state)? >= since)
    }
}

/// A rule that goes by the version with which the leader has stamped an entry. The list is closed: all of them hold for
/// every stamp that a strict cluster or a log of version 6 takes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StampRule {
    /// A login ends the sessions that the same credential has at the same terminal.
    LoginReplaces,
    /// A site that is new to a key waits for an epoch of which removed sites have no shares.
    NewSitesWait,
    /// A credential's history has what happens to its cards, and that a CRL lists its certificate.
    CardsInHistory,
    /// A CRL that is refused when it is whole leaves its place to others.
    RefusedListLeaves,
    /// CRLs are found by what they cover, so that there may be thousands.
    ListsFound,
    /// Certificates and CRLs are read by [`Profile::Current`].
    WiderProfile,
    /// A login is remembered, so that the facility's platform finds the holder's credential.
    LoginRemembered,
    /// A holder's certificate may say more than who she is and by which licence, such as a department.
    MoreInCertificates,
    /// RSA keys are refreshed: an order may name them, and a roster must be one that they can be refreshed for.
    RsaRefresh,
    /// Each step of a ceremony has a deadline of its own, so that the last site cannot use up the others' time.
    StepDeadlines,
    /// A credential can be resumed after its CA has released the hold on its certificate.
    HoldsReleased,
    /// The end and the CRL location of a card are kept from its binding or login on.
    CardValidity,
    /// The dates of routine revocations of signing certificates are kept.
    RoutineRevocations,
}

/// The version of an entry. It has no order, so that only this module compares it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp(u16);

impl Stamp {
    pub(super) const fn of(entry: &LogEntry) -> Self {
        Self(entry.version)
    }

    /// Returns the stamp that a leader would give an entry now.
    pub(super) fn in_use<S: StateStore>(state: &S) -> Result<Self, StateStoreError> {
        log_version(state).map(Self)
    }

    pub(super) const fn has(self, rule: StampRule) -> bool {
        let since = match rule {
            StampRule::LoginReplaces
            | StampRule::NewSitesWait
            | StampRule::CardsInHistory
            | StampRule::RefusedListLeaves
            | StampRule::ListsFound
            | StampRule::WiderProfile
            | StampRule::LoginRemembered
            | StampRule::MoreInCertificates => 2,
            StampRule::RsaRefresh | StampRule::StepDeadlines | StampRule::HoldsReleased => 3,
            StampRule::CardValidity | StampRule::RoutineRevocations => 4,
        };
        self.0 >= since
    }

    /// Returns the rules by which the entry's certificates and CRLs are read.
    pub(super) const fn profile(self) -> Profile {
        if self.has(StampRule::WiderProfile) { Profile::Current } else { Profile::First }
    }

    /// Returns the stamp under which a recovery changes the state of its point, which may be older than the conversion.
    pub(super) fn of_recovery<S: StateStore>(
        point: &S,
        plan: &RecoveryPlan,
        cluster: &ClusterRecord,
    ) -> Result<Self, StateStoreError> {
        let least = plan.body.log_version.or_else(|| cluster.is_strict().then_some(STRICT));
        Ok(Self(log_version(point)?.max(least.unwrap_or_default())))
    }

    /// Returns the entry with which a recovery carries an order over. Stored plans stamped it 4 in a log of 5.
    pub(super) fn carry(self, at: UnixMillis, command: Command) -> LogEntry {
        let is_of_fourth = self.0 == 5 && command.is_kept() && command.since() <= 4;
        LogEntry::for_log(at, command, if is_of_fourth { 4 } else { self.0 })
    }
}

fn in_use_key() -> Vec<u8> {
    key(table::LOG_VERSION, &[])
}

fn report_key(node: NodeId) -> Vec<u8> {
    key(table::LOG_VERSION, &[&[node.get()]])
}

/// Returns the version in use, which is the newest that entries may have.
///
/// # Errors
/// When the store fails.
pub fn log_version<S: StateStore + ?Sized>(state: &S) -> Result<u16, StateStoreError> {
    let settled = read(state, &in_use_key())?.unwrap_or(LOG_ENTRY_VERSION_FIRST);
    Ok(if settled < STRICT && strictness(state)?.is_some() { STRICT } else { settled })
}

/// Returns the version that a node's program knew at its last start. A node that has never started counts as the first
/// version, because otherwise the first to start could claim what it likes.
fn reported_version<S: StateStore>(state: &S, node: NodeId) -> Result<u16, StateStoreError> {
    Ok(read(state, &report_key(node))?.unwrap_or(LOG_ENTRY_VERSION_FIRST))
}

/// Returns the nodes that keep the log from moving to this program's version.
///
/// # Errors
/// When the store fails.
pub fn awaited_nodes<S: StateStore>(state: &S) -> Result<Vec<NodeId>, StateStoreError> {
    let mut awaited = Vec::new();
    if log_version(state)? < log_entry_version() {
        for node in state.cluster()?.node_ids() {
            awaited.extend((reported_version(state, node)? < log_entry_version()).then_some(node));
        }
    }
    Ok(awaited)
}

/// Returns the records with which a log begins at version 6. The stored formats of the genesis have none.
pub(super) fn found(genesis: &Genesis) -> Changes {
    if matches!(genesis.body().format, FORMAT_LEGACY | FORMAT_STRICT) {
        return Changes::new();
    }
    let retention = Retention { rule: RetentionRule::AT_FOUNDING, ..Retention::default() };
    Changes::from([(in_use_key(), Some(encode(&SIXTH))), (key(table::RETENTION, &[]), Some(encode(&retention)))])
}

/// Begins the log of a recovered cluster at its plan's version. A stored plan names none, and keeps the point's.
pub(super) fn recover<S: StateStore>(state: &mut Overlay<'_, S>, plan: &RecoveryPlan) -> Result<(), StateStoreError> {
    plan.body.log_version.map_or(Ok(()), |version| raise(state, version))
}

fn raise<S: StateStore>(state: &mut Overlay<'_, S>, version: u16) -> Result<(), StateStoreError> {
    let active = log_version(state)?;
    if version > active {
        state.put(in_use_key(), encode(&version));
    }
    if active < SIXTH && version >= SIXTH {
        rsa::generation::protocol_changed(state)?;
    }
    Ok(())
}

/// Entries that are in use need a newer program than this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster uses log version {needs}, but this binary supports only up to {knows}; install the version that the other nodes run"
)]
pub struct ProgramOutdated {
    /// What the cluster uses.
    pub needs: u16,
    /// What this program knows.
    pub knows: u16,
}

impl ProgramOutdated {
    /// Whether this program can follow the cluster in this state.
    ///
    /// # Errors
    /// When the store fails.
    pub fn look<S: StateStore>(state: &S) -> Result<Option<Self>, StateStoreError> {
        let (needs, knows) = (log_version(state)?, log_entry_version());
        Ok((needs > knows).then_some(Self { needs, knows }))
    }
}

/// The handling of an entry, as decided by its version alone.
pub(super) enum ByVersion {
    /// It can be decoded.
    Readable,
    /// All programs refuse it.
    Refused(Refusal),
    /// Others apply it.
    Outdated(ProgramOutdated),
}

/// Judges an entry's stamp. An old one is refused, because a Byzantine leader would switch a [`StampRule`] off with it.
pub(super) fn judge<S: StateStore>(state: &S, version: u16) -> Result<ByVersion, StateStoreError> {
    let (active, knows) = (log_version(state)?, log_entry_version());
    let refused = |reason| ByVersion::Refused(Refusal::Malformed { what: "log entry".to_owned(), reason });
    Ok(if !(LOG_ENTRY_VERSION_FIRST..=active).contains(&version) {
        ByVersion::Refused(Refusal::LogVersionUnused { found: version, active })
    } else if active >= SIXTH && version < 5 {
        // Entries of version 5 may be on their way when the log moves on.
        refused(format!("a log of version {active} takes no entry of version {version}"))
    } else if version < 4 && strictness(state)?.is_some() {
        // Stored logs of version 5 have logins, orders and CRLs that are stamped 4.
        refused(format!("a strict cluster takes no entry of version {version}"))
    } else if version > knows {
        ByVersion::Outdated(ProgramOutdated { needs: version, knows })
    } else {
        ByVersion::Readable
    })
}

/// Returns true if sites record the CRLs by which this entry's login was judged. Those that first applied an entry before
/// version 3 did not, and a replay must agree with them.
#[must_use]
pub const fn is_login_recorded(entry: &LogEntry) -> bool {
    entry.version >= 3
}

/// Returns the refusal of a stop that the log could not take yet, and that a node would hold for ever.
pub(super) fn stop_too_new<S: StateStore>(state: &S, stop: &StopCommand) -> Result<Option<Refusal>, StateStoreError> {
    let (found, active) = (stop.since(), log_version(state)?);
    Ok((found > active).then_some(Refusal::LogVersionUnused { found, active }))
}

/// Records which version the program of a starting node knows.
pub(super) fn started<S: StateStore>(state: &mut Overlay<'_, S>, node: NodeId, knows: u16) -> Result<(), ApplyAbort> {
    let active = log_version(state)?;
    if knows < active {
        return Err(Refusal::ProgramOutdated { node, knows, needs: active }.into());
    }
    state.put(report_key(node), encode(&knows));
    Ok(settle(state)?)
}

/// A node that left the roster holds nothing back any more.
pub(super) fn forget<S: StateStore>(state: &mut Overlay<'_, S>, node: NodeId) {
    state.delete(report_key(node));
}

/// Moves the log to the newest version that all nodes know. A log that is not served jumps to version 6 as soon as t
/// nodes know that, so that a dead site cannot keep it waiting. No stored log has such a report.
pub(super) fn settle<S: StateStore>(state: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    let cluster = state.cluster()?;
    let reports = cluster.nodes.iter().map(|node| reported_version(state, node.id)).collect::<Result<Vec<_>, _>>()?;
    let upgraded = reports.iter().filter(|version| **version >= SIXTH).count();
    if log_version(state)? < LOG_ENTRY_VERSION_SERVED && upgraded >= cluster.threshold.0.into() {
        raise(state, SIXTH)?;
    }
    reports.into_iter().min().map_or(Ok(()), |least| raise(state, least))
}
