//! Frames that change or read the replicated state.

use derive_more::TryInto;
use serde::{Deserialize, Serialize};

use super::views::{
    CeremonyView, CredentialView, CrlDetails, CrlView, HolderView, NodeStatus, RevocationQuery, RevocationView,
    SessionView, SignerRevocation,
};
use crate::{
    CeremonyId, Command, CredentialId, DestructionReceipt, ImportPacket, KeyPacket, NodeSigned, ObjectVersion, OrderId,
    Receipt, Refusal, SessionId, Sha256, StopCommand, StopId,
};

/// A request from a coordinator (or another node) on `warifu-order/1`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum OrderCall {
    /// Brings a command into the log and waits for its verdict.
    Propose(Box<Command>),
    /// Reads applied state.
    Read(Read),
    /// How the node is.
    Status,
    /// Has a stop obeyed at once, whatever becomes of it in the log.
    Stop(Box<StopCommand>),
    /// What the node keeps of a stop.
    Receipts(StopId),
    /// The node's share of a key that is imported, sealed for it.
    ImportPacket(Box<ImportPacket>),
    /// The node's seeds of a key that is dealt, sealed for it. The reply is [`OrderReply::ImportPacket`].
    KeyPacket(Box<KeyPacket>),
    /// As [`Self::Status`], with typed reasons and the holders of keys.
    Health,
    /// A signed query of the audit log.
    Audit(Box<crate::audit_query::SignedCall>),
    /// The proofs of the finished recovery plans in the node's chain.
    Plans,
    /// Shows a finished plan, which stops the node for good if it has retired the node's store.
    ShowPlan {
        /// The number of leading orders that did not fit into the frame. The node takes them from its own chain.
        skipped: u64,
        plan: Box<crate::FinishedPlan>,
    },
    /// The version of the node's log. Frames of version 5 do not have this call.
    LogVersion,
    /// What is unsafe in the site's storage. Frames of version 5 do not have this call.
    StorageFaults,
    /// The number of officers' stops that are in the log after this index, or are held outside it. Frames of version 5
    /// do not have this call.
    StopsAfter(u64),
    /// The node's time, for a peer that doubts its own.
    Clock,
    /// The coordinators whose recent probes said that they serve.
    ServingCoordinators,
    /// Keeps a terminal's request to be enrolled, in memory. Frames of version 5 do not have this call.
    KeepTerminalRequest { platform: crate::Name, terminal: Box<crate::clients::TerminalShown> },
    /// The requests that the node keeps for a facility. Frames of version 5 do not have this call.
    TerminalRequests(crate::Name),
}

/// Reads of applied state. Except for [`Self::Facts`], the answer is the node's word and not a proof.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Read {
    /// One credential.
    Credential(CredentialId),
    /// One session.
    Session(SessionId),
    /// One ceremony.
    Ceremony(CeremonyId),
    /// Version of the object that an order would change.
    ObjectVersion(ObjectRef),
    /// Credentials in ascending order after a given one.
    Credentials {
        /// Start after this one.
        after: Option<CredentialId>,
        /// At most this many, 1 to 1000.
        limit: u16,
    },
    /// The active CRLs.
    Crls,
    /// The orders that changed the cluster record, for whoever follows them from the genesis.
    RosterOrders {
        /// Those after this revision; a reply holds as many as fit into [`crate::limits::ROSTER_ORDERS_PER_REPLY_MAX`].
        after: u64,
    },
    /// What happened to a credential.
    History(CredentialId),
    /// Whether the order with this [`crate::OrderBody::digest`] was applied; it is remembered until it expires.
    OrderApplied(Sha256),
    /// The sessions that are open for a credential: at most [`crate::limits::SESSIONS_OPEN_MAX`].
    OpenSessions(CredentialId),
    /// Where a dealing stands.
    Dealing(OrderId),
    /// How many RSA keys rest on how many sites.
    RsaKeys,
    /// The active CRLs after a given one, with what each covers; a reply has at most
    /// [`crate::limits::CRLS_PER_REPLY_MAX`].
    CrlsAfter(Option<CrlPlace>),
    /// The credential of a holder or of a card, and where its holder works.
    CredentialOf(CredentialSelector),
    /// What the active CRLs say of at most [`crate::limits::REVOCATION_QUERIES_MAX`] certificates.
    Revocations(Vec<RevocationQuery>),
    /// A page of the inbox.
    Inbox(crate::InboxQuery),
    /// A search for holders, or a page of a list.
    Directory(crate::directory::DirectoryQuery),
    /// Signed answers to questions.
    Facts(crate::facts::FactQuery),
    /// The consents to applied replacements of stores.
    RosterConsents {
        /// Those after this revision; a reply has at most [`crate::limits::ROSTER_CONSENTS_PER_REPLY_MAX`] replacements.
        after: u64,
    },
    /// Whether replacing a store needs consent.
    ConsentRule,
    /// The queue of RSA keys that the nodes generate.
    Generation,
    /// The proofs of origin of at most [`crate::generation::PROOFS_ASKED_MAX`] keys, by their handles.
    OriginProofs(Vec<CredentialId>),
    /// The backup points and drills.
    Backups,
    /// As [`Self::Revocations`], for signing certificates only, with the dates of routine revocations.
    SignerRevocations(Vec<RevocationQuery>),
    /// A session and its credential, which is all that a coordinator needs for a signature.
    SessionWithCredential(SessionId),
    /// Whether the cluster could be recovered.
    #[serde(rename = "RecoveryLight")]
    RecoveryStatus,
    /// The CA certificates between this certificate, of a holder or a card, and a pinned CA.
    Intermediates(crate::Blob),
    /// A credential's next key, as a [`View::Credential`] under the key's handle, with the credential's subject and version.
    NextKey(CredentialId),
    /// The node's receipt for a former or cancelled key.
    KeyReceipt(crate::renewal::KeyHandle),
    /// The time that the queued RSA keys take at the pace of the latest. There is none until a few were generated.
    QueueSeconds,
    /// The cards to ask an OCSP responder about. Frames of version 5 do not have this read.
    CardsToAsk(crate::card_status::CardsQuery),
    /// The stale CRLs without which a bound card cannot log in. Frames of version 5 do not have this read.
    CrlsNeeded,
    /// The orders that a page of the work list needs. Frames of version 5 do not have this read.
    InboxOutline(crate::inbox_outline::OutlineQuery),
}

