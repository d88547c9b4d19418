//! Orders: commands that officers sign offline and every node verifies when it applies them.

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_BINDING, TAG_CONSENT, TAG_ORDER, json_message, sha256};
use crate::directory::{Annotation, Naming};
use crate::{
    AnchorEntry, AuthenticatorKind, Blob, CertificateHash, Challenge, ClusterId, CoordinatorEntry, CredentialId,
    KeyImport, KeyToDeal, Name, NodeEntry, NodeId, NodeSigned, NodeStatement, Note, ObjectVersion, OfficerEntry,
    OrderId, Policy, PublicKey, SessionId, Sha256, StoreId, SubjectFields, TerminalId, UnixMillis,
};

/// One credential to create.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Enrolment {
    /// Identifier of the new credential, chosen at random by the officer's tool.
    pub credential: CredentialId,
    /// The CA's identifier of the holder; a holder has at most one credential that is not destroyed.
    pub holder: Name,
    /// Subject of the CSR and of the certificate.
    pub subject: SubjectFields,
}

/// The action of an order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum OrderCommand {
    /// Creates credentials and starts one key-generation ceremony for all of them.
    Enrol {
        /// 1 to [`crate::limits::CEREMONY_CREDENTIALS_MAX`] credentials.
        enrolments: Vec<Enrolment>,
    },
    /// Installs the certificate that the CA issued over the credential's key.
    InstallCertificate {
        credential: CredentialId,
        certificate: Blob,
        /// DER of CA certificates between it and an anchor.
        intermediates: Vec<Blob>,
    },
    /// Binds a card to a credential.
    BindAuthenticator {
        /// The binding that the card signed.
        binding: Binding,
        /// DER of the card's certificate.
        certificate: Blob,
        /// DER of CA certificates between it and an anchor.
        intermediates: Vec<Blob>,
        /// The card's signature over [`Binding::message`].
        card_signature: Blob,
        /// For an additional card: a bound card's certificate and its signature over the same message.
        bound_card: Option<BoundCardApproval>,
    },
    /// Ends a binding; the sessions opened with the card end with it.
    UnbindAuthenticator {
        credential: CredentialId,
        /// The card's certificate.
        card: CertificateHash,
    },
    /// Enrols a clinic or pharmacy.
    EnrolFacility {
        /// Identifier, for instance the ten-digit institution code.
        facility: Name,
    },
    /// Enrols a terminal with its own key.
    EnrolTerminal {
        terminal: TerminalId,
        /// The facility of the terminal.
        facility: Name,
        /// The terminal's key: Ed25519 or ECDSA P-256.
        key: PublicKey,
    },
    /// Ends a terminal's enrolment.
    RetireTerminal { terminal: TerminalId },
    /// Suspends a credential; its sessions end.
    Suspend { credential: CredentialId },
    /// Resumes a suspended credential.
    Resume { credential: CredentialId },
    /// Revokes a credential permanently; its sessions end.
    Revoke { credential: CredentialId },
    /// Closes a session.
    CloseSession { session: SessionId },
    /// Announces a CRL whose pieces follow; it is checked and becomes active with the last piece.
    UpdateCrl {
        /// SHA-256 of the whole DER.
        hash: Sha256,
        /// Its CRLNumber.
        number: u64,
        /// Its size in bytes.
        size: u64,
        /// SHA-256 of each piece of [`crate::limits::CRL_CHUNK_BYTES`], in order, so that nobody can substitute a
        /// piece.
        pieces: Vec<Sha256>,
        /// DER of the CA's certificate when it is not pinned itself but was issued by a pinned CA.
        issuer: Option<Blob>,
    },
    /// Replaces the whole policy.
    UpdatePolicy {
        /// The new policy.
        policy: Policy,
    },
    /// Replaces all pinned CAs.
    UpdateAnchors {
        /// The new anchors.
        anchors: Vec<AnchorEntry>,
    },
    /// Replaces the whole roster. Only one node may be added or removed at a time; t and f do not change.
    UpdateRoster { nodes: Vec<NodeEntry>, coordinators: Vec<CoordinatorEntry>, officers: Vec<OfficerEntry> },
    /// Admits a node with an empty store that replaces a lost one. Its old store and old keys are refused from then on.
    ReplaceStore {
        /// The node's entry with its existing id and new keys.
        node: NodeEntry,
        /// The id of the new store, from `warifu-node init --replace`.
        store: StoreId,
    },
    /// Binds an additional card without the approval of a bound card, for a holder who has lost that card. The binding
    /// is pending at first, and takes effect automatically after the policy's delay unless it is cancelled.
    BindWithNotice {
        /// The binding that the card signed.
        binding: Binding,
        /// DER of the card's certificate.
        certificate: Blob,
        /// DER of CA certificates between it and an anchor.
        intermediates: Vec<Blob>,
        /// The card's signature over [`Binding::message`].
        card_signature: Blob,
    },
    /// Suspends one card's binding: its sessions end and it cannot open new ones. A pending binding is cancelled
    /// permanently.
    SuspendBinding {
        credential: CredentialId,
        /// The card's certificate.
        card: CertificateHash,
    },
    /// Resumes a suspended binding, for example after the card was found.
    ResumeBinding {
        credential: CredentialId,
        /// The card's certificate.
        card: CertificateHash,
    },
    /// Gives the nodes new shares of the same keys. The old shares become useless.
    Refresh {
        /// 1 to [`crate::limits::CEREMONY_CREDENTIALS_MAX`] credentials, ascending, all held by the same nodes.
        credentials: Vec<CredentialId>,
    },
    /// Destroys a credential's key on every node. The holder can then be enrolled again.
    Destroy { credential: CredentialId },
    /// Marks every key whose current shares predate this order as due for a refresh. The nodes refresh them in the
    /// background.
    RefreshAll {
        /// Limits the refresh to keys of which this node received shares.
        held_by: Option<NodeId>,
    },
    /// Creates a credential with an existing key. The nodes receive their shares in sealed packets; the order contains
    /// only the hashes of the packets.
    Import {
        /// The key to import.
        import: KeyImport,
    },
    /// Changes the holder's name for the next CSR and certificate. The installed certificate stays valid.
    Rename {
        credential: CredentialId,
        /// The whole new subject.
        subject: SubjectFields,
    },
    /// Adds a note to a credential's history.
    Annotate {
        /// The credential that the note is about.
        credential: CredentialId,
        /// The text of the note.
        note: Note,
    },
    /// Creates credentials with keys that the officers' tool splits into shares: existing keys of a CA, and new keys of
    /// suites without distributed key generation.
    DealKeys {
        /// 1 to [`crate::limits::DEALING_KEYS_MAX`] keys.
        keys: Vec<KeyToDeal>,
    },
    /// Allows or forbids a threshold below a majority of the nodes, which a growing cluster may need.
    SetMinorityThreshold { allowed: bool },
    /// Announces a set of CRLs that follow in pieces, as [`crate::CrlSet`] packs them. Each CRL is checked and
    /// activated separately.
    UpdateCrls {
        /// Number of CRLs, at most [`crate::limits::CRLS_MAX`].
        lists: u32,
        /// Total size in bytes, at most [`crate::limits::CRL_SET_BYTES_MAX`].
        size: u64,
        /// SHA-256 of each piece, in order.
        pieces: Vec<Sha256>,
        /// DER of the certificates of CAs that are not pinned themselves but were issued by a pinned CA.
        issuers: Vec<Blob>,
    },
    /// Sets the retention rule, or erases what the rule no longer requires.
    Retention(crate::RetentionOrder),
    /// Allows one officer to generate and deal one RSA key for each holder, until the order expires.
    NewRsaKeys {
        /// 1 to [`crate::limits::DEALING_KEYS_MAX`] credentials.
        enrolments: Vec<Enrolment>,
        /// Length of each modulus: 2048, 3072 or 4096.
        bits: u16,
        /// The officer whose machine generates the keys; not an auditor.
        dealer: Name,
    },
    /// Creates credentials with keys that a dealer has generated for an applied `new-rsa-keys` order. Its only
    /// approval is that dealer's.
    DealNewKeys {
        /// [`OrderBody::digest`] of that order.
        order: Sha256,
        /// Keys for some or all of its holders.
        keys: Vec<KeyToDeal>,
    },
    /// Ends a facility's enrolment. Its terminals cannot open sessions or sign, until it is enrolled again.
    EndFacility { facility: Name },
    /// Records names for searches and lists.
    RecordNames {
        /// 1 to 64 names.
        names: Vec<Naming>,
        /// True if the names accompany new RSA keys, so that the officers who approve those approve them too.
        with_keys: bool,
    },
    /// Adds notes to the histories of several credentials, whatever their versions.
    AnnotateAll {
        /// 1 to 64 notes.
        notes: Vec<Annotation>,
    },
    /// Creates credentials, and queues RSA keys for them that the nodes generate together. The order's identifier names
    /// the version of the roster.
    GenerateRsaKeys {
        /// 1 to 16 credentials.
        enrolments: Vec<Enrolment>,
        /// Length of each modulus: 2048 or 3072.
        bits: u16,
    },
    /// Makes a legacy cluster strict, for good.
    MakeStrict(crate::Conversion),
    /// Replaces a strict cluster's rules on keys.
    SetKeyRules { rules: crate::KeyRules },
    /// Queues a next RSA key for each credential, which the nodes generate together. The order's identifier names the
    /// version of the roster.
    GenerateNextKeys {
        /// 1 to 16 keys.
        keys: Vec<crate::renewal::NextKeyOrder>,
        /// Length of each modulus: 2048 or 3072.
        bits: u16,
    },
    /// Destroys a credential's next key, or takes it out of the queue.
    CancelNextKey {
        credential: CredentialId,
        /// The handle of the next key.
        key: CredentialId,
    },
    /// Installs the certificate of a credential's next key, which becomes the key in use.
    SwitchKey {
        credential: CredentialId,
        /// The handle of the next key.
        key: CredentialId,
        certificate: Blob,
        /// DER of CA certificates between it and an anchor.
        intermediates: Vec<Blob>,
    },
    /// Binds a renewed My Number Card with the approval of the old card's handover, and unbinds the old card. Since
    /// version 5.
    BindByHandover {
        /// The binding that the new card signed.
        binding: Binding,
        /// DER of the new card's certificate.
        certificate: Blob,
        /// DER of CA certificates between it and an anchor.
        intermediates: Vec<Blob>,
        /// The new card's signature over [`Binding::message`].
        card_signature: Blob,
        /// The card that made the handover.
        old_card: CertificateHash,
        handover: crate::handover::HandoverApproval,
    },
    /// Suspends, revokes or destroys a credential, and says why. The reason `leak` marks a key, also of a credential that
    /// is stopped already. Since version 6.
    StopWithReason {
        credential: CredentialId,
        stop: crate::stop_reason::CredentialStop,
        reason: crate::stop_reason::OrderedReason,
    },
    /// Withdraws the marks of a key as mistaken. It resumes nothing. Since version 6.
    WithdrawMark {
        credential: CredentialId,
        /// The identifier of the public key.
        key: Sha256,
        /// All CRL entries that mark the key, the oldest first. They do not mark it again.
        entries: Vec<crate::stop_reason::CompromiseEntry>,
    },
    /// Replaces the sources of status of all pinned CAs. Since version 6.
    SetStatusSources { sources: Vec<crate::card_status::StatusSource> },
    /// Lets a responder's "good" count although it is from before the latest recovery. Since version 6.
    AcceptAnswers {
        /// The earliest thisUpdate that counts.
        since: UnixMillis,
        /// The roster's present version. A recovery raises it, so the order cannot be used after a later one.
        roster: ObjectVersion,
    },
    /// Replaces the names of all officers and sites. Since version 6.
    SetRosterNames { names: crate::RosterNames },
    /// Admits or removes a client of the coordinators and the registrar, or changes its facilities. Since version 6.
    ChangeClient(crate::clients::ClientChange),
}

