//! Frames between coordinators and nodes, and between nodes. Each RPC is one postcard request and one postcard reply.

use serde::{Deserialize, Serialize};

use crate::canonical::TAG_ROUND2;
use crate::{
    Blob, BootId, CeremonyId, CertificateHash, Checkpoint, ClusterId, Command, CredentialId, DestructionReceipt, Epoch,
    ImportPacket, KeyPacket, NodeId, NodeSigned, NodeStatement, NonceId, ObjectVersion, OrderId, Origin, Receipt,
    Refusal, RepairPart, SessionId, Sha256, SignedRequest, StateMark, StateRoot, StopCommand, StopId, UnixMillis,
};

/// A coordinator's request on `warifu-sign/1`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SignCall {
    /// Fresh commitments for the coordinator's pool.
    Commitments {
        /// How many; the node gives at most [`crate::limits::COMMITMENTS_PER_REPLY_MAX`].
        count: u16,
    },
    /// Signature shares for up to [`crate::limits::SIGN_BATCH_MAX`] items.
    SignBatch {
        /// The items; answers come in the same order.
        items: Vec<SignItem>,
        /// Fresh commitments wanted with the reply.
        refill: u16,
    },
}

/// One signature share to make.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignItem {
    /// What is signed; the node renders the bytes itself.
    pub work: SignWork,
    /// The credential's share epoch.
    pub epoch: Epoch,
    /// The t signers with their commitments, ascending by node, this node among them. A suite without nonces has
    /// neither: both are empty.
    pub signers: Vec<SignerCommitments>,
}

/// The things that a cluster can sign. No variant carries raw bytes to sign.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SignWork {
    /// A holder's document.
    Document {
        /// The holder's request.
        request: SignedRequest,
        /// The certificate that the coordinator will put into the document.
        certificate: CertificateHash,
    },
    /// The CSR of an enrolled credential, rendered from its order; only before it has a certificate.
    Csr { credential: CredentialId },
    /// The CSR of a credential, rendered from its record; as long as its key lives.
    CsrAt {
        credential: CredentialId,
        /// Version of the record that the coordinator rendered it from: the holder may have another name since, or here
        /// still.
        version: ObjectVersion,
    },
    /// The line by which a dealt key shows that its shares make it up. Nothing else signs it.
    KeyTest { credential: CredentialId },
    /// Not a part of a signature, but the proof that the part for this work was right. Only suites that sign without
    /// nonces have one.
    Proof(Box<Self>),
}

impl SignWork {
    /// The credential that the work names itself; a document's is its session's.
    #[must_use]
    pub fn credential(&self) -> Option<CredentialId> {
        match self {
            Self::Csr { credential } | Self::CsrAt { credential, .. } | Self::KeyTest { credential } => {
                Some(*credential)
            }
            Self::Proof(of) => of.credential(),
            Self::Document { .. } => None,
        }
    }
}

/// One signer's commitments.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignerCommitments {
    /// Who made them.
    pub node: NodeId,
    /// Which nonce pair of that node.
    pub nonce: NonceId,
    /// As in [`FreshCommitments`].
    pub commitments: Blob,
}

/// A node's fresh commitments.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FreshCommitments {
    /// Names the nonce pair.
    pub nonce: NonceId,
    /// `round1::SigningCommitments` as frost-core serializes them. In frames of version 2 a cofactor witness of each of the two
    /// points may follow, which shows that they are in the prime-order group.
    pub commitments: Blob,
}

/// Reply to [`SignCall`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignReply {
    /// One answer for each item.
    pub answers: Vec<SignAnswer>,
    /// Fresh commitments, oldest first; each lives [`crate::limits::NONCE_LIFE_MILLIS`] from now.
    pub commitments: Vec<FreshCommitments>,
}

/// Three-valued answer to one item.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SignAnswer {
    /// The signature share, for callers of version 1.
    Share([u8; 32]),
    /// Not refused, but not possible now: state behind, nonce unknown.
    NotYet {
        reason: NotYet,
        /// When to ask again.
        retry_after_millis: u32,
    },
    /// Refused.
    Refused(Refusal),
    /// A part of an RSA signature.
    Part(Blob),
    /// The proof that such a part was right.
    Proof(Blob),
    /// The signature share, and the group commitment (RFC 9591 section 4.5) that it was made under. Whoever puts shares
    /// together need not work it out again.
    CommittedShare { share: [u8; 32], commitment: [u8; 32] },
}

/// Why a node cannot answer yet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum NotYet {
    /// The nonce is gone: used, expired, or made before a restart.
    NonceUnknown,
    /// The session or credential is not in this node's state, which may be behind.
    StateBehind,
    /// The node is not confirmed since its start.
    Unconfirmed,
    /// The node's queue is full.
    Busy,
    /// The node's clock has not come to the log's time, and will within [`crate::limits::LOG_AHEAD_MILLIS_MAX`].
    ClockBehind,
}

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
}

/// Reads of applied state; the answer is the node's word, not a proof.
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
}