/// By what a credential is looked for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CredentialSelector {
    /// The CA's identifier of the holder.
    Holder(crate::Name),
    /// A card that is bound or about to be: the digest of its issuer's key and its serial, which the registry knows it
    /// by.
    Card(Sha256),
}

/// The position of a CRL among all CRLs: the key of its CA and its series.
pub type CrlPlace = (crate::SpkiHash, Sha256);

/// An object with a version.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub enum ObjectRef {
    /// A credential.
    Credential(CredentialId),
    /// A facility.
    Facility(crate::Name),
    /// A terminal.
    Terminal(crate::TerminalId),
    /// The nodes, coordinators and officers.
    Roster,
    /// The policy.
    Policy,
    /// The pinned CAs.
    Anchors,
    /// A client that orders admit.
    Client(crate::Name),
}

/// Reply to [`OrderCall`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, TryInto)]
pub enum OrderReply {
    /// The command is in the log and was applied with this verdict.
    Verdict(EntryVerdict),
    /// No leader took the command before the deadline; it may or may not be applied later. The same command may be sent
    /// again.
    Unknown { reason: String },
    /// Answer to a read; `None` when there is no such object.
    View(Option<View>),
    /// Answer to a status call.
    Status(Box<NodeStatus>),
    /// Answer to a stop.
    Stop(StopAnswer),
    /// Answer to a call for receipts; `None` when the node knows nothing of that stop.
    Receipts(Option<Box<StopReceipts>>),
    /// Answer to a packet.
    ImportPacket(PacketAnswer),
    /// Answer to a call for the node's health.
    Health(Box<crate::health::NodeHealth>),
    /// Answer to a query of the audit log.
    Audit(Box<NodeSigned<crate::audit_query::AuditAnswer>>),
    /// Answer to a call for the plans.
    Plans(Vec<crate::PlanProof>),
    /// The node has stopped for good, or says why the plan does not stop it.
    PlanShown(Result<(), String>),
    /// Answer to a call for the log's version.
    LogVersion(crate::health::LogVersion),
    /// Answer to a call for the faults in the site's storage.
    StorageFaults(std::collections::BTreeSet<crate::health::StorageFault>),
    /// Answer to a call for the number of later stops.
    StopsAfter(u64),
    /// `None` while the node doubts its clock.
    Clock(Option<crate::health::SteadyClock>),
    /// Their names.
    ServingCoordinators(Vec<crate::Name>),
    /// The node keeps the request.
    TerminalRequestKept,
    /// The latest first.
    TerminalRequests(Vec<crate::clients::TerminalShown>),
}

/// A node's response to a packet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum PacketAnswer {
    /// It holds its share. That it is on its disk, its confirmation in the log says; until then the packet may have to
    /// be sent again.
    Taken,
    /// Not yet: its state is behind the order, or not confirmed. Send it again.
    NotYet,
    /// It does not take it.
    Refused(Refusal),
}

/// A node's response to a stop.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum StopAnswer {
    /// It obeys, durably.
    Obeyed(NodeSigned<Receipt>),
    /// It holds the object but gives no receipt: it is not confirmed, or does not know whose credential it is.
    Unconfirmed,
    /// It does not obey.
    Refused(Refusal),
    /// It could not tell or write; the same stop may be sent again.
    Failed { reason: String },
}

