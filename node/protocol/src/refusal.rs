//! Refusals: one closed set of reasons for orders, log entries, sessions, requests and signature shares.

use serde::{Deserialize, Serialize};

use crate::{
    CeremonyId, ClusterId, CredentialId, DocumentKind, Name, NodeId, ObjectVersion, OfficerRole, StopObject,
    TerminalId, UnixMillis,
};

/// The party that must act after a refusal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// The sender of the request at the terminal: the platform's software or the holder.
    Request,
    /// The holder's card, its binding or its CA's CRLs.
    Card,
    /// The officers or their order.
    Order,
    Coordinator,
    /// A node.
    Node,
    /// The cluster as a whole. The condition is temporary: try again.
    Cluster,
}

/// A typed refusal. Its `code` is stable; its text is for people.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// For another cluster.
    #[error("this is addressed to a different cluster, {found}")]
    WrongCluster {
        /// Cluster named.
        found: ClusterId,
    },
    /// Cannot be read.
    #[error("{what} is malformed: {reason}")]
    Malformed {
        what: String,
        /// What is wrong.
        reason: String,
    },
    /// More bytes or items than allowed.
    #[error("{what} exceeds the limit of {limit}")]
    TooLarge { what: String, limit: u64 },
    /// A signature does not verify.
    #[error("the signature of {signer} does not verify")]
    SignatureInvalid {
        /// Whose signature.
        signer: String,
    },

    /// Past its not-after.
    #[error("the order expired at {not_after}; create it again")]
    OrderExpired {
        /// Its end.
        not_after: UnixMillis,
    },
    /// Its not-after lies further ahead than policy allows.
    #[error("an order may be valid for at most {limit_millis} ms")]
    OrderLifeTooLong {
        /// Policy's bound.
        limit_millis: u64,
    },
    /// Its id was used.
    #[error("an order with this id was already applied")]
    OrderReplayed,
    /// The object has changed since the order was written.
    #[error(
        "the order was written for version {written} of its object, which is now at version {current}; review the object and create the order again"
    )]
    ObjectVersionMoved {
        /// Version in the order.
        written: ObjectVersion,
        /// Version in the registry.
        current: ObjectVersion,
    },
    /// Nobody of that name is an officer.
    #[error("{officer} is not an officer of this cluster")]
    OfficerUnknown {
        /// The name.
        officer: Name,
    },
    /// An officer with another role approved.
    #[error("{officer} may not approve this order: it needs the role {needs}")]
    OfficerRole {
        officer: Name,
        /// Role asked for.
        needs: OfficerRole,
    },
    /// One officer approved twice.
    #[error("{officer} approved twice")]
    ApprovalDuplicate { officer: Name },
    /// Too few approvals.
    #[error("the order has {present} of {needed} approvals by officers with the role {role}")]
    ApprovalsMissing {
        /// Role asked for.
        role: OfficerRole,
        /// Number asked for.
        needed: u8,
        /// Number found.
        present: u8,
    },

    /// No such credential.
    #[error("credential {credential} is unknown")]
    CredentialUnknown { credential: CredentialId },
    /// The identifier is taken.
    #[error("credential {credential} already exists")]
    CredentialExists { credential: CredentialId },
    /// Not possible in its state.
    #[error("the credential is {state}; this operation needs {needs}")]
    CredentialState {
        /// Its state.
        state: String,
        /// State needed.
        needs: String,
    },
    /// The holder has one already.
    #[error("holder {holder} already has a credential that is not destroyed")]
    HolderHasCredential { holder: Name },
    /// No such facility.
    #[error("facility {facility} is not enrolled")]
    FacilityUnknown { facility: Name },
    /// The facility exists.
    #[error("facility {facility} is already enrolled")]
    FacilityExists { facility: Name },
    /// No such terminal, or retired.
    #[error("terminal {terminal} is not enrolled at that facility")]
    TerminalUnknown { terminal: TerminalId },
    /// The terminal exists.
    #[error("terminal {terminal} already exists")]
    TerminalExists { terminal: TerminalId },
    /// A key of an algorithm that is not allowed there.
    #[error("{what} must be an Ed25519 or ECDSA P-256 key")]
    KeyAlgorithm {
        /// Which key.
        what: String,
    },

    /// The holder's certificate fails a check.
    #[error("the certificate is refused: {reason}")]
    CertificateRefused {
        /// Which check.
        reason: String,
    },
    /// The certificate is on its CA's CRL.
    #[error("the holder's certificate is revoked")]
    CertificateRevoked,
    /// The certificate is past its end or not yet valid.
    #[error("the holder's certificate has expired or is not valid yet")]
    CertificateNotValid,
    /// The card's certificate fails a check.
    #[error("the card is refused: {reason}")]
    CardRefused {
        /// Which check.
        reason: String,
    },
    /// The card's certificate is on its CA's CRL.
    #[error("the card is revoked")]
    CardRevoked,
    /// The card's signature does not verify.
    #[error("the card's signature does not verify")]
    CardSignatureInvalid,
    /// Bound to this or another credential.
    #[error("the card is already bound")]
    CardBoundAlready,
    /// Not bound to this credential.
    #[error("the card is not bound to this credential")]
    CardUnbound,
    /// The credential has had a card: a further one needs a bound card's word, or notice.
    #[error(
        "the credential already has or had a card: another card must be approved by a bound card's signature, or be bound with notice"
    )]
    BoundCardNeeded,
    /// An HPKI card that names someone else.
    #[error("the card's subject does not match the credential's subject")]
    CardSubjectMismatch,

    /// No CRL of that CA.
    #[error("no CRL of {issuer} has been loaded; its certificates cannot be used until one is loaded")]
    CrlMissing {
        /// The CA.
        issuer: String,
    },
    /// The CRL of that CA is too old.
    #[error("the CRL of {issuer} is stale; load a newer one")]
    CrlStale {
        /// The CA.
        issuer: String,
    },
    /// The CRL fails a check.
    #[error("the CRL is refused: {reason}")]
    CrlRefused {
        /// Which check.
        reason: String,
    },
    /// Not newer than the active one.
    #[error("the CRL's number is not greater than that of the active CRL")]
    CrlOlder,
    /// A piece that was not expected.
    #[error("piece {index} of a CRL was not expected; {}", expected_piece(*next))]
    CrlChunkUnexpected {
        /// Its number.
        index: u32,
        /// The one that is; none if no such CRL is on its way.
        next: Option<u32>,
    },

    /// Not-before, not-after and now do not fit.
    #[error("the statement's validity period is refused: {reason}")]
    StatementTimes { reason: String },
    /// No signatures, or more than policy allows.
    #[error("a session must allow at least 1 and at most {limit} signatures")]
    SessionSignatures {
        /// Policy's bound.
        limit: u32,
    },
    /// The statement opened a session before.
    #[error("this statement has already been used")]
    StatementUsed,
    /// Too many open sessions.
    #[error(
        "the holder already has {limit} open sessions: log out of one that is not needed, or close some with the card (`warifu terminal sessions`)"
    )]
    SessionsTooMany { limit: u64 },
    /// A reserved field is used.
    #[error("the card's CA is not pinned with OCSP as its source of status")]
    OcspUnsupported,
    /// No such session.
    #[error("the session is unknown; log in again")]
    SessionUnknown,
    /// Closed, or its credential or card ended.
    #[error("the session is closed; log in again")]
    SessionClosed,
    /// Before its not-before or past its not-after.
    #[error("the session has expired or is not valid yet; log in again")]
    SessionNotValid,

    /// Above max signatures, or 0.
    #[error("the request number must be 1 to {limit}")]
    SeqOutOfRange {
        /// The session's max signatures.
        limit: u32,
    },
    /// Another document has this number.
    #[error("this request number was already used for another request in the session")]
    SeqUsed,
    /// Too far from the node's clock.
    #[error("the signing time differs from the node's clock by more than {limit_millis} ms")]
    SigningTimeSkew {
        /// Policy's bound.
        limit_millis: u64,
    },
    /// Not in whole seconds.
    #[error("the signing time must be in whole seconds")]
    SigningTimeFraction,
    /// Not signed by the session's key.
    #[error("the session key's signature does not verify")]
    RequestSignatureInvalid,
    /// The certificate has no role for the kind.
    #[error("the certificate has no role that may sign a {kind}")]
    RoleMissing {
        /// What was to be signed.
        kind: DocumentKind,
    },

    /// The item names another certificate than the credential has or, for a CSR, an earlier version of its record.
    #[error("the coordinator's view of the credential is older than this node's")]
    CertificateMoved,
    /// The signer set is not t different known nodes with this one among them.
    #[error("the signer set must be {threshold} distinct nodes that hold shares, including this node")]
    SignerSet { threshold: u8 },
    /// Its own commitments were changed.
    #[error("the commitments given for this node are not the ones it generated")]
    CommitmentsChanged,
    /// The commitments cannot be used for signing.
    #[error("the commitments cannot be used: {reason}")]
    CommitmentsInvalid {
        /// What is wrong.
        reason: String,
    },
    /// The node is not confirmed.
    #[error("this node is not confirmed")]
    NodeUnconfirmed,
    /// The node's clock is behind the log, by more than [`crate::limits::LOG_AHEAD_MILLIS_MAX`].
    #[error("this node's clock is behind the log")]
    ClockBehind,
    /// The node cannot write its audit log.
    #[error("this node cannot write its audit log")]
    AuditUnavailable,
    /// The node holds no share of the credential in its current epoch.
    #[error("this node holds no share of the credential")]
    ShareMissing,

    /// No such ceremony or attempt.
    #[error("ceremony {ceremony} is unknown or is at another attempt")]
    CeremonyUnknown { ceremony: CeremonyId },
    /// Not in that step.
    #[error("the ceremony is not at that step")]
    CeremonyStep,
    /// Not one of the participants.
    #[error("node {node} does not take part in this ceremony")]
    CeremonyParticipant { node: NodeId },
    /// Said before.
    #[error("node {node} has already sent this message")]
    CeremonyDuplicate { node: NodeId },
    /// The wrong number of packages.
    #[error("the message does not match the ceremony, which expects {expected} entries")]
    CeremonyPackages {
        /// Number expected.
        expected: u64,
    },

    /// Not in the roster.
    #[error("node {node} is not in the roster")]
    NodeUnknown { node: NodeId },
    /// The store is not the one that the cluster remembers.
    #[error("node {node} has a different store than before; officers must admit and repair it by order")]
    NodeStoreChanged { node: NodeId },
    /// The store has less than the cluster remembers of it.
    #[error(
        "the store of node {node} is older than the cluster remembers; do not run the node on it, and repair the node"
    )]
    NodeRolledBack { node: NodeId },

    /// The attempt's deadline is still to come by the log's time.
    #[error("the ceremony's attempt does not time out until {deadline}; this node's clock may be fast")]
    CeremonyNotOverdue {
        /// Its deadline.
        deadline: UnixMillis,
    },
    /// A consent on an order that needs none.
    #[error("this order needs no site consents; submit it without them")]
    ConsentUnneeded,
    /// One site consented twice.
    #[error("node {node} consented twice")]
    ConsentDuplicate { node: NodeId },
    /// A consent to something else.
    #[error("the consent of node {node} is for another order")]
    ConsentForeign { node: NodeId },
    /// Too few consents.
    #[error(
        "the order has {present} of {needed} site consents; each site gives its consent on its own node (`warifu-node admin consent`)"
    )]
    ConsentsMissing {
        needed: u8,
        /// Number found.
        present: u8,
    },
    /// A roster that no cluster may run with, or that this one may not pass to.
    #[error("the roster is refused: {reason}")]
    RosterRefused { reason: String },
    /// A policy that no cluster may run under.
    #[error("the policy is refused: {reason}")]
    PolicyRefused { reason: String },
    /// Pinned CAs that cannot be used.
    #[error("the anchors are refused: {reason}")]
    AnchorsRefused { reason: String },
    /// Consensus would be left to too few nodes.
    #[error(
        "only {voters} of {nodes} nodes would remain voters, which is not a majority; wait until the returning node is a voter again"
    )]
    QuorumLost {
        /// Voters that would be left.
        voters: u8,
        /// Nodes of the roster.
        nodes: u8,
    },
    /// A key would be lost.
    #[error(
        "credential {credential} would be left with {remaining} shares, but signing needs {needed}; repair or destroy it first"
    )]
    SharesLost {
        credential: CredentialId,
        /// Shares that would be left.
        remaining: u8,
        needed: u8,
    },
    /// An earlier change of the members is still being carried out.
    #[error("the previous membership change is still in progress; try again in a moment")]
    MembershipPending,
    /// This node's share does not open: its store is damaged.
    #[error("this node's share of the credential is damaged; it counts as missing until it is repaired")]
    ShareDamaged,
    /// Officers suspended the card's binding.
    #[error("this card is suspended; use another card of the holder, or have it resumed or replaced")]
    CardSuspended,
    /// The card's binding has not taken effect yet.
    #[error("this card's binding takes effect at {at}")]
    CardPending {
        /// When it may be used.
        at: UnixMillis,
    },
    /// A stop is obeyed here.
    #[error("{object} may not sign: this node is enforcing a stop on it")]
    Stopped {
        /// What was stopped.
        object: StopObject,
    },
    /// Sent as a stop, but stops nothing.
    #[error("this order is not a stop; it takes effect only through the log")]
    NotStopping,
    /// The node holds as many objects that it does not know as it may.
    #[error("this node already holds {limit} stops for unknown objects and accepts no more")]
    HoldsTooMany { limit: u64 },
    /// Repair of a share that is not missing, or of a credential that needs none.
    #[error("node {node} is not missing a share of credential {credential}")]
    ShareNotMissing {
        /// Who asks.
        node: NodeId,
        /// Of which.
        credential: CredentialId,
    },
    /// Another ceremony is changing who holds its shares.
    #[error("credential {credential} is in another ceremony; try again when that has finished")]
    CredentialInCeremony { credential: CredentialId },
    /// Too few nodes hold shares of all the credentials.
    #[error("fewer than {needed} nodes hold shares of all these credentials")]
    HoldersTooFew {
        /// How many it takes.
        needed: u64,
    },
    /// The scalar that was shown is right.
    #[error("the accusation is unfounded: the value that node {node} sent matches its commitment")]
    AccusationUnfounded {
        /// The accused.
        node: NodeId,
    },
    /// A node says that it lost shares of which the log does not say that it has them.
    #[error("according to the log, node {node} holds none of these shares")]
    ShareNotHeld { node: NodeId },
    /// A refresh without an order, of shares that are not due for one.
    #[error("the shares of credential {credential} are not due for a refresh")]
    RefreshNotDue { credential: CredentialId },
    /// A removed node's identifier cannot come back yet.
    #[error(
        "the shares of credential {credential} that the removed node {node} held are still valid; wait until all its keys are refreshed"
    )]
    RefreshPending {
        /// The identifier.
        node: NodeId,
        /// A key that is not refreshed yet.
        credential: CredentialId,
    },
    /// A key that must not be imported.
    #[error("the key is refused: {reason}")]
    KeyRefused {
        /// What is wrong with it.
        reason: String,
    },
    /// The key is, or was once, another credential's.
    #[error(
        "this key belongs, or belonged, to credential {credential}; a key can never be used for another credential, even after destruction"
    )]
    KeyUsed { credential: CredentialId },
    /// An import that does not fit the cluster.
    #[error("the import is refused: {reason}; create it again for the current cluster")]
    ImportRefused { reason: String },
    /// A packet that is not what the order says, or does not hold what it should.
    #[error("the packet for node {node} is refused: {reason}")]
    PacketRefused {
        node: NodeId,
        /// What is wrong with it.
        reason: String,
    },
    /// The entry is of a version that the cluster does not use.
    #[error(
        "this needs log version {found}, but the cluster uses version {active} until every node supports a newer one: upgrade the nodes that are behind"
    )]
    LogVersionUnused {
        /// Of the entry.
        found: u16,
        /// The newest in use.
        active: u16,
    },
    /// The node's program is too old for the log.
    #[error(
        "node {node} supports log versions up to {knows}, but the cluster uses {needs}; install the version that the other nodes run"
    )]
    ProgramOutdated {
        node: NodeId,
        /// What its program knows.
        knows: u16,
        /// What is in use.
        needs: u16,
    },
    /// A node says that it has shares of which the log already says so, or that no log could count.
    #[error(
        "none of the shares that node {node} reports as found can be accepted: a share must be missing according to the log, and its key must be in use and not in a ceremony"
    )]
    SharesNotWanted { node: NodeId },
    /// What a node says of its shares is not its next word about them.
    #[error(
        "the share report of node {node} has number {found}, but {expected} is next: this report or a later one was already applied; the node will report again if necessary"
    )]
    SharesWordNumber {
        node: NodeId,
        /// The word's number.
        found: u64,
        /// The next one's.
        expected: u64,
    },
    /// A change to the inbox.
    #[error("the inbox refuses this: {reason}")]
    InboxRefused { reason: String },
    /// An order for new RSA keys, or a dealing that does not match it.
    #[error("the keys cannot be dealt: {reason}")]
    DealingRefused { reason: String },
    /// A strict cluster does not take keys in this way.
    #[error(
        "the cluster's key rule `{rule}` forbids this order; let the sites generate an RSA key, or have the security officers and the sites change the rule"
    )]
    KeyRuleForbids { rule: crate::KeyRule },
    /// A revocation in a strict cluster has too few approvals.
    #[error(
        "the revocation has {present} of {needed} approvals, and has stopped nothing; suspend the credential now, then collect the other approvals"
    )]
    RevocationIncomplete { needed: u8, present: u8 },
    /// A recovery went back to a point before the order took effect.
    #[error("the order was lost in the recovery; write a new one")]
    OrderLost,
    /// A credential has at most one next key.
    #[error("credential {credential} already has a next key; install its certificate, or cancel it first")]
    NextKeyExists { credential: CredentialId },
    /// The key was never ordered, is cancelled, or is in use already.
    #[error("key {key} is not the next key of credential {credential}; look at the credential's keys again")]
    NextKeyUnknown { credential: CredentialId, key: CredentialId },
    /// The next key is still in the queue.
    #[error("the sites have not generated the next key yet; wait for it")]
    NextKeyNotGenerated,
    /// A recovery would lose the next key. An order in the inbox waits.
    #[error("the next key is in no complete backup point yet; the switch is possible once the sites have backed up")]
    NextKeyNotBackedUp,
    /// An order or a CRL has marked the key.
    #[error(
        "key {key} is marked as leaked, and never signs again; switch the holder to a next key, or have two security officers withdraw a mistaken mark"
    )]
    KeyLeaked { key: crate::Sha256 },
    /// An OCSP answer fails a check.
    #[error("the OCSP answer is refused: {reason}")]
    OcspRefused { reason: String },
    /// No answer says that the card is good now.
    #[error("there is no current OCSP answer from {issuer} about the card: {reason}")]
    OcspMissing {
        /// The CA.
        issuer: String,
        reason: String,
    },
    /// The order lacks the approvals for a second credential of one licence. In the inbox it waits for them.
    #[error(
        "another credential has or had this certificate's licence (role and number), so two security officers must approve the order too"
    )]
    LicenceTaken,
    /// The nodes cannot yet say whether the licence is taken.
    #[error(
        "the nodes are still reading the holders' licences after a change of the key rules; an order in the inbox is applied once they are done"
    )]
    LicencesUnread,
    /// The name is in use.
    #[error(
        "client {client} is admitted already, or a recovery has barred its name; remove it first, or choose another name"
    )]
    ClientExists { client: Name },
    /// The key has or had another name.
    #[error("this TLS key was admitted as client {client}; use that name, or another key")]
    ClientKeyUsed { client: Name },
    /// No such client, or not with the role that the order needs.
    #[error("no order has admitted a client {client} with that role; list the clients, and correct the order")]
    ClientUnknown { client: Name },
}

