//! The commands of the replicated log. No variant can contain a secret that is still useful; see
//! [`CeremonyAccusation`].

use serde::{Deserialize, Serialize};

use crate::canonical::{
    TAG_CEREMONY_ABORT, TAG_CEREMONY_ACCUSATION, TAG_CEREMONY_CONFIRM, TAG_CEREMONY_OVERDUE, TAG_CHECKPOINT,
    TAG_NODE_STARTED, TAG_ROUND1, TAG_ROUND2_HASH, TAG_STATE_MARK, TAG_STATE_ROOT, postcard_message,
};
use crate::limits::LOG_ENTRY_BYTES_MAX;
use crate::versions::{LOG_ENTRY_VERSION_FIRST, log_entry_version};
use crate::wire::Round2;
use crate::{
    Blob, BootId, CardClosing, CeremonyId, ClusterId, CredentialId, DealingOverdue, DealtKey, EpochReceipt,
    EpochRetired, ImportAbort, ImportConfirm, KeysReady, NodeId, OneTimeKey, Order, OrderId, PublicKey, RefreshStart,
    RepairAbort, RepairAccusation, RepairCommitments, RepairConfirm, RepairStart, RsaRefresh, SessionClosing,
    SessionOpening, Sha256, SharesFound, SharesLost, SignatureInvalid, StoreId, TestedKey, UnixMillis,
};

/// One entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LogEntry {
    /// One of those that the cluster uses.
    pub version: u16,
    /// The proposer's clock. Time in the state machine is the largest of these so far.
    pub at: UnixMillis,
    /// What happens.
    pub command: Command,
}

/// Bytes that are no log entry of a version that this program knows.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogEntryError {
    /// More than [`LOG_ENTRY_BYTES_MAX`].
    #[error("a log entry of {size} bytes is larger than {LOG_ENTRY_BYTES_MAX}")]
    TooLarge {
        /// Bytes found.
        size: usize,
    },
    /// Not decodable, or bytes left over.
    #[error("the log entry cannot be decoded")]
    Malformed,
    /// The command came with a later version than the entry's: whoever reads such entries cannot read it.
    #[error("this needs log version {needs}, but the cluster uses version {version} until every node is upgraded")]
    TooNew {
        /// Version since which there is such a command.
        needs: u16,
        /// Version of the entry.
        version: u16,
    },
    /// Made by a newer version of the program.
    #[error(
        "log entry version {version} is not supported: this binary supports {LOG_ENTRY_VERSION_FIRST} to {knows}; upgrade this node"
    )]
    UnknownVersion {
        /// Version found.
        version: u16,
        /// Newest version that this program knows.
        knows: u16,
    },
}

impl LogEntry {
    /// Wraps a command, in the newest version.
    #[must_use]
    pub const fn new(at: UnixMillis, command: Command) -> Self {
        Self::for_log(at, command, crate::LOG_ENTRY_VERSION)
    }

    /// Wraps a command as a leader does while the cluster uses version `in_use`.
    #[must_use]
    pub const fn for_log(at: UnixMillis, command: Command, in_use: u16) -> Self {
        Self { version: in_use, at, command }
    }

    /// The same in another version.
    #[must_use]
    pub fn in_version(self, version: u16) -> Self {
        Self { version, ..self }
    }

    /// Encodes.
    ///
    /// # Errors
    /// When the result would be larger than [`LOG_ENTRY_BYTES_MAX`], or the entry's version has no such command.
    ///
    /// # Panics
    /// Never: the types have no unsized sequences.
    pub fn encode(&self) -> Result<Vec<u8>, LogEntryError> {
        if self.command.since() > self.version {
            return Err(LogEntryError::TooNew { needs: self.command.since(), version: self.version });
        }
        let bytes = postcard::to_vec(self).expect("log entries serialize to postcard");
        if bytes.len() > LOG_ENTRY_BYTES_MAX { Err(LogEntryError::TooLarge { size: bytes.len() }) } else { Ok(bytes) }
    }

    /// The version that stands before all else, whatever follows it.
    ///
    /// # Errors
    /// When there is no number.
    pub fn version_of(bytes: &[u8]) -> Result<u16, LogEntryError> {
        postcard::take_from_bytes::<u16>(bytes).map(|(version, _)| version).map_err(|_| LogEntryError::Malformed)
    }

    /// Decodes exactly one entry.
    pub fn decode(bytes: &[u8]) -> Result<Self, LogEntryError> {
        if bytes.len() > LOG_ENTRY_BYTES_MAX {
            return Err(LogEntryError::TooLarge { size: bytes.len() });
        }
        let version = Self::version_of(bytes)?;
        let knows = log_entry_version();
        if !(LOG_ENTRY_VERSION_FIRST..=knows).contains(&version) {
            return Err(LogEntryError::UnknownVersion { version, knows });
        }
        match postcard::take_from_bytes::<Self>(bytes) {
            // A command that is newer than the entry's version counts as malformed, because older programs cannot
            // decode it and all must reach one verdict.
            Ok((entry, [])) if entry.command.since() <= version => Ok(entry),
            Ok(_) | Err(_) => Err(LogEntryError::Malformed),
        }
    }
}

