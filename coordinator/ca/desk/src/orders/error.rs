//! The errors of orders.

use std::fmt;

use warifu_api::{ApiError, OrderAnswer};
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;
use warifu_protocol::strict::Unconverted;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    CeremonyId, ClusterId, KeyRule, Name, NodeId, ObjectVersion, OfficerRole, Reference, Refusal, SessionId, UnixMillis,
};
use warifu_threshold::rsa::generate::Unsupported;

use super::caveat::Caveat;
use super::conversion::ConversionFault;
use super::faults::{CrlFault, DealingFault, InboxFault, MissingShare, OneTimeKeyFault, ReceiptFault, RequestFault};
use super::status::OrderStatus;
use crate::facts::FactsError;
use crate::generation::QueueNote;
use crate::renewal::RenewalFault;
use crate::rsa_keys::RsaKeyError;

/// An error in planning, approving or submitting an order.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    /// The order and the genesis name different clusters.
    #[error("the order is for cluster {found}, but the genesis names cluster {expected}")]
    WrongCluster {
        /// Cluster of the order.
        found: ClusterId,
        /// Cluster of the genesis.
        expected: ClusterId,
    },
    /// Neither genesis nor roster names this officer with this key.
    #[error("the local roster does not list officer {officer} with this key and role")]
    OfficerUnknown { officer: Name },
    /// The officer's role cannot approve this order. One approval from the wrong role makes the nodes refuse the order.
    #[error("officer {officer} has the role {role}, but this order needs approvals by officers of the role {needed}")]
    OfficerRole { officer: Name, role: OfficerRole, needed: OfficerRole },
    #[error("officer {officer} has approved this order already; the next approval must come from another officer")]
    ApprovedAlready { officer: Name },
    #[error("the cluster's current roster does not list officer {officer} with this key and role")]
    NotAnOfficer { officer: Name },
    #[error("the inbox has no order or batch with the reference {reference}; list the inbox to see the references")]
    NotInInbox { reference: Reference },
    #[error("order {reference} needs no approval from officer {officer} ({status})")]
    NotWaiting { reference: Reference, officer: Name, status: Box<OrderStatus> },
    /// A coordinator's inbox contradicts itself or the officers' signatures.
    #[error(
        "the coordinator's inbox is refused: {reason}; report it to the security officers and use another coordinator"
    )]
    InboxFalse { reason: InboxFault },
    #[error("the nodes have not confirmed the change to the inbox; list the inbox, and repeat what is missing")]
    InboxUnconfirmed,
    /// The roster has changed since the dealing was planned.
    #[error("no key was dealt: the order is for roster version {written}, and the cluster's roster has changed")]
    RosterOutdated { written: ObjectVersion },
    /// The coordinator returned one-time keys that the roster's nodes did not create for this dealing.
    #[error(
        "no key was dealt: {reason}; if the local roster is current, the coordinator is misbehaving: report it to \
         the security officers and use another coordinator"
    )]
    OneTimeKeysRefused { reason: OneTimeKeyFault },
    #[error("the order expired at {not_after}; write a new order")]
    Expired { not_after: UnixMillis },
    #[error("the credential is {state}, and only a suspended one can be resumed")]
    NotSuspended { state: CredentialState },
    #[error(
        "the cluster knows no session {session}, so nothing was closed: take its identifier from the list of sessions"
    )]
    SessionUnknown { session: SessionId },
    /// An order may not be changed once it is approved.
    #[error("the order has approvals and can no longer be changed")]
    Approved,
    /// The order was written for a later roster than the local one.
    #[error("the order is for roster version {written}, but the local roster is version {known}")]
    RosterUnknown { written: ObjectVersion, known: ObjectVersion },
    /// The order needs an attachment.
    #[error("the order cannot be submitted without its {0}")]
    AttachmentMissing(AttachmentKind),
    /// The order takes no such attachment.
    #[error("the order takes no {0}")]
    AttachmentUnexpected(AttachmentKind),
    /// CRLs or packets were attached to several orders.
    #[error("the {0} belong to a single order: submit that order separately")]
    AttachmentShared(AttachmentKind),
    /// Some keys of a dealing were not provided.
    #[error(
        "the order deals keys that are in none of the files provided, for these holders: {}",
        joined(holders, ", ")
    )]
    KeysMissing { holders: Vec<Name> },
    /// The request cannot be made into an order, or its attachment does not match it.
    #[error(transparent)]
    Unfit(#[from] RequestFault),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    /// Some nodes did not return their receipts in time.
    #[error(
        "the stop is not complete: {}; the cluster keeps working on it: have those sites start their nodes, and run the \
         same command again to check",
        joined(missing, "; ")
    )]
    StopIncomplete {
        /// The missing nodes, each with the reason.
        missing: Vec<ReceiptFault>,
        /// The last response, with the receipts so far.
        answer: Box<OrderAnswer>,
    },
    /// Enough nodes obey the stop, but too few confirm that their journals have it.
    #[error(
        "the stop is in force, but NOT DONE: a recovery from backups could undo it, because node(s) {} do not confirm \
         that their journals have it; have those sites check `warifu-node admin backups`, and run the same command again",
        joined(nodes, ", ")
    )]
    StopUnjournalled { nodes: Vec<NodeId>, report: Box<warifu_api::StopReport> },
    /// An order was applied, but has not had the effect that it is for.
    #[error(transparent)]
    Ineffective(Caveat),
    /// A coordinator claims more than its receipts prove.
    #[error(
        "the stop is NOT PROVED, and signing may go on: the receipts from the coordinator at {url} do not verify ({}); \
         send the stop through another coordinator at once, and report this one to the security officers",
        joined(faults, "; ")
    )]
    StopUnproved { url: String, faults: Vec<ReceiptFault> },
    #[error("the stop was sent, but is NOT PROVED: its receipts cannot be counted without the roster")]
    StopUncounted { source: FactsError },
    /// The cluster has abandoned an import.
    #[error(
        "the import failed ({}): the cluster has removed its credential and deleted its shares; start a new import",
        joined(reasons, "; ")
    )]
    ImportFailed {
        /// The reasons that the nodes reported.
        reasons: Vec<MissingShare>,
    },
    /// Some keys of a dealing did not become usable.
    #[error(
        "{done} keys were dealt; {} were not:\n  {}\nRun the same command again to continue with the remaining keys",
        faults.len(), joined(faults, "\n  ")
    )]
    KeysNotDealt {
        /// The number of keys that were dealt.
        done: usize,
        /// The reasons for the other keys.
        faults: Vec<DealingFault>,
    },
    #[error(transparent)]
    RsaKeys(#[from] RsaKeyError),
    /// The nodes have abandoned the key generation of an order.
    #[error(
        "the nodes could not generate the keys of ceremony {ceremony}, so its holders are not enrolled. Check that \
         all nodes are up, then enrol these holders again"
    )]
    KeysNotMade {
        /// The ceremony, which has the identifier of its order.
        ceremony: CeremonyId,
    },
    #[error("the sites cannot generate such keys")]
    NotAtSites(#[from] Unsupported),
    /// Ordered keys have left the queue.
    #[error(
        "the sites show no key for {count} holder(s), the first of whom is {holder}: 8 attempts were void, or officers \
         ended the credential. Enrol those again who still need a key"
    )]
    KeysAbandoned { holder: Name, count: usize },
    #[error(
        "dealing an RSA key needs every site, and node {node} does not respond: its site must bring it back, or the officers replace or remove it"
    )]
    SiteAway { node: NodeId },
    /// The queue does not advance.
    #[error("{left} key(s) are not generated yet, and stay in the queue: {}", joined(reasons, "; "))]
    KeysDelayed { left: usize, reasons: Vec<QueueNote> },
    /// Not all nodes have confirmed an import in time.
    #[error(
        "the import is not complete: {}; submit the same files again, or wait until the cluster abandons the import",
        joined(missing, "; ")
    )]
    ImportIncomplete {
        /// The missing nodes, each with the reason.
        missing: Vec<MissingShare>,
    },
    /// The cluster refused some CRLs of a set.
    #[error("{taken} CRLs are active; {} are refused:\n  {}", refused.len(), shortened(refused))]
    CrlsRefused {
        /// The number of CRLs that it accepted.
        taken: usize,
        /// The refused CRLs, each with the reason.
        refused: Vec<CrlFault>,
    },
    #[error("{}", Refusal::KeyRuleForbids { rule: *rule })]
    KeyRuleForbids { rule: KeyRule },
    #[error("this machine opens no whole key, because {reason}")]
    MemoryUnprotected { reason: String },
    #[error(transparent)]
    Unconverted(#[from] Unconverted),
    #[error(transparent)]
    Conversion(#[from] ConversionFault),
    #[error(transparent)]
    Renewal(#[from] RenewalFault),
    /// A revocation lacks approvals, and may not be in the inbox.
    #[error("{caveat}; ask for the revocation again, because it may not have reached the inbox")]
    RevocationNotPosted { caveat: Caveat, source: Box<Self> },
    #[error(transparent)]
    Facts(FactsError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl From<FactsError> for OrderError {
    fn from(error: FactsError) -> Self {
        match error {
            FactsError::Api(error) => Self::Api(error),
            FactsError::Connection(error) => Self::Connection(error),
            other => Self::Facts(other),
        }
    }
}

impl OrderError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Connection(error) => error.kind(),
            Self::Facts(error) => error.kind(),
            Self::Conversion(fault) => fault.kind(),
            Self::Ineffective(caveat) => caveat.kind(),
            Self::ImportIncomplete { .. }
            | Self::StopUnproved { .. }
            | Self::StopUncounted { .. }
            | Self::StopIncomplete { .. }
            | Self::StopUnjournalled { .. }
            | Self::KeysDelayed { .. }
            | Self::RevocationNotPosted { .. }
            | Self::SiteAway { .. }
            | Self::InboxUnconfirmed => ErrorKind::Unknown,
            Self::Unfit(_)
            | Self::RosterUnknown { .. }
            | Self::AttachmentMissing(_)
            | Self::AttachmentUnexpected(_)
            | Self::AttachmentShared(_)
            | Self::NotAtSites(_)
            | Self::KeysMissing { .. } => ErrorKind::Usage,
            _ => ErrorKind::Refused,
        }
    }
}

/// The data that goes to the cluster after an order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AttachmentKind {
    Crls,
    /// The sealed shares of an Ed25519 key.
    Packets,
    RsaKeys,
}

impl fmt::Display for AttachmentKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Crls => "CRLs",
            Self::Packets => "sealed packets",
            Self::RsaKeys => "RSA keys",
        })
    }
}

pub(super) fn joined(values: &[impl ToString], separator: &str) -> String {
    values.iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
}

/// Joins as many lines as fit on a screen, and counts the rest.
fn shortened(faults: &[CrlFault]) -> String {
    let shown = joined(&faults[..faults.len().min(REFUSED_SHOWN_MAX)], "\n  ");
    match faults.len().saturating_sub(REFUSED_SHOWN_MAX) {
        0 => shown,
        more => format!("{shown}\n  and {more} more"),
    }
}

const REFUSED_SHOWN_MAX: usize = 16;
