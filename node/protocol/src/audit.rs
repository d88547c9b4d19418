//! Entries of a node's audit log. They hold digests and ids, never a patient's data, a secret, or a card's serial.

use serde::{Deserialize, Serialize};

use crate::canonical::sha256;
use crate::wire::NotYet;
use crate::{
    BootId, CeremonyId, CertificateHash, Command, CredentialId, DealtKey, DestructionReceipt, Epoch, NodeId,
    NodeSigned, NonceId, Order, OrderCommand, OrderId, PeerId, Receipt, Refusal, SessionId, Sha256, SignedRequest,
    StopCommand, StopId, StopObject, StoreId, TestedKey, UnixMillis,
};

/// Version of [`AuditEntry`]'s encoding.
pub const AUDIT_ENTRY_VERSION: u16 = 1;

/// One entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AuditEntry {
    /// [`AUDIT_ENTRY_VERSION`].
    pub version: u16,
    /// The node's clock. Since version 0.4.0, an applied command has the Raft log's time, if that is earlier.
    pub at: UnixMillis,
    /// What happened.
    pub event: AuditEvent,
}

/// An event that a node records.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum AuditEvent {
    /// The node started.
    Started {
        /// Its store.
        store: StoreId,
        /// How often this store has been started.
        incarnation: u64,
        /// This start.
        boot: BootId,
        /// Version of the program.
        version: String,
    },
    /// The node was confirmed.
    Confirmed {
        /// Index of its `NodeStarted`.
        index: u64,
        /// The state root there.
        root: Sha256,
        /// Nodes that signed the same root.
        by: Vec<NodeId>,
    },
    /// A signature share of a document is about to leave.
    DocumentShare {
        /// The whole request.
        request: SignedRequest,
        /// Whose credential.
        credential: CredentialId,
        /// Share epoch.
        epoch: Epoch,
        /// Certificate rendered into the document.
        certificate: CertificateHash,
        /// SHA-256 of the SignedInfo that was rendered and signed.
        rendered: Sha256,
        /// The nonce pair used.
        nonce: NonceId,
        /// The t signers.
        signers: Vec<NodeId>,
        /// The coordinator that asked.
        coordinator: crate::Name,
    },
    /// A signature share of a CSR is about to leave.
    CsrShare {
        credential: CredentialId,
        /// Share epoch.
        epoch: Epoch,
        /// SHA-256 of the CertificationRequestInfo that was rendered and signed.
        rendered: Sha256,
        /// The nonce pair used.
        nonce: NonceId,
        /// The t signers.
        signers: Vec<NodeId>,
        /// The coordinator that asked.
        coordinator: crate::Name,
    },
    /// A signature share was refused.
    ShareRefused {
        /// The request, if it is one.
        request: Option<SignedRequest>,
        /// The credential of a CSR.
        credential: Option<CredentialId>,
        refusal: Refusal,
        /// The coordinator that asked.
        coordinator: crate::Name,
    },
    /// A log entry was applied.
    EntryApplied {
        /// Its index, from 1.
        index: u64,
        /// SHA-256 of its bytes.
        entry: Sha256,
        /// Which kind of command.
        kind: String,
        /// Refused with.
        refusal: Option<Refusal>,
    },
    /// The node sees that a promise looks broken, and stops.
    Alarm {
        /// What it saw.
        text: String,
    },
    /// The node stops in good order.
    Stopped,
    /// A new KEK generation is used from here on, and shares of older ones are being sealed again.
    KekRotating {
        /// The new one.
        generation: u32,
    },
    /// KEK generations were destroyed after everything that lives was sealed under the current one.
    KekDestroyed {
        /// Those destroyed.
        generations: Vec<u32>,
        /// The one that is left.
        current: u32,
        /// Shares sealed again for it.
        resealed: u64,
        /// Whether the KEK provably kept no copy.
        proved: bool,
    },
    /// A sealed share does not open; it counts as missing.
    ShareDamaged {
        credential: CredentialId,
        /// Share epoch.
        epoch: Epoch,
    },
    /// The site's administrator consents to an order.
    Consented {
        order: OrderId,
        /// What was consented to: [`crate::OrderBody::digest`].
        digest: Sha256,
        /// Kind of its command.
        kind: String,
    },
    /// The node obeys a stop from now on, whatever the log says.
    StopHeld {
        stop: StopId,
        /// What may not sign.
        object: StopObject,
    },
    /// The node gives a receipt for a stop.
    ReceiptGiven {
        /// What it says.
        receipt: Receipt,
    },
    /// The log says by itself what the node has held.
    HoldEnded {
        stop: StopId,
        /// Index of the entry that says so; `None` when the stop can no longer be logged and its object never came to
        /// be.
        index: Option<u64>,
    },
    /// The node deletes its shares of a destroyed credential, of all its keys and epochs, and takes none any more.
    SharesDeleted { credential: CredentialId },
    /// The node says that nothing of a destroyed credential's shares can be read again.
    GoneGiven {
        /// What it says.
        gone: DestructionReceipt,
    },
    /// Another node sent a snapshot of a state that others contradict; it was not installed.
    SnapshotForged {
        /// Who sent it.
        from: NodeId,
        /// Of which log index.
        index: u64,
        /// The mark that its content has.
        mark: Sha256,
        /// Nodes that signed another one.
        against: Vec<NodeId>,
    },
    /// A backup of the sealed shares was made.
    BackedUp {
        shares: u64,
        /// SHA-256 at its end.
        digest: Sha256,
    },
    /// A backup was restored onto this store, which had no shares.
    Restored {
        shares: u64,
        /// SHA-256 at its end.
        digest: Sha256,
    },
    /// This node refused a command, which is not in the log for it.
    CommandRefused {
        /// Who sent it; this node itself, if it is a command of its own.
        peer: PeerId,
        /// Which kind of command.
        kind: String,
        /// What it was about.
        subject: AuditSubject,
        /// [`Command::digest`].
        command: Sha256,
        refusal: Refusal,
    },
    /// This node refused something else that a node or coordinator sent.
    CallRefused {
        /// Who sent it.
        peer: PeerId,
        /// What it was, or the role in which it came when it cannot be read.
        call: String,
        /// What it was about.
        subject: AuditSubject,
        /// SHA-256 of the request as it came; `None` when it was not read to its end, or was a stream.
        request: Option<Sha256>,
        refusal: CallRefusal,
    },
    /// No signature share was given, though it is not refused: the node does not know the nonce or the session, or has
    /// used the nonce.
    ShareNotYet {
        /// The request, if it is one.
        request: Option<SignedRequest>,
        /// The credential of a CSR.
        credential: Option<CredentialId>,
        /// The nonce pair of this node that was to be used.
        nonce: Option<NonceId>,
        reason: NotYet,
        /// The coordinator that asked.
        coordinator: crate::Name,
    },
    /// A part of the first signature of a dealt key is about to leave.
    KeyTestShare {
        credential: CredentialId,
        /// Share epoch.
        epoch: Epoch,
        /// SHA-256 of the line that is signed.
        rendered: Sha256,
        /// The t signers.
        signers: Vec<NodeId>,
        /// The coordinator that asked.
        coordinator: crate::Name,
    },
    /// The entry before this one opened a session.
    Login(Login),
    /// The node fetched the record of an applied entry that a snapshot had skipped.
    RecordRecovered {
        /// Its index in the Raft log.
        index: u64,
        /// SHA-256 of its bytes.
        entry: Sha256,
        /// Which kind of command.
        kind: String,
        /// The nodes that gave the same bytes.
        from: Vec<NodeId>,
    },
    /// The node destroys archive keys, as officers ordered.
    ArchiveKeysDestroyed { periods: Vec<crate::Period> },
    /// The node deletes the oldest segments of a log, as officers ordered.
    SegmentsRemoved {
        /// The store that wrote the log: this one, or an earlier one whose copy is in the same archive.
        store: StoreId,
        /// The position of the first entry that remains.
        before: u64,
    },
    /// Another node's audit log does not continue the checkpoint that this node cosigned last.
    LogBroken {
        log: crate::LogId,
        fault: crate::LogFault,
        /// The note that this node cosigned last, signed by the other node.
        cosigned: String,
        /// The note that does not continue it, signed by the other node.
        offered: String,
    },
    /// The node is about to answer a query of its audit log.
    Queried {
        asker: crate::audit_query::Asker,
        /// The query in words.
        what: String,
        /// The hash of the signed call.
        call: Sha256,
        /// The coordinator that relayed it.
        coordinator: crate::Name,
    },
    /// The site's administrator accepts a snapshot that fewer than t other nodes vouch for.
    SnapshotAccepted {
        /// Who sent it.
        from: NodeId,
        /// Of which log index.
        index: u64,
        /// The mark that its content has, and that she was given by other sites.
        mark: Sha256,
        /// Nodes that signed the same one.
        vouched_by: Vec<NodeId>,
    },
    /// The node deletes its shares of one former or cancelled key, and takes none any more.
    KeySharesDeleted { credential: CredentialId, key: crate::renewal::KeyHandle },
    /// The node says that nothing of that key's shares can be read again.
    KeyGoneGiven { gone: crate::KeyDestructionReceipt },
}