/// A command, each with its own signatures: the log orders, it authorizes nothing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Command {
    /// A node says that it has started.
    NodeStarted(NodeSigned<NodeStarted>),
    /// Officers order something.
    Order(Order),
    /// One piece of the CRL that an applied order announced.
    CrlChunk {
        /// The order that announced it.
        order: OrderId,
        /// Pieces come in order, from 0.
        index: u32,
        /// [`crate::limits::CRL_CHUNK_BYTES`] bytes; the last piece may be shorter.
        bytes: Blob,
    },
    /// A card opens a session.
    SessionOpened(SessionOpening),
    /// A session key closes its session.
    SessionClosed(SessionClosing),
    /// A participant's DKG round-1 packages.
    CeremonyRound1(NodeSigned<Round1>),
    /// The hashes of a participant's round-2 packages.
    CeremonyRound2Hash(NodeSigned<Round2Hashes>),
    /// A participant confirms the outcome.
    CeremonyConfirm(NodeSigned<CeremonyConfirm>),
    /// A participant says that an attempt cannot end well.
    CeremonyAbort(NodeSigned<CeremonyAbort>),
    /// A node's audit checkpoint, for the others to remember.
    CheckpointWitnessed(NodeSigned<Checkpoint>),
    /// A participant accuses another of a wrong package, with what proves it.
    CeremonyAccused(NodeSigned<CeremonyAccusation>),
    /// A participant asks to go on without those that an attempt has waited for until its deadline.
    CeremonyOverdue(NodeSigned<CeremonyOverdue>),
    /// A node asks for shares that it lacks.
    RepairStarted(NodeSigned<RepairStart>),
    /// A helper's commitments.
    RepairCommitted(NodeSigned<RepairCommitments>),
    /// A node shows that a helper lied to it.
    RepairAccused(NodeSigned<RepairAccusation>),
    /// A receiver has its shares.
    RepairConfirmed(NodeSigned<RepairConfirm>),
    /// A participant says that an attempt cannot end well.
    RepairAborted(NodeSigned<RepairAbort>),
    /// A participant of a refresh signs in the new epoch.
    EpochReceived(NodeSigned<EpochReceipt>),
    /// The epoch before a refresh ends.
    EpochRetired(NodeSigned<EpochRetired>),
    /// A node opens a refresh that is due.
    RefreshStarted(NodeSigned<RefreshStart>),
    /// A node has shares no more.
    SharesLost(NodeSigned<SharesLost>),
    /// A participant has its share of an imported key.
    ImportConfirmed(NodeSigned<ImportConfirm>),
    /// A participant says that an import has come to nothing.
    ImportAborted(NodeSigned<ImportAbort>),
    /// A node has shares again.
    SharesFound(NodeSigned<SharesFound>),
    /// A card closes a session that it opened.
    SessionClosedByCard(CardClosing),
    /// A site has a key for the packets of a dealing.
    OneTimeKey(NodeSigned<OneTimeKey>),
    /// The public part of a key that is dealt.
    KeyDealt(DealtKey),
    /// A site has its shares of dealt keys.
    KeysReady(NodeSigned<KeysReady>),
    /// A dealt key has signed, and comes into use.
    KeyTested(TestedKey),
    /// A site asks to give up what a dealing has not finished.
    DealingOverdue(NodeSigned<DealingOverdue>),
    /// A site's message in a refresh of RSA keys.
    RsaRefresh(NodeSigned<RsaRefresh>),
    /// A change to the inbox.
    Inbox(crate::InboxCommand),
    /// A site demands that replacing a store needs the consent of t sites.
    ConsentDemanded(NodeSigned<crate::ConsentDemand>),
    /// A site consents to an order that replaces a store.
    ReplacementConsented(NodeSigned<crate::Consent>),
    /// A node's step in the generation of an RSA key.
    RsaGeneration(NodeSigned<crate::generation::RsaGeneration>),
    /// A node's statement about its backups.
    Backup(NodeSigned<crate::backup::BackupStep>),
    /// A card makes or ends a handover.
    Handover(crate::handover::SignedHandover),
    /// An OCSP responder says whether a card is revoked.
    CardStatus(crate::card_status::CardAnswer),
}

/// Something that only nodes say; it has one tag.
pub trait NodeStatement: Serialize {
    /// Domain tag of the signature.
    const TAG: &'static str;
}

/// A node's signed statement.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct NodeSigned<T> {
    /// The node that signed the statement.
    pub node: NodeId,
    pub body: T,
    /// Ed25519 signature by the node's identity key over tag, cluster, node and body.
    pub signature: Blob,
}

impl<T: NodeStatement> NodeSigned<T> {
    /// The bytes that are signed.
    #[must_use]
    pub fn message(cluster: ClusterId, node: NodeId, body: &T) -> Vec<u8> {
        postcard_message(T::TAG, &(cluster, node, body))
    }