/// A bound card's approval of an additional card.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BoundCardApproval {
    /// DER of its certificate.
    pub certificate: Blob,
    /// Its signature over [`Binding::message`].
    pub signature: Blob,
}

/// The text that a card signs to be bound.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Binding {
    pub cluster: ClusterId,
    /// Credential that the card will open sessions for.
    pub credential: CredentialId,
    /// The kind of card.
    pub kind: AuthenticatorKind,
    /// SHA-256 of the card certificate.
    pub card: CertificateHash,
    /// Makes the text unique. It is random, except in an application, which derives it from its own nonce and licence.
    pub nonce: Challenge,
}

impl Binding {
    /// The bytes that the card signs.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_BINDING, self)
    }

    /// Returns the note that voids this binding. Nodes refuse the binding while its credential's history has the note.
    #[must_use]
    pub fn void_note(&self) -> Annotation {
        let text = format!("an application was refused, and its binding {} is void", self.nonce);
        Annotation { credential: self.credential, note: text.parse().expect("one short line is a note") }
    }
}

/// The part of an order that is signed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OrderBody {
    /// The cluster that the order is for.
    pub cluster: ClusterId,
    /// Random; an order is applied once.
    pub id: OrderId,
    /// The expiry of the order.
    pub not_after: UnixMillis,
    /// The version of the changed object that the order was written for; 0 for an object that does not exist yet.
    /// Ignored for stop orders.
    pub object_version: ObjectVersion,
    /// The action of the order.
    #[serde(rename = "order")]
    pub command: OrderCommand,
}

