//! The version that introduced each command, request and feature gate. Every addition is dated here, except orders,
//! which are dated in their [`crate::OrderSpec`].
//!
//! In a log entry or frame of an earlier version it is what the programs of that version make of it: bytes that cannot
//! be decoded. So programs of two versions come to the same state, and nobody is sent what it cannot read. Something
//! new that an entry of an earlier kind brings about is an [`FeatureGate`]: it comes about in entries of its version and
//! later ones. The matches name every kind, so that whoever adds one must say since when there is one. A stored type
//! does not grow: what is new gets records and tables of its own.

use crate::versions::LOG_ENTRY_VERSION_FIRST;
use crate::{Command, InboxCommand, StopCommand};

/// Version of frames since which sites take requests that were [signed together](crate::SignedRequest::sign_all).
pub const TREE_SIGNATURES_SINCE: u8 = 2;

/// Version of frames since which nodes know [`crate::wire::CeremonyCall::FindJournal`].
pub const JOURNAL_CHECK_SINCE: u8 = 5;

/// Version of log entries from whose use on every site knows [`crate::wire::CeremonyCall::Starting`].
pub const STARTING_SINCE: u16 = 2;

/// Version of log entries from whose use on every site knows [`crate::wire::CeremonyCall::Witness`].
pub const WITNESSING_SINCE: u16 = 3;

/// Version of log entries from whose use on sites refuse a dealing for [another roster](crate::OrderId::of_dealing).
/// It goes by the version in use and not by the entry's, which a lying leader chooses.
pub const DEALING_ROSTER_SINCE: u16 = 3;

/// Version of log entries from whose use on every node knows [`crate::wire::CeremonyCall::Records`].
pub const RECORDS_SINCE: u16 = 3;

/// Version of log entries from whose use on nodes sign [facts](crate::facts).
pub const FACTS_SINCE: u16 = 4;

/// Version of log entries from whose use on nodes compare [the holder that an order names](crate::NamedHolder). It goes by
/// the version in use, as [`DEALING_ROSTER_SINCE`] does.
pub const NAMED_HOLDERS_SINCE: u16 = 4;

/// Version of log entries from whose use on a dealer's order must still have its approvals when she deals. It goes by the
/// version in use, too.
pub const DEALER_APPROVALS_SINCE: u16 = 4;

/// Version of log entries from whose use on secrets pass between nodes only [with their terms](crate::wire::BoundSecret),
/// and the state keeps the order of each open ceremony. It goes by the version in use, which never falls at a node.
pub const TERMS_SINCE: u16 = 4;

/// Version of log entries from whose use on sites consent to the replacement of a store, or object to it.
pub const REPLACEMENT_CONSENTS_SINCE: u16 = 4;

/// Version of log entries from whose use on sites can open [backup points](crate::backup).
pub const BACKUP_POINTS_SINCE: u16 = 4;

/// Version of log entries from whose use on sites log [the checks of their backups](crate::backup::SiteCheck).
pub const BACKUP_CHECKS_SINCE: u16 = 5;

/// Version of log entries from whose use on the state keeps the certificates of intermediate CAs. It goes by the version in
/// use.
pub const INTERMEDIATES_SINCE: u16 = 5;

/// Version of log entries from whose use on the log marks each day's first complete backup point.
pub const DAILY_POINTS_SINCE: u16 = 5;

/// Version of log entries from whose use on the queue of RSA keys outlasts changes of the cluster, and lets single orders
/// pass.
pub const LASTING_QUEUE_SINCE: u16 = 5;

/// Version of log entries from whose use on nodes refuse a [void binding](crate::Binding::void_note). It goes by the version
/// in use.
pub const VOID_BINDINGS_SINCE: u16 = 4;

/// Version of log entries from whose use on every node gives shares of [`crate::limits::SHARES_ASKED_MAX`] keys at once.
pub const LARGE_REPAIRS_SINCE: u16 = 4;

/// Version of log entries from whose use on only open orders count towards
/// [`crate::limits::INBOX_ORDERS_PER_OFFICER_MAX`]. It goes by the version in use.
pub const OPEN_ORDERS_COUNTED_SINCE: u16 = 4;

/// Version of log entries from whose use on a CRL suspends a credential only if its CA issued the installed certificate.
pub const LISTED_ISSUER_SINCE: u16 = 5;

/// Version of log entries from whose use on the state keeps the CRL numbers of a revoked intermediate CA. It goes by the
/// version in use.
pub const LAST_CRL_NUMBERS_SINCE: u16 = 5;

/// Version of log entries from whose use on a set's intermediate CAs are checked after the pinned CAs' CRLs of each piece,
/// and not with its order. It goes by the version in use.
pub const PINNED_CRLS_FIRST_SINCE: u16 = 5;

/// Version of log entries that a [strict cluster](crate::strict) uses at least.
pub const STRICT_SINCE: u16 = 5;

/// The oldest version of a single entry that a strict cluster applies; see [`Command::entry_version`]. A Byzantine leader
/// could otherwise switch off a [`FeatureGate`] by its choice of the version.
pub const STRICT_ENTRY_VERSION_MIN: u16 = 4;