    /// Checks the signature.
    ///
    /// # Errors
    /// When it does not verify under `identity`.
    pub fn verify(&self, cluster: ClusterId, identity: &PublicKey) -> Result<(), SignatureInvalid> {
        identity.verify(&Self::message(cluster, self.node, &self.body), self.signature.as_slice())
    }
}

/// A node's report of its state at a start.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeStarted {
    /// Its store.
    pub store: StoreId,
    /// How often this store has been started, from 1.
    pub incarnation: u64,
    /// Drawn for this start.
    pub boot: BootId,
    /// Entries that its audit log had when the first start since the last confirmed one began.
    pub audit_size: u64,
    /// Index of the last entry of the cluster's log whose outcome its audit log had then.
    pub raft_index: u64,
    /// Boot ids of its earlier starts, from the last confirmed one on, at most [`crate::limits::EARLIER_BOOTS_MAX`]. A
    /// copy of an older store lacks the one that the cluster remembers.
    pub earlier: Vec<BootId>,
    /// The newest version of log entries that its program knows, see [`crate::LOG_ENTRY_VERSION`].
    pub log_version: u16,
}

impl NodeStatement for NodeStarted {
    const TAG: &'static str = TAG_NODE_STARTED;
}

/// The state root that a node has at an index. Not a log command: asked for, node to node, by one that wants to be
/// confirmed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StateRoot {
    /// Boot id of the node that asked; makes the answer fresh.
    pub boot: BootId,
    /// Log index of that node's `NodeStarted`.
    pub index: u64,
    /// Root after applying that index.
    pub root: Sha256,
}

impl NodeStatement for StateRoot {
    const TAG: &'static str = TAG_STATE_ROOT;
}

/// A node's attestation of its state right after an entry, for a node that received a snapshot at that position and
/// must verify it. It is not a log command.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StateMark {
    /// Log index.
    pub index: u64,
    /// SHA-256 over the entry's position, the membership and the state root there.
    pub mark: Sha256,
}

impl NodeStatement for StateMark {
    const TAG: &'static str = TAG_STATE_MARK;
}

/// DKG round-1 packages of all credentials of a ceremony, in the order of its enrolments.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Round1 {
    pub ceremony: CeremonyId,
    /// Which attempt, from 1.
    pub attempt: u32,
    /// Serialized `dkg::round1::Package`s.
    pub packages: Vec<Blob>,
}

impl NodeStatement for Round1 {
    const TAG: &'static str = TAG_ROUND1;
}

/// The hash of the round-2 message to each other participant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Round2Hashes {
    pub ceremony: CeremonyId,
    pub attempt: u32,
    /// SHA-256 of each message's packages, by recipient in ascending order.
    pub hashes: Vec<(NodeId, Sha256)>,
}

impl NodeStatement for Round2Hashes {
    const TAG: &'static str = TAG_ROUND2_HASH;
}

/// A participant's result, sent once its share is sealed and durable.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CeremonyConfirm {
    pub ceremony: CeremonyId,
    pub attempt: u32,
    /// Hash of every round-1 package and round-2 hash in the log for this attempt.
    pub transcript: Sha256,
    /// Serialized `PublicKeyPackage`s, in the order of the enrolments.
    pub public_key_packages: Vec<Blob>,
}

impl NodeStatement for CeremonyConfirm {
    const TAG: &'static str = TAG_CEREMONY_CONFIRM;
}

/// Why a participant gives an attempt up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CeremonyAbort {
    pub ceremony: CeremonyId,
    pub attempt: u32,
    /// Whom it accuses, if anyone.
    pub culprit: Option<NodeId>,
    /// The credential that failed, if one.
    pub credential: Option<CredentialId>,
}

impl NodeStatement for CeremonyAbort {
    const TAG: &'static str = TAG_CEREMONY_ABORT;
}

/// Evidence that a participant sent an invalid package. Every node checks it when it applies the entry. The next
/// attempt excludes the culprit or, if the package is valid, the accuser.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CeremonyAccusation {
    pub ceremony: CeremonyId,
    pub attempt: u32,
    /// Whom it accuses.
    pub culprit: NodeId,
    /// The credential whose package is wrong.
    pub credential: CredentialId,
    /// The round-2 message that the culprit signed for the accuser; `None` accuses the culprit's round-1 package, which
    /// is in the log.
    ///
    /// # Security
    /// Its packages were secret. The entry ends the attempt in any case, and with it everything that they are worth.
    pub round2: Option<Box<NodeSigned<Round2>>>,
}

impl NodeStatement for CeremonyAccusation {
    const TAG: &'static str = TAG_CEREMONY_ACCUSATION;
}

/// That an attempt's deadline has passed. Counts only when it has by the log's time, so that a fast clock does no harm.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CeremonyOverdue {
    pub ceremony: CeremonyId,
    pub attempt: u32,
}

impl NodeStatement for CeremonyOverdue {
    const TAG: &'static str = TAG_CEREMONY_OVERDUE;
}

/// The size and root of a node's audit log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Checkpoint {
    /// Number of entries.
    pub size: u64,
    /// RFC 6962 root hash.
    pub root: Sha256,
}

impl NodeStatement for Checkpoint {
    const TAG: &'static str = TAG_CHECKPOINT;
}