impl Refusal {
    /// The stable code, in kebab-case.
    ///
    /// # Panics
    /// Never: every variant serializes.
    #[must_use]
    pub fn code(&self) -> String {
        match serde_json::to_value(self).expect("refusals serialize to JSON") {
            serde_json::Value::String(code) => code,
            serde_json::Value::Object(fields) => fields.keys().next().cloned().unwrap_or_default(),
            serde_json::Value::Null
            | serde_json::Value::Bool(_)
            | serde_json::Value::Number(_)
            | serde_json::Value::Array(_) => String::new(),
        }
    }

    /// Returns true if the log refuses a valid stop because there is nothing to stop. That ends the stop.
    #[must_use]
    pub const fn ends_stop(&self) -> bool {
        matches!(
            self,
            Self::CredentialState { .. } | Self::CredentialUnknown { .. } | Self::SessionUnknown | Self::CardUnbound
        )
    }

    /// Returns the party that must act.
    #[must_use]
    pub const fn fault(&self) -> Fault {
        match self {
            Self::WrongCluster { .. }
            | Self::Malformed { .. }
            | Self::TooLarge { .. }
            | Self::SignatureInvalid { .. }
            | Self::FacilityUnknown { .. }
            | Self::TerminalUnknown { .. }
            | Self::KeyAlgorithm { .. }
            | Self::StatementTimes { .. }
            | Self::SessionSignatures { .. }
            | Self::StatementUsed
            | Self::SessionsTooMany { .. }
            | Self::OcspUnsupported
            | Self::OcspRefused { .. }
            | Self::SessionUnknown
            | Self::SessionClosed
            | Self::SessionNotValid
            | Self::SeqOutOfRange { .. }
            | Self::SeqUsed
            | Self::SigningTimeSkew { .. }
            | Self::SigningTimeFraction
            | Self::RequestSignatureInvalid
            | Self::RoleMissing { .. }
            | Self::CredentialUnknown { .. }
            | Self::CredentialState { .. }
            | Self::Stopped { .. } => Fault::Request,
            Self::CardRefused { .. }
            | Self::CardRevoked
            | Self::CardSignatureInvalid
            | Self::CardBoundAlready
            | Self::CardUnbound
            | Self::CardSuspended
            | Self::CardPending { .. }
            | Self::CardSubjectMismatch
            | Self::CertificateRevoked
            | Self::CertificateNotValid => Fault::Card,
            Self::OrderExpired { .. }
            | Self::OrderLifeTooLong { .. }
            | Self::OrderReplayed
            | Self::ObjectVersionMoved { .. }
            | Self::OfficerUnknown { .. }
            | Self::OfficerRole { .. }
            | Self::ApprovalDuplicate { .. }
            | Self::ApprovalsMissing { .. }
            | Self::CredentialExists { .. }
            | Self::HolderHasCredential { .. }
            | Self::FacilityExists { .. }
            | Self::TerminalExists { .. }
            | Self::ClientExists { .. }
            | Self::ClientKeyUsed { .. }
            | Self::ClientUnknown { .. }
            | Self::CertificateRefused { .. }
            | Self::BoundCardNeeded
            | Self::CrlRefused { .. }
            | Self::CrlOlder
            | Self::CrlChunkUnexpected { .. }
            | Self::ConsentUnneeded
            | Self::ConsentDuplicate { .. }
            | Self::ConsentForeign { .. }
            | Self::ConsentsMissing { .. }
            | Self::RosterRefused { .. }
            | Self::PolicyRefused { .. }
            | Self::AnchorsRefused { .. }
            | Self::QuorumLost { .. }
            | Self::SharesLost { .. }
            | Self::RefreshPending { .. }
            | Self::KeyRefused { .. }
            | Self::KeyUsed { .. }
            | Self::ImportRefused { .. }
            | Self::PacketRefused { .. }
            | Self::InboxRefused { .. }
            | Self::DealingRefused { .. }
            | Self::NotStopping => Fault::Order,
            Self::KeyRuleForbids { .. }
            | Self::RevocationIncomplete { .. }
            | Self::OrderLost
            | Self::LicenceTaken
            | Self::KeyLeaked { .. } => Fault::Order,
            Self::NextKeyExists { .. }
            | Self::NextKeyUnknown { .. }
            | Self::NextKeyNotGenerated
            | Self::NextKeyNotBackedUp => Fault::Order,
            Self::CertificateMoved
            | Self::SignerSet { .. }
            | Self::CommitmentsChanged
            | Self::CommitmentsInvalid { .. } => Fault::Coordinator,
            Self::NodeUnconfirmed
            | Self::ClockBehind
            | Self::AuditUnavailable
            | Self::ShareMissing
            | Self::ShareDamaged
            | Self::CeremonyUnknown { .. }
            | Self::CeremonyStep
            | Self::CeremonyParticipant { .. }
            | Self::CeremonyDuplicate { .. }
            | Self::CeremonyPackages { .. }
            | Self::NodeUnknown { .. }
            | Self::NodeStoreChanged { .. }
            | Self::NodeRolledBack { .. }
            | Self::LogVersionUnused { .. }
            | Self::ProgramOutdated { .. }
            | Self::CeremonyNotOverdue { .. }
            | Self::HoldsTooMany { .. }
            | Self::ShareNotMissing { .. }
            | Self::ShareNotHeld { .. }
            | Self::SharesNotWanted { .. }
            | Self::SharesWordNumber { .. }
            | Self::RefreshNotDue { .. }
            | Self::AccusationUnfounded { .. } => Fault::Node,
            Self::CrlMissing { .. }
            | Self::CrlStale { .. }
            | Self::OcspMissing { .. }
            | Self::LicencesUnread
            | Self::MembershipPending
            | Self::CredentialInCeremony { .. }
            | Self::HoldersTooFew { .. } => Fault::Cluster,
        }
    }
}

fn expected_piece(next: Option<u32>) -> String {
    next.map_or_else(
        || "no CRL upload is in progress for that order".to_owned(),
        |next| format!("the next piece is {next}"),
    )
}