/// Something that applying an entry does since a later version than the entry's kind exists.
///
/// A gate of version 5 on logins, orders or CRLs also needs an exception in [`Command::entry_version`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FeatureGate {
    /// A login ends the sessions that the same credential has at the same terminal.
    LoginReplaces,
    /// A site that is new to a key waits for an epoch of which removed sites have no shares.
    NewSitesWait,
    /// What happens to a credential's cards, and that its certificate is on a list, stands in its history.
    CardsInHistory,
    /// A revocation list that is refused when it is whole leaves its place to others.
    RefusedListLeaves,
    /// Revocation lists are found by what they cover, so that there may be thousands.
    ListsFound,
    /// Certificates and lists are read by more of RFC 5280 than the first release read them by.
    WiderProfile,
    /// A login is remembered, so that the facility's platform finds the holder's credential.
    LoginRemembered,
    /// A holder's certificate may say more than who it is and by which licence: a department, roles of other tables.
    MoreInCertificates,
    /// RSA keys are refreshed: an order may name them, and a roster must be one that they can be refreshed for.
    RsaRefresh,
    /// Each step of a ceremony has a deadline of its own, so that a site which answers last cannot use up the time of
    /// the others.
    StepDeadlines,
    /// A credential can be resumed after its CA has released the hold on its certificate.
    HoldsReleased,
    /// The end and the CRL location of a card are kept from its binding or login on.
    CardValidity,
    /// The dates of routine revocations of signing certificates are kept.
    RoutineRevocations,
}

impl FeatureGate {
    /// Whether entries of this version bring it about.
    #[must_use]
    pub const fn is_in(self, version: u16) -> bool {
        version >= self.since()
    }

    const fn since(self) -> u16 {
        match self {
            Self::LoginReplaces
            | Self::NewSitesWait
            | Self::CardsInHistory
            | Self::RefusedListLeaves
            | Self::ListsFound
            | Self::WiderProfile
            | Self::LoginRemembered
            | Self::MoreInCertificates => 2,
            Self::RsaRefresh | Self::StepDeadlines | Self::HoldsReleased => 3,
            Self::CardValidity | Self::RoutineRevocations => 4,
        }
    }
}

impl Command {
    /// Returns the version of the entry in which a leader logs this command, while the cluster uses version `in_use`.
    ///
    /// Auditors read [kept](Self::is_kept) entries, and release 0.4.0 refutes evidence with an entry of version 5. Those
    /// that have the same effect in both versions therefore keep version 4. A command whose effect changes must get
    /// version 5, so that an older node stops at it.
    #[must_use]
    pub fn entry_version(&self, in_use: u16) -> u16 {
        if in_use == 5 && self.is_kept() && self.since() <= 4 { 4 } else { in_use }
    }

    /// The version of log entries since which there is such a command.
    #[must_use]
    pub fn since(&self) -> u16 {
        match self {
            Self::Order(order) => order.body.command.since(),
            Self::SessionClosedByCard(_)
            | Self::OneTimeKey(_)
            | Self::KeyDealt(_)
            | Self::KeysReady(_)
            | Self::KeyTested(_)
            | Self::DealingOverdue(_) => 2,
            Self::Inbox(InboxCommand::Post(postings)) => {
                postings.iter().map(|posting| posting.order.body.command.since()).fold(3, u16::max)
            }
            Self::RsaRefresh(_) | Self::Inbox(_) => 3,
            Self::Handover(_) => 5,
            Self::RsaGeneration(_) => 4,
            Self::Backup(step) if matches!(step.body, crate::backup::BackupStep::Checked { .. }) => BACKUP_CHECKS_SINCE,
            Self::Backup(_) => BACKUP_POINTS_SINCE,
            Self::ConsentDemanded(_) | Self::ReplacementConsented(_) => REPLACEMENT_CONSENTS_SINCE,
            Self::NodeStarted(_)
            | Self::CrlChunk { .. }
            | Self::SessionOpened(_)
            | Self::SessionClosed(_)
            | Self::CeremonyRound1(_)
            | Self::CeremonyRound2Hash(_)
            | Self::CeremonyConfirm(_)
            | Self::CeremonyAbort(_)
            | Self::CheckpointWitnessed(_)
            | Self::CeremonyAccused(_)
            | Self::CeremonyOverdue(_)
            | Self::RepairStarted(_)
            | Self::RepairCommitted(_)
            | Self::RepairAccused(_)
            | Self::RepairConfirmed(_)
            | Self::RepairAborted(_)
            | Self::EpochReceived(_)
            | Self::EpochRetired(_)
            | Self::RefreshStarted(_)
            | Self::SharesLost(_)
            | Self::ImportConfirmed(_)
            | Self::ImportAborted(_)
            | Self::SharesFound(_) => LOG_ENTRY_VERSION_FIRST,
        }
    }
}

impl StopCommand {
    /// The version of log entries since which there is such a stop.
    #[must_use]
    pub fn since(&self) -> u16 {
        match self {
            Self::Order(order) => order.body.command.since(),
            Self::CardClosing(_) => 2,
            Self::SessionClosing(_) => LOG_ENTRY_VERSION_FIRST,
        }
    }
}
