//! The version that introduced each command, request and feature gate. Every addition is dated here, except orders,
//! which are dated in their [`crate::OrderSpec`].
//!
//! In a log entry or frame of an earlier version it is what the programs of that version make of it: bytes that cannot
//! be decoded. So programs of two versions come to the same state, and nobody is sent what it cannot read. Something
//! new that an entry of an earlier kind brings about is an [`FeatureGate`]: it comes about in entries of its version and
//! later ones. The matches name every kind, so that whoever adds one must say since when there is one. A stored type
//! does not grow: what is new gets records and tables of its own.

use crate::facts::Question;
use crate::versions::LOG_ENTRY_VERSION_FIRST;
use crate::wire::{OrderCall, OrderReply, Read, SignAnswer, SignCall, SignItem, SignReply, SignWork, View};
use crate::{Blob, Command, CredentialChange, InboxCommand, InboxPage, StopCommand};

/// Length of commitments without their cofactor witnesses: a header and two points.
const COMMITMENTS_BYTES: usize = 5 + 2 * 32;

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

impl OrderCall {
    /// The version of frames since which there is such a call.
    #[must_use]
    pub fn since(&self) -> u8 {
        match self {
            Self::Propose(command) => in_frames(command.since()),
            Self::Stop(stop) => in_frames(stop.since()),
            Self::Read(read) => read.since(),
            Self::Plans | Self::ShowPlan { .. } => 5,
            Self::Health => 3,
            Self::Audit(_) => 3,
            Self::KeyPacket(_) => 2,
            Self::Status | Self::Receipts(_) | Self::ImportPacket(_) => 1,
        }
    }
}

impl Question {
    /// The version of frames since which it can be asked.
    const fn since(&self) -> u8 {
        match self {
            #[cfg(feature = "version-5")]
            Self::Conversion
            | Self::Lost(_)
            | Self::RecoveryLight
            | Self::Keys(_)
            | Self::Handovers(_)
            | Self::HandoverNews(_)
            | Self::WaitingKeys
            | Self::Redrafted(_)
            | Self::Due(_)
            | Self::Career(_)
            | Self::CredentialsOf(_)
            | Self::Revocation(_) => 5,
            Self::Credentials(_)
            | Self::Shares(_)
            | Self::Note(_)
            | Self::Facility(_)
            | Self::Terminal(_)
            | Self::Version(_)
            | Self::Order(_)
            | Self::Crls(_)
            | Self::Origin(_)
            | Self::BackedUp(_)
            | Self::Journalled(_)
            | Self::Cards(_)
            | Self::CardOwner(_) => 4,
        }
    }
}

impl Read {
    /// The version of frames since which it can be asked.
    #[must_use]
    pub fn since(&self) -> u8 {
        match self {
            Self::RecoveryLight => 5,
            Self::Intermediates(_) => 5,
            #[cfg(feature = "version-5")]
            Self::Directory(
                crate::directory::DirectoryQuery::Keys { .. } | crate::directory::DirectoryQuery::KeyCounts,
            ) => 5,
            Self::NextKey(_) | Self::KeyReceipt(_) => 5,
            Self::Facts(query) => query.questions.iter().map(Question::since).fold(4, u8::max),
            Self::RosterConsents { .. }
            | Self::ConsentRule
            | Self::Backups
            | Self::SignerRevocations(_)
            | Self::SessionWithCredential(_)
            | Self::Generation
            | Self::Directory(crate::directory::DirectoryQuery::EndingCards { .. })
            | Self::OriginProofs(_) => 4,
            Self::Revocations(_) | Self::Inbox(_) | Self::Directory(_) => 3,
            Self::OpenSessions(_) | Self::Dealing(_) | Self::RsaKeys | Self::CrlsAfter(_) | Self::CredentialOf(_) => 2,
            Self::Credential(_)
            | Self::Session(_)
            | Self::Ceremony(_)
            | Self::ObjectVersion(_)
            | Self::Credentials { .. }
            | Self::Crls
            | Self::RosterOrders { .. }
            | Self::History(_)
            | Self::OrderApplied(_) => 1,
        }
    }
}

impl SignWork {
    /// The version of frames since which it can be asked for.
    #[must_use]
    pub fn since(&self) -> u8 {
        match self {
            Self::NextCsr { .. } => 5,
            Self::Proof(of) if matches!(**of, Self::NextCsr { .. }) => 5,
            Self::CsrAt { .. } | Self::KeyTest { .. } | Self::Proof(_) => 2,
            Self::Document { .. } | Self::Csr { .. } => 1,
        }
    }
}