/// A node's receipts for a stop that it has enforced.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StopReceipts {
    /// The stop itself, so that whoever knows its id can bring it to nodes that have not heard of it.
    pub stop: StopCommand,
    /// The receipt, if one was given.
    pub receipt: Option<NodeSigned<Receipt>>,
    /// Index of the log entry from which on the log itself says so; `None` while the node holds the object on its own.
    pub logged: Option<u64>,
    /// For what led to a destruction: that nothing is left, once that is so.
    pub gone: Option<NodeSigned<DestructionReceipt>>,
}

/// The result of applying an entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EntryVerdict {
    /// Its place in the log.
    pub index: u64,
    /// What came of it.
    pub outcome: Result<Applied, Refusal>,
}

/// The result of an applied command.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Applied {
    /// Nothing that the caller must know.
    Done,
    /// A key-generation ceremony.
    CeremonyStarted(CeremonyId),
    /// A session.
    SessionOpened(SessionId),
    /// More CRL pieces are expected.
    CrlExpected {
        /// The order that announced it.
        order: OrderId,
        /// Next piece.
        next: u32,
    },
    /// A CRL became active.
    CrlActive,
    /// A piece of a set of CRLs was taken, with what became of those that it completes.
    CrlsTaken(CrlsTaken),
}

/// The results for the CRLs that a piece of a set completes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrlsTaken {
    /// The next piece; none after the last.
    pub next: Option<u32>,
    /// CRLs that became active.
    pub active: u32,
    /// CRLs that were active already.
    pub unchanged: u32,
    /// CRLs that are refused, by the SHA-256 of each.
    pub refused: Vec<(Sha256, Refusal)>,
}

/// A view of one object.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, TryInto)]
pub enum View {
    /// A credential.
    Credential(Box<CredentialView>),
    /// Several credentials.
    Credentials(Vec<CredentialView>),
    /// A session.
    Session(Box<SessionView>),
    /// A ceremony.
    Ceremony(CeremonyView),
    /// A version.
    ObjectVersion(ObjectVersion),
    /// The active CRLs.
    Crls(Vec<CrlView>),
    /// Orders that changed the cluster record, in the order in which they were applied; empty when there are no more.
    RosterOrders(Vec<crate::Order>),
    /// What happened to a credential, in order.
    History(Vec<crate::CredentialEvent>),
    /// The order with this digest was applied.
    OrderApplied(Sha256),
    /// The open sessions of a credential.
    OpenSessions(Vec<crate::OpenSession>),
    /// A dealing.
    Dealing(Box<crate::DealingView>),
    /// RSA keys in use, by the number of sites that have their shares, when the node last counted them.
    RsaKeys(std::collections::BTreeMap<u8, u64>),
    /// Active CRLs with what each covers, in ascending order; none after the last.
    CrlsAfter(Vec<CrlDetails>),
    /// A credential, and where its holder works.
    CredentialOf(Box<HolderView>),
    /// One for each query, in order.
    Revocations(Vec<RevocationView>),
    /// A page of the inbox.
    Inbox(crate::InboxPage),
    /// The answer of the directory.
    Directory(crate::directory::DirectoryAnswer),
    /// The node's signed answers.
    Facts(Box<NodeSigned<crate::facts::Answers>>),
    /// The consents to each replacement that has some, with the revision that it led to, ascending.
    RosterConsents(Vec<(u64, Vec<NodeSigned<crate::Consent>>)>),
    /// The rule for replacements.
    ConsentRule(crate::ConsentRule),
    /// The queue of RSA keys that the nodes generate.
    Generation(crate::generation::GenerationStatus),
    /// Those of the proofs that the node has.
    OriginProofs(Vec<crate::generation::OriginProof>),
    /// The backup points and drills.
    Backups(crate::backup::Backups),
    /// The answer to [`Read::SignerRevocations`].
    SignerRevocations(Vec<SignerRevocation>),
    /// A session and its credential.
    SessionWithCredential(Box<SessionView>, Box<CredentialView>),
    /// Whether the cluster could be recovered.
    #[serde(rename = "RecoveryLight")]
    RecoveryStatus(crate::recovery_status::RecoveryStatus),
    /// At most [`crate::limits::INTERMEDIATES_MAX`] certificates, each of which may complete the path.
    Intermediates(Vec<crate::Blob>),
    /// The node's receipt for one key.
    KeyReceipt(Box<NodeSigned<crate::KeyDestructionReceipt>>),
    /// The answer to [`Read::QueueSeconds`].
    QueueSeconds(u64),
    /// The answer to [`Read::CardsToAsk`].
    CardsToAsk(crate::card_status::CardsToAsk),
    /// The answer to [`Read::CrlsNeeded`].
    CrlsNeeded(Vec<CrlPlace>),
    /// The answer to [`Read::InboxOutline`].
    InboxOutline(crate::inbox_outline::InboxOutline),
}
