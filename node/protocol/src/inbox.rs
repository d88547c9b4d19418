//! The inbox: orders that wait in the replicated state for approvals or consents.
//!
//! 1. An officer posts orders ([`Posting`]), with the approvals that they have so far.
//! 2. Officers and sites add their signatures ([`Endorsement`]). Signatures are merged, so concurrent ones all count.
//! 3. The leader proposes each complete order as an ordinary [`Command::Order`](crate::Command), which every node
//!    verifies like an order from a file. The inbox itself authorizes nothing.
//!
//! A declined order takes no more signatures here. Declining is no veto: a file with all approvals is still valid.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::canonical::{
    TAG_INBOX_BATCH, TAG_INBOX_DECLINING, TAG_INBOX_OBJECTION, TAG_INBOX_POSTING, json_message, sha256,
};
use crate::{
    Approval, Blob, ClusterId, ClusterRecord, Consent, CredentialId, Name, NodeId, NodeSigned, NodeStatement, Note,
    ObjectVersion, OfficerEntry, Order, OrderCommand, OrderId, Reference, Refusal, Sha256, UnixMillis,
};

/// A change to the inbox. Each list has 1 to [`crate::limits::INBOX_COMMAND_ORDERS_MAX`] orders.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum InboxCommand {
    /// Adds orders. An order that is there already gains the new signatures.
    Post(Vec<Posting>),
    /// Adds approvals and consents to orders that are there.
    Endorse(Vec<Endorsement>),
    /// Ends orders.
    Decline(Declining),
    /// Records why a site does not consent. Other sites still may.
    Object(NodeSigned<SiteDeclining>),
}

/// An officer's signature on something other than an order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OfficerSignature {
    pub officer: Name,
    pub signature: Blob,
}

/// An order that an officer puts into the inbox. Posting an order does not approve it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Posting {
    pub order: Order,
    /// Identifies the orders that are posted together: [`batch_of`] their digests.
    pub batch: Sha256,
    /// Signature over [`Posting::message`].
    pub by: OfficerSignature,
}

/// Further signatures on an order in the inbox.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Endorsement {
    /// [`crate::OrderBody::digest`] of the order.
    pub order: Sha256,
    pub approvals: Vec<Approval>,
    pub consents: Vec<NodeSigned<Consent>>,
}

/// An officer's refusal of orders.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Declining {
    /// [`crate::OrderBody::digest`] of each order.
    pub orders: Vec<Sha256>,
    pub reason: Note,
    /// Signature over [`Declining::message`].
    pub by: OfficerSignature,
}

/// A site administrator's refusal to consent.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SiteDeclining {
    /// [`crate::OrderBody::digest`] of the order.
    pub order: Sha256,
    pub reason: Note,
}

impl NodeStatement for SiteDeclining {
    const TAG: &'static str = TAG_INBOX_OBJECTION;
}

/// A site's reason for not consenting.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Objection {
    pub node: NodeId,
    pub reason: Note,
}

/// An order in the inbox.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct InboxEntry {
    /// [`crate::OrderBody::digest`] of the order.
    pub digest: Sha256,
    pub id: OrderId,
    /// The kind of the order, as audit entries name it.
    pub kind: String,
    /// The credential, if the order is for exactly one.
    pub credential: Option<CredentialId>,
    pub not_after: UnixMillis,
    /// As in the posting.
    pub batch: Sha256,
    /// The signature of the posting; absent for an order for new keys that was submitted from a file, or that the sites
    /// wrote.
    pub posted_by: Option<OfficerSignature>,
    pub posted_at: UnixMillis,
    /// The time of the latest change.
    pub changed_at: UnixMillis,
    /// The order with its signatures. An order that contains a card's certificate is deleted once it is applied or
    /// declined.
    pub order: Option<Order>,
    pub approved_by: Vec<Name>,
    pub objections: Vec<Objection>,
    pub state: InboxState,
}

/// The state of an order in the inbox.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum InboxState {
    /// It lacks approvals or consents.
    Waiting,
    /// It is complete, and the leader is about to propose it.
    Submitting,
    /// It is complete, and must be submitted by whoever has its key files, packets or CRLs.
    NeedsFiles,
    /// It orders new RSA keys, and was applied. Some keys are not in use yet.
    Dealing {
        dealer: Name,
        /// The credentials whose keys can be dealt now.
        left: Vec<CredentialId>,
        /// The number of keys in a dealing that has not ended.
        in_progress: u32,
    },
    /// The nodes would refuse it now. It is applied if the cause goes away before it expires.
    Blocked { reason: String },
    /// Its object has changed since it was written, so it can never be applied.
    Outdated { written: ObjectVersion, current: ObjectVersion },
    /// It was applied.
    Done { at: UnixMillis },
    /// An officer declined it.
    Declined { by: Name, reason: Note },
    /// It expired before it was done.
    Expired,
}

/// A read of the inbox.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct InboxQuery {
    pub select: InboxSelection,
    /// 0 for the first page, then `next` of the page before.
    pub from: u64,
}

/// The entries that a read returns.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum InboxSelection {
    /// Those that are not done, declined or expired, oldest first.
    Open,
    /// All, oldest first.
    All,
    /// Those with these digests, at most [`crate::limits::INBOX_COMMAND_ORDERS_MAX`], in this sequence.
    Orders(Vec<Sha256>),
}