impl SignItem {
    /// The version of frames since which it can be asked for.
    fn since(&self) -> u8 {
        let has_witnesses = self.signers.iter().any(|signer| signer.commitments.len() > COMMITMENTS_BYTES);
        self.work.since().max(if has_witnesses { 2 } else { 1 })
    }
}

impl SignReply {
    /// Converts it to the form that a client of this protocol version can read.
    #[must_use]
    pub fn in_version(mut self, version: u8) -> Self {
        if version < 2 {
            self.commitments.iter_mut().for_each(|fresh| omit_witnesses(&mut fresh.commitments));
            for answer in &mut self.answers {
                if let SignAnswer::CommittedShare { share, .. } = answer {
                    *answer = SignAnswer::Share(*share);
                }
            }
        }
        self
    }
}

fn omit_witnesses(commitments: &mut Blob) {
    commitments.0.truncate(COMMITMENTS_BYTES);
}

impl SignCall {
    /// The version of frames since which there is such a call.
    #[must_use]
    pub fn since(&self) -> u8 {
        match self {
            Self::SignBatch { items, .. } => items.iter().map(SignItem::since).max().unwrap_or(1),
            Self::Commitments { .. } => 1,
        }
    }

    /// The same call for a node that speaks frames of version 1. Where such a node is in the roster no holder has ever
    /// got another name, so that it renders the same CSR; and it does so only before there is a certificate.
    #[must_use]
    pub fn in_first_version(mut self) -> Self {
        if let Self::SignBatch { items, .. } = &mut self {
            for item in items {
                if let SignWork::CsrAt { credential, .. } = item.work {
                    item.work = SignWork::Csr { credential };
                }
                item.signers.iter_mut().for_each(|signer| omit_witnesses(&mut signer.commitments));
            }
        }
        self
    }
}

impl CredentialChange {
    /// The version of frames since which it can be told.
    #[must_use]
    pub const fn since(&self) -> u8 {
        match self {
            #[cfg(feature = "version-5")]
            Self::NextKeyOrdered { .. }
            | Self::NextKeyGenerated { .. }
            | Self::NextKeyEnded { .. }
            | Self::KeySwitched { .. }
            | Self::FormerKeyDestroyed { .. } => 5,
            #[cfg(feature = "version-5")]
            Self::HandoverMade { .. } | Self::HandoverUsed { .. } | Self::HandoverVoid { .. } => 5,
            Self::Renamed { .. }
            | Self::Annotated { .. }
            | Self::KeyDealt { .. }
            | Self::CardPending { .. }
            | Self::CardSuspended { .. }
            | Self::CardResumed { .. }
            | Self::CertificateListed { .. } => 2,
            Self::Enrolled
            | Self::KeyMade { .. }
            | Self::Certified { .. }
            | Self::Bound { .. }
            | Self::Unbound { .. }
            | Self::State { .. }
            | Self::Refreshed { .. }
            | Self::Holders { .. }
            | Self::KeyImported { .. } => 1,
        }
    }
}

impl InboxPage {
    /// Omits the orders that a client of this protocol version cannot read. The inbox began with version 3.
    pub fn omit_newer_than(&mut self, version: u8) {
        let known = version.max(3);
        self.entries.retain(|entry| entry.order.iter().all(|order| in_frames(order.body.command.since()) <= known));
    }
}

impl OrderReply {
    /// Converts it to the form that a client of this protocol version can read, omitting the rest.
    #[must_use]
    pub fn in_version(mut self, version: u8) -> Self {
        match &mut self {
            Self::View(Some(View::History(events))) => events.retain(|event| event.change.since() <= version),
            Self::View(Some(View::Credential(view))) => view.origin.told_in(version),
            Self::View(Some(View::Credentials(views))) => {
                views.iter_mut().for_each(|view| view.origin.told_in(version))
            }
            Self::View(Some(View::OriginProofs(proofs))) => {
                proofs.retain(|proof| in_frames(proof.order.body.command.since()) <= version.max(4))
            }
            Self::View(Some(View::Inbox(page))) => page.omit_newer_than(version),
            // Whoever asks for it did not send it and could not.
            Self::Receipts(kept) if kept.as_ref().is_some_and(|kept| in_frames(kept.stop.since()) > version) => {
                *kept = None
            }
            _ => {}
        }
        self
    }
}

/// The version of frames that carries what is new in log entries of a version.
const fn in_frames(entries: u16) -> u8 {
    match entries {
        0 | 1 => 1,
        2 => 2,
        3 => 3,
        4 => 4,
        _ => 5,
    }
}