/// Reply to [`OrderCall`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum OrderReply {
    /// The command is in the log and was applied with this verdict.
    Verdict(Verdict),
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
    /// It holds the object, but is not confirmed: it gives no receipt, and signs nothing either.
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
pub struct Verdict {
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
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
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
}

/// A certificate to look up in the active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RevocationQuery {
    /// DER of the certificate.
    pub certificate: Blob,
    /// Hash of the key of the CA that issued it.
    pub issuer: crate::SpkiHash,
}

/// The revocation status of a certificate according to the active CRLs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct RevocationView {
    /// True if a CRL lists the certificate.
    pub listed: bool,
    /// The time until which a CRL that covers the certificate is fresh; absent if no CRL covers it.
    pub fresh_until: Option<UnixMillis>,
}

/// A credential, and where its holder works.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HolderView {
    pub credential: CredentialView,
    /// The latest first, at most [`crate::limits::WORKPLACES_MAX`].
    pub workplaces: Vec<Workplace>,
}

/// A facility at which a holder has logged in with a card.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Workplace {
    pub facility: crate::Name,
    /// When last, by the log's time.
    pub last_login: UnixMillis,
}

impl Workplace {
    /// Whether the holder counts as somebody who works there.
    #[must_use]
    pub const fn counts_at(&self, now: UnixMillis) -> bool {
        now.0 < self.last_login.plus(crate::limits::WORKPLACE_MILLIS).0
    }
}

/// States of a credential.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CredentialState {
    /// Its key is being generated.
    Generating,
    /// It has a key.
    Generated,
    /// It has a certificate.
    Certified,
    /// It has a bound card and may sign.
    Active,
    /// It may not sign for now.
    Suspended,
    /// It will never sign again.
    Revoked,
    /// Its key is destroyed; only a record of the credential remains.
    Destroyed,
}

impl std::fmt::Display for CredentialState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Generating => "generating",
            Self::Generated => "generated",
            Self::Certified => "certified",
            Self::Active => "active",
            Self::Suspended => "suspended",
            Self::Revoked => "revoked",
            Self::Destroyed => "destroyed",
        })
    }
}

/// The public view of a credential. It contains no card certificate and no serial.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CredentialView {
    pub credential: CredentialId,
    /// The CA's identifier of the holder.
    pub holder: crate::Name,
    /// Its subject.
    pub subject: crate::SubjectFields,
    /// Its state.
    pub state: CredentialState,
    /// Its version, for the next order.
    pub version: ObjectVersion,
    /// Generation of its shares.
    pub epoch: Epoch,
    /// Ceremony that made its key.
    pub ceremony: CeremonyId,
    /// Serialized `PublicKeyPackage`, once generated.
    pub public_key_package: Option<Blob>,
    /// DER of its certificate, once installed.
    pub certificate: Option<Blob>,
    /// Its bound cards.
    pub authenticators: Vec<AuthenticatorView>,
    /// Cards whose binding has not taken effect yet.
    pub pending: Vec<PendingView>,
    /// Nodes that hold a share of this epoch now, ascending: those that can sign.
    pub holders: Vec<NodeId>,
    /// Where its key comes from.
    pub origin: Origin,
    /// When it is destroyed by itself, being revoked.
    pub destroy_at: Option<UnixMillis>,
}

/// A bound card, without its serial.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AuthenticatorView {
    /// SHA-256 of its certificate.
    pub card: CertificateHash,
    /// How it is recognised.
    pub kind: crate::AuthenticatorKind,
    /// Whether officers suspended it.
    pub suspended: bool,
}

/// A card whose binding takes effect by itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PendingView {
    /// SHA-256 of its certificate.
    pub card: CertificateHash,
    /// How it is recognised.
    pub kind: crate::AuthenticatorKind,
    /// When it takes effect unless it is ended before.
    pub effective_at: UnixMillis,
    /// The order that asked for it.
    pub order: OrderId,
}

/// The state of a session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct SessionView {
    pub session: SessionId,
    /// The statement's fields.
    pub statement: crate::Statement,
    /// True if the session was closed.
    pub closed: bool,
}

/// The state of a ceremony.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CeremonyView {
    pub ceremony: CeremonyId,
    /// The attempt number, starting at 1.
    pub attempt: u32,
    /// The participating nodes.
    pub participants: Vec<NodeId>,
    /// Participants whose round-1 packages are in the log.
    pub round1: Vec<NodeId>,
    /// Participants that confirmed.
    pub confirmed: Vec<NodeId>,
    /// True if the keys are in use.
    pub done: bool,
    /// True if the ceremony was abandoned.
    pub failed: bool,
}

/// A summary of an active CRL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CrlView {
    /// The CA's subject.
    pub issuer: String,
    /// CRLNumber, decimal.
    pub number: String,
    /// thisUpdate.
    pub this_update: UnixMillis,
    /// nextUpdate.
    pub next_update: UnixMillis,
    /// Number of entries.
    pub revoked: u64,
}

/// The view of an active CRL, with the details that distinguish it from others of the same CA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrlDetails {
    pub place: CrlPlace,
    pub view: CrlView,
    /// SHA-256 of the CRL.
    pub hash: Sha256,
    /// The names of its distribution point; none if it is not one of several.
    pub points: Vec<String>,
}