/// One page of a read. A page may be empty and still have a successor.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct InboxPage {
    /// Grows with every change to the inbox.
    pub revision: u64,
    pub entries: Vec<InboxEntry>,
    /// The start of the next page; absent after the last.
    pub next: Option<u64>,
}

impl InboxCommand {
    /// Name of the command's kind, as audit entries and metrics show it.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Post(_) => "inbox-posted",
            Self::Endorse(_) => "inbox-endorsed",
            Self::Decline(_) => "inbox-declined",
            Self::Object(_) => "inbox-objected",
        }
    }
}

impl Posting {
    /// The bytes that an officer signs to post the order with this digest.
    #[must_use]
    pub fn message(order: Sha256, batch: Sha256) -> Vec<u8> {
        json_message(TAG_INBOX_POSTING, &(order, batch))
    }
}

impl Declining {
    /// The bytes that an officer signs to decline orders.
    #[must_use]
    pub fn message(cluster: ClusterId, orders: &[Sha256], reason: &Note) -> Vec<u8> {
        json_message(TAG_INBOX_DECLINING, &(cluster, orders, reason))
    }
}

/// Returns the identifier of a batch, which commits to its orders and their sequence. A batch of one order has that
/// order's digest.
#[must_use]
pub fn batch_of(orders: &[Sha256]) -> Sha256 {
    match orders {
        [only] => *only,
        _ => Sha256::new(sha256(&json_message(TAG_INBOX_BATCH, &orders))),
    }
}

impl Reference {
    /// The reference of an order's digest or of a batch.
    #[must_use]
    pub fn of(digest: Sha256) -> Self {
        Self::new(std::array::from_fn(|place| digest.as_bytes()[place]))
    }

    /// Returns true if this is the reference of the digest.
    #[must_use]
    pub fn matches(&self, digest: Sha256) -> bool {
        *self == Self::of(digest)
    }
}

impl InboxState {
    /// Returns false once the order is done, declined or expired.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        !matches!(self, Self::Done { .. } | Self::Declined { .. } | Self::Expired)
    }

    /// The name of the state, as JSON has it.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Submitting => "submitting",
            Self::NeedsFiles => "needs-files",
            Self::Dealing { .. } => "dealing",
            Self::Blocked { .. } => "blocked",
            Self::Outdated { .. } => "outdated",
            Self::Done { .. } => "done",
            Self::Declined { .. } => "declined",
            Self::Expired => "expired",
        }
    }
}

impl OrderCommand {
    /// Returns true if key files, packets or CRLs must follow the order. These never enter the inbox.
    #[must_use]
    pub const fn needs_files(&self) -> bool {
        matches!(self, Self::Import { .. } | Self::DealKeys { .. } | Self::UpdateCrl { .. } | Self::UpdateCrls { .. })
    }
}

impl ClusterRecord {
    /// Returns the officer who signed a message about the inbox.
    ///
    /// # Errors
    /// If the officer is unknown or may not use the inbox, or the signature is invalid.
    pub fn verify_officer(&self, by: &OfficerSignature, message: &[u8]) -> Result<&OfficerEntry, Refusal> {
        let id = &by.officer;
        let officer = self.officer(id).ok_or_else(|| Refusal::OfficerUnknown { officer: id.clone() })?;
        if officer.role.only_reads() {
            let reason = format!("officer {id} is an {}, who may only read", officer.role);
            return Err(Refusal::InboxRefused { reason });
        }
        if self.only_loads_crls(officer.role) {
            let reason = format!("officer {id} is an administrator, who may only load CRLs");
            return Err(Refusal::InboxRefused { reason });
        }
        let invalid = |_| Refusal::SignatureInvalid { signer: format!("officer {id}") };
        officer.key.verify(message, by.signature.as_slice()).map_err(invalid)?;
        Ok(officer)
    }

    /// Removes the approvals and consents that would make the nodes refuse the order, such as those of an officer who
    /// has left the roster.
    pub fn retain_valid(&self, order: &mut Order) {
        let (class, message) = (order.body.command.class(), order.body.message());
        let digest = Sha256::new(sha256(&message));
        let mut officers = BTreeSet::new();
        order.approvals.retain(|approval| {
            self.officer(&approval.officer).is_some_and(|officer| {
                self.takes_approval_by(officer.role, class)
                    && officer.key.verify(&message, approval.signature.as_slice()).is_ok()
                    && officers.insert(&officer.id)
            })
        });
        order.consents = if class.needs_consent() { self.valid_consents(digest, &order.consents) } else { Vec::new() };
    }

    /// Returns the number of consents that an order still needs. Its signatures are not verified.
    #[must_use]
    pub fn consents_missing(&self, order: &Order) -> u8 {
        let needed = if order.body.command.class().needs_consent() { self.threshold.0 } else { 0 };
        needed.saturating_sub(u8::try_from(order.consents.len()).unwrap_or(u8::MAX))
    }

    /// Returns true if an order lacks no approval and no consent. Its signatures are not verified.
    #[must_use]
    pub fn is_complete(&self, order: &Order) -> bool {
        self.approvals_missing(order).is_empty() && self.consents_missing(order) == 0
    }
}