/// One officer's approval.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Approval {
    pub officer: Name,
    /// Signature over [`OrderBody::message`].
    pub signature: Blob,
}

/// An order with the approvals gathered so far.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Order {
    /// The signed part of the order.
    pub body: OrderBody,
    pub approvals: Vec<Approval>,
    /// Consents of site administrators; only for classes that need them.
    #[serde(default)]
    pub consents: Vec<NodeSigned<Consent>>,
}

/// A site administrator's consent to an order. The site's node signs it, and does so only on a request through its
/// admin socket.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Consent {
    /// [`OrderBody::digest`] of the order.
    pub order: Sha256,
}

impl NodeStatement for Consent {
    const TAG: &'static str = TAG_CONSENT;
}

impl OrderBody {
    /// The bytes that officers sign.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_ORDER, self)
    }

    /// SHA-256 of [`Self::message`]: what consents name.
    #[must_use]
    pub fn digest(&self) -> Sha256 {
        Sha256::new(sha256(&self.message()))
    }
}

impl OrderCommand {
    /// Returns the conversion, if the order makes the cluster strict.
    #[must_use]
    pub const fn conversion(&self) -> Option<&crate::Conversion> {
        if let Self::MakeStrict(conversion) = self {
            return Some(conversion);
        }
        None
    }

    /// Announces this CRL, with the certificate of its CA where that is not pinned. The CRL is not looked at.
    #[must_use]
    pub fn update_crl(der: &[u8], number: u64, issuer: Option<Blob>) -> Self {
        let hash = |bytes: &[u8]| Sha256::new(sha256(bytes));
        let pieces = der.chunks(crate::limits::CRL_CHUNK_BYTES).map(hash).collect();
        Self::UpdateCrl { hash: hash(der), number, size: der.len() as u64, pieces, issuer }
    }
}