/// The status of a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct NodeStatus {
    pub node: NodeId,
    pub cluster: ClusterId,
    /// The id of the node's current start.
    pub boot: BootId,
    /// True if the node is confirmed and may sign.
    pub confirmed: bool,
    /// The reasons why the node is not ready; empty when it is ready.
    pub reasons: Vec<String>,
    /// The leader that the node knows of.
    pub leader: Option<NodeId>,
    /// Raft term.
    pub term: u64,
    /// Last applied index.
    pub applied: u64,
    /// Last index in its log.
    pub last_log: u64,
    /// The time on the node's clock.
    pub now: UnixMillis,
    /// The checkpoint of the node's audit log.
    pub audit: Checkpoint,
    /// Signature shares issued since the node started.
    pub shares_given: u64,
    /// Version of the binary.
    pub version: String,
}

/// A request between nodes on `warifu-ceremony/1`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CeremonyCall {
    /// Round-2 packages. Secret: each lets its reader learn part of the recipient's share.
    Round2(Box<NodeSigned<Round2>>),
    /// The state root at the asker's `NodeStarted`.
    StateRoot {
        /// The asker's boot id.
        boot: BootId,
        /// Index of its `NodeStarted`.
        index: u64,
    },
    /// What this node's state remembers of the asker.
    Remembered,
    /// Parts of a repair. Secret, as round-2 packages are.
    Repair(Box<RepairScalars>),
    /// The mark of this node's state right after the entry with this index.
    StateMark {
        /// Log index.
        index: u64,
    },
    /// Shares of RSA keys that the asker lost and this node has, too.
    Shares {
        /// Whose keys and of which epoch, at most [`crate::limits::SHARES_ASKED_MAX`].
        keys: Vec<(CredentialId, Epoch)>,
        /// A key made for this call, which the shares are sealed for.
        sealing: Blob,
    },
    /// As [`Self::Remembered`], and refused if a copy of the asker's store has just asked so.
    Starting {
        /// The asker's boot id.
        boot: BootId,
        /// As in [`crate::NodeStarted`].
        earlier: Vec<BootId>,
    },
    /// A dealer's seeds in a refresh of RSA keys. Sent only once log entries of version 3 are in use.
    Seeds {
        /// The epoch that the attempt makes.
        epoch: Epoch,
        /// Sealed to the member's one-time key, with [`crate::seeds_context`].
        sealed: Blob,
    },
    /// The kept records of entries that the asker's snapshot skipped. Sent only once log entries of version 3 are in use.
    Records {
        /// The first Raft index.
        from: u64,
        /// The last Raft index.
        through: u64,
    },
    /// A checkpoint of the asker's audit log, to be cosigned.
    Witness(crate::CheckpointOffer),
}

/// A node's record of another node's latest start.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Remembered {
    /// Its store.
    pub store: crate::StoreId,
    /// Its boot id.
    pub boot: BootId,
}

/// Round-2 packages for one recipient.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round2 {
    pub ceremony: CeremonyId,
    pub attempt: u32,
    pub to: NodeId,
    /// Serialized `dkg::round2::Package`s, in the order of the enrolments.
    pub packages: Vec<Blob>,
}

impl std::fmt::Debug for Round2 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Round2({} attempt {} to {}, <redacted>)", self.ceremony, self.attempt, self.to)
    }
}

impl NodeStatement for Round2 {
    const TAG: &'static str = TAG_ROUND2;
}

impl Drop for Round2 {
    fn drop(&mut self) {
        use zeroize::Zeroize;
        for package in &mut self.packages {
            package.0.zeroize();
        }
    }
}

/// The deltas or sigmas of one helper for one node.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairScalars {
    /// What the helper signs: for whom they are, and their hashes.
    pub part: NodeSigned<RepairPart>,
    /// Ed25519 scalars, in the order of the credentials.
    pub scalars: Vec<[u8; 32]>,
}

impl std::fmt::Debug for RepairScalars {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let RepairPart { ceremony, attempt, to, kind, .. } = &self.part.body;
        write!(f, "RepairScalars({ceremony} attempt {attempt}, {kind:?} to {to}, <redacted>)")
    }
}

impl Drop for RepairScalars {
    fn drop(&mut self) {
        use zeroize::Zeroize;
        self.scalars.zeroize();
    }
}

/// Reply to [`CeremonyCall`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CeremonyReply {
    /// The packages are taken, now or before.
    Taken,
    /// The state root.
    StateRoot(NodeSigned<StateRoot>),
    /// What is remembered of the asker; `None` before its first start.
    Remembered(Option<Remembered>),
    /// Not yet: this node has not applied that entry.
    NotYet,
    /// Refused.
    Refused(Refusal),
    /// The mark of the state.
    StateMark(NodeSigned<StateMark>),
    /// For each key the shares that both nodes hold, sealed one by one; none where the asker is to have none.
    Shares(Vec<Vec<Blob>>),
    /// The first of the records that were asked for.
    Records(crate::retention::RecordPage),
    /// The answer to a checkpoint.
    Witness(crate::WitnessAnswer),
}