/// The facts about a login that are not restricted. They can be searched without an archive key, and after erasure.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Login {
    /// The index of the opening in the Raft log.
    pub index: u64,
    /// The log's time, at which the card was validated.
    pub at: UnixMillis,
    pub session: SessionId,
    pub credential: CredentialId,
    pub facility: crate::Name,
    pub terminal: crate::TerminalId,
    pub card: CertificateHash,
    /// SHA-256 of each active CRL that covered the card, then of each that covered its intermediate CA. For a login by
    /// OCSP, it is that of the answer.
    pub crls: Vec<Sha256>,
}

impl AuditEvent {
    /// Returns the Raft index and the hash of the applied entry that the event names, if it names one. The node has a
    /// record of that entry only if its command [is kept](Command::is_kept).
    #[must_use]
    pub const fn record(&self) -> Option<(u64, Sha256)> {
        match self {
            Self::EntryApplied { index, entry, refusal: None, .. } | Self::RecordRecovered { index, entry, .. } => {
                Some((*index, *entry))
            }
            _ => None,
        }
    }
}

/// The subject of a refused command or request, as claimed by its sender.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct AuditSubject {
    /// The order that it is or belongs to.
    pub order: Option<OrderId>,
    /// The stop that it is.
    pub stop: Option<StopId>,
    /// The session that it opens or closes.
    pub session: Option<SessionId>,
    /// The credential that it changes.
    pub credential: Option<CredentialId>,
    /// The ceremony that it belongs to.
    pub ceremony: Option<CeremonyId>,
    /// The node that is said to have made it.
    pub node: Option<NodeId>,
}

