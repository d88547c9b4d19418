//! The errors of orders.

use std::fmt;

use warifu_api::{ApiError, OrderAnswer};
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;
use warifu_protocol::{CeremonyId, ClusterId, Name, ObjectVersion, OfficerRole, UnixMillis};

use crate::rsa_keys::RsaKeyError;

/// Why an order cannot be written, approved or submitted.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    /// The order is for another cluster than the genesis.
    #[error("the order is for cluster {found}, the genesis names cluster {expected}")]
    WrongCluster {
        /// Cluster of the order.
        found: ClusterId,
        /// Cluster of the genesis.
        expected: ClusterId,
    },
    /// Neither genesis nor roster names this officer with this key.
    #[error("the roster known here does not name officer {officer} with this key and role")]
    OfficerUnknown { officer: Name },
    /// The officer's role does not approve such an order: an approval of the wrong role makes the nodes refuse the
    /// whole order.
    #[error("officer {officer} has the role {role}; this order needs approvals by officers of the role {needed}")]
    OfficerRole {
        officer: Name,
        /// Their role.
        role: OfficerRole,
        /// The role that approves it.
        needed: OfficerRole,
    },
    /// The officer has approved it already.
    #[error("officer {officer} has approved this order already; another officer must")]
    ApprovedAlready { officer: Name },
    /// The sites have another roster than the one that a dealing was written for.
    #[error("no key was dealt: the order is for roster version {written}, and the cluster's roster has changed")]
    RosterOutdated { written: ObjectVersion },
    /// A coordinator shows one-time keys that are not those of the roster's sites for this dealing.
    #[error(
        "no key was dealt: {reason}; if the roster known here is current, the coordinator is lying: \
         tell the security officers and use another coordinator"
    )]
    OneTimeKeysRefused { reason: String },
    /// The order is past its end.
    #[error("the order was valid until {not_after}; write it again")]
    Expired {
        /// Its end.
        not_after: UnixMillis,
    },
    /// An order may not be changed once it is approved.
    #[error("the order has approvals; it cannot be changed any more")]
    Approved,
    /// The order was written for a later roster than the one known here.
    #[error("the order is for roster version {written}, and only version {known} is known here")]
    RosterUnknown { written: ObjectVersion, known: ObjectVersion },
    /// The order needs an attachment.
    #[error("the order cannot be submitted without its {0}")]
    AttachmentMissing(AttachmentKind),
    /// The order takes no such attachment.
    #[error("the order takes no {0}")]
    AttachmentUnexpected(AttachmentKind),
    /// CRLs or packets were attached to several orders.
    #[error("the {0} belong to one order: submit it alone")]
    AttachmentShared(AttachmentKind),
    /// Some keys of a dealing are not among those that were given.
    #[error("the order deals keys that are not here, of {holders}")]
    KeysMissing { holders: String },
    /// The request cannot be made into an order, or its attachment does not match it.
    #[error("{reason}")]
    Unfit {
        /// What is wrong and what to do.
        reason: String,
    },
    /// Signing.
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    /// The connection's arguments.
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    /// Nodes did not give their receipts in time.
    #[error("the stop is not complete: {}; it is pursued, and the log has it or will: look again with the same command", missing.join("; "))]
    StopIncomplete {
        /// Which nodes, and why.
        missing: Vec<String>,
        /// The last response, with the receipts so far.
        answer: Box<OrderAnswer>,
    },
    /// The cluster has given an import up.
    #[error("the import has come to nothing ({}): its credential is forgotten and its shares are deleted; make it anew", reasons.join("; "))]
    ImportFailed {
        /// What nodes said.
        reasons: Vec<String>,
    },
    /// Keys that were dealt, and did not come into use.
    #[error("{done} keys are in use; {} are not:\n  {}\nThe same command goes on with them", faults.len(), faults.join("\n  "))]
    KeysNotDealt {
        /// How many came into use.
        done: usize,
        /// Why the others did not.
        faults: Vec<String>,
    },
    /// RSA keys that an order deals.
    #[error(transparent)]
    RsaKeys(#[from] RsaKeyError),
    /// The sites have given up making the keys of an order.
    #[error(
        "the sites could not make the keys of ceremony {ceremony}: its holders are not enrolled. See that all sites are up, and enrol them again"
    )]
    KeysNotMade {
        /// The ceremony, which is named as its order is.
        ceremony: CeremonyId,
    },
    /// Not all nodes have confirmed an import in time.
    #[error("the import is not complete: {}; submit the same files again, or wait until the cluster gives it up", missing.join("; "))]
    ImportIncomplete {
        /// Which nodes, and why.
        missing: Vec<String>,
    },
    /// Some CRLs of a set.
    #[error("{taken} CRLs are active; {} are refused:\n  {}", refused.len(), shortened(refused))]
    CrlsRefused {
        /// How many are not.
        taken: usize,
        /// Which, and why.
        refused: Vec<String>,
    },
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl OrderError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Connection(error) => error.kind(),
            Self::ImportIncomplete { .. } | Self::StopIncomplete { .. } => ErrorKind::Unknown,
            Self::Unfit { .. }
            | Self::RosterUnknown { .. }
            | Self::AttachmentMissing(_)
            | Self::AttachmentUnexpected(_)
            | Self::AttachmentShared(_)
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

/// As many lines as a screen takes.
fn shortened(texts: &[String]) -> String {
    let shown = texts.iter().take(REFUSED_SHOWN_MAX).map(String::as_str).collect::<Vec<_>>().join("\n  ");
    match texts.len().saturating_sub(REFUSED_SHOWN_MAX) {
        0 => shown,
        more => format!("{shown}\n  and {more} more"),
    }
}

const REFUSED_SHOWN_MAX: usize = 16;