/// Why a call was refused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CallRefusal {
    /// It was looked at.
    Refused(Refusal),
    /// It cannot be read.
    Malformed {
        /// What is wrong with it.
        detail: String,
    },
    /// It is larger than this many bytes.
    TooLarge {
        /// The limit in bytes.
        limit: u64,
    },
    /// It is of another version of the protocol, or of another suite.
    WrongVersion,
    /// It is not served in this form.
    Unsupported {
        /// What was asked for.
        detail: String,
    },
    /// The peer may not do this.
    Denied { detail: String },
}

impl AuditEntry {
    /// Wraps an event.
    #[must_use]
    pub const fn new(at: UnixMillis, event: AuditEvent) -> Self {
        Self { version: AUDIT_ENTRY_VERSION, at, event }
    }

    /// Encodes.
    ///
    /// # Panics
    /// Never: the types have no unsized sequences.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("audit entries serialize to postcard")
    }
}

impl AuditSubject {
    fn of_order(order: &Order) -> Self {
        let command = &order.body.command;
        let session = if let OrderCommand::CloseSession { session } = command { Some(*session) } else { None };
        let stop = command.is_stopping().then(|| StopCommand::Order(order.clone()).id());
        Self { order: Some(order.body.id), stop, session, credential: command.credential(), ..Self::default() }
    }

    fn of_statement<T>(signed: &NodeSigned<T>, ceremony: Option<CeremonyId>) -> Self {
        Self { ceremony, node: Some(signed.node), ..Self::default() }
    }
}

impl Command {
    /// SHA-256 of the command's encoding, in which it comes to a node. Whoever holds the command can compute it; no
    /// clock is in it.
    ///
    /// # Panics
    /// Never: the types have no unsized sequences.
    #[must_use]
    pub fn digest(&self) -> Sha256 {
        Sha256::new(sha256(&postcard::to_vec(self).expect("commands serialize to postcard")))
    }

    /// Whether nodes keep the entry that applied this command as evidence.
    #[must_use]
    pub const fn is_kept(&self) -> bool {
        matches!(
            self,
            Self::Order(_)
                | Self::CrlChunk { .. }
                | Self::SessionOpened(_)
                | Self::SessionClosed(_)
                | Self::SessionClosedByCard(_)
                | Self::Handover(_)
                | Self::CardStatus(_)
        )
    }

    /// Returns the subject that the command claims.
    #[must_use]
    pub fn subject(&self) -> AuditSubject {
        match self {
            Self::NodeStarted(signed) => AuditSubject::of_statement(signed, None),
            Self::Order(order) => AuditSubject::of_order(order),
            Self::CrlChunk { order, .. } => AuditSubject { order: Some(*order), ..AuditSubject::default() },
            Self::SessionOpened(opening) => AuditSubject {
                session: Some(opening.statement.session()),
                credential: Some(opening.statement.credential),
                ..AuditSubject::default()
            },
            Self::SessionClosed(closing) => AuditSubject {
                session: Some(closing.session),
                stop: Some(StopCommand::SessionClosing(closing.clone()).id()),
                ..AuditSubject::default()
            },
            Self::SessionClosedByCard(closing) => AuditSubject {
                session: Some(closing.session),
                stop: Some(StopCommand::CardClosing(closing.clone()).id()),
                ..AuditSubject::default()
            },
            Self::Handover(signed) => {
                AuditSubject { credential: Some(signed.statement.credential), ..AuditSubject::default() }
            }
            Self::RsaRefresh(signed) => AuditSubject::of_statement(signed, None),
            Self::RsaGeneration(signed) => AuditSubject::of_statement(signed, None),
            Self::Inbox(crate::InboxCommand::Object(signed)) => AuditSubject::of_statement(signed, None),
            Self::Inbox(_) | Self::CardStatus(_) => AuditSubject::default(),
            Self::Backup(signed) => AuditSubject::of_statement(signed, None),
            Self::ConsentDemanded(signed) => AuditSubject::of_statement(signed, None),
            Self::ReplacementConsented(signed) => AuditSubject::of_statement(signed, None),
            Self::OneTimeKey(signed) => AuditSubject::of_statement(signed, None),
            Self::KeysReady(signed) => AuditSubject::of_statement(signed, Some(signed.body.order.into())),
            Self::DealingOverdue(signed) => AuditSubject::of_statement(signed, Some(signed.body.order.into())),
            Self::KeyDealt(DealtKey { order, credential, .. })
            | Self::KeyTested(TestedKey { order, credential, .. }) => {
                AuditSubject { order: Some(*order), credential: Some(*credential), ..AuditSubject::default() }
            }
            Self::CheckpointWitnessed(signed) => AuditSubject::of_statement(signed, None),
            Self::SharesLost(signed) => AuditSubject::of_statement(signed, None),
            Self::SharesFound(signed) => AuditSubject::of_statement(signed, None),
            Self::CeremonyRound1(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::CeremonyRound2Hash(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::CeremonyConfirm(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::CeremonyAbort(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::CeremonyAccused(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::CeremonyOverdue(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::RepairStarted(signed) => AuditSubject::of_statement(signed, None),
            Self::RepairCommitted(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::RepairAccused(signed) => AuditSubject::of_statement(signed, Some(signed.body.part.body.ceremony)),
            Self::RepairConfirmed(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::RepairAborted(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::EpochReceived(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::EpochRetired(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::RefreshStarted(signed) => AuditSubject::of_statement(signed, None),
            Self::ImportConfirmed(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
            Self::ImportAborted(signed) => AuditSubject::of_statement(signed, Some(signed.body.ceremony)),
        }
    }

    /// Name of the command's kind, as audit entries and metrics show it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::NodeStarted(_) => "node-started",
            Self::Order(order) => order.body.command.kind(),
            Self::CrlChunk { .. } => "crl-chunk",
            Self::SessionOpened(_) => "session-opened",
            Self::SessionClosed(_) => "session-closed",
            Self::CeremonyRound1(_) => "ceremony-round1",
            Self::CeremonyRound2Hash(_) => "ceremony-round2-hash",
            Self::CeremonyConfirm(_) => "ceremony-confirm",
            Self::CeremonyAbort(_) => "ceremony-abort",
            Self::CheckpointWitnessed(_) => "checkpoint-witnessed",
            Self::CeremonyAccused(_) => "ceremony-accused",
            Self::CeremonyOverdue(_) => "ceremony-overdue",
            Self::RepairStarted(_) => "repair-started",
            Self::RepairCommitted(_) => "repair-committed",
            Self::RepairAccused(_) => "repair-accused",
            Self::RepairConfirmed(_) => "repair-confirmed",
            Self::RepairAborted(_) => "repair-aborted",
            Self::EpochReceived(_) => "epoch-received",
            Self::EpochRetired(_) => "epoch-retired",
            Self::RefreshStarted(_) => "refresh-started",
            Self::SharesLost(_) => "shares-lost",
            Self::ImportConfirmed(_) => "import-confirmed",
            Self::ImportAborted(_) => "import-aborted",
            Self::SharesFound(_) => "shares-found",
            Self::SessionClosedByCard(_) => "session-closed-by-card",
            Self::Handover(signed) => signed.statement.kind(),
            Self::CardStatus(_) => "card-status",
            Self::OneTimeKey(_) => "one-time-key",
            Self::KeyDealt(_) => "key-dealt",
            Self::KeysReady(_) => "keys-ready",
            Self::KeyTested(_) => "key-tested",
            Self::DealingOverdue(_) => "dealing-overdue",
            Self::RsaRefresh(signed) => signed.body.message.kind(),
            Self::RsaGeneration(signed) => signed.body.step.kind(),
            Self::Inbox(command) => command.kind(),
            Self::Backup(signed) => signed.body.kind(),
            Self::ConsentDemanded(_) => "consent-demanded",
            Self::ReplacementConsented(_) => "replacement-consented",
        }
    }
}
