//! Secrets that pass between nodes, bound to the terms under which their sender made them.

use serde::{Deserialize, Serialize};

use super::{RepairScalars, Round2};
use crate::canonical::{TAG_SECRET_BINDING, sha256};
use crate::{Blob, Epoch, NodeId, NodeSigned, NodeStatement, ObjectVersion, Sha256};

/// One node's secret for another in a ceremony.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CeremonySecret {
    /// Round-2 packages. Each lets its reader learn part of the recipient's share.
    Round2(NodeSigned<Round2>),
    /// Parts of a repair.
    Repair(RepairScalars),
    /// A dealer's seeds for the epoch that a refresh of RSA keys makes, sealed to the member's one-time key with
    /// [`crate::seeds_context`].
    Seeds { epoch: Epoch, sealed: Blob },
}

impl CeremonySecret {
    /// Identifies the secret by the signature or seal that covers it, so that no copy of it is made.
    #[must_use]
    pub fn digest(&self) -> Sha256 {
        let cover = match self {
            Self::Round2(message) => &message.signature,
            Self::Repair(message) => &message.part.signature,
            Self::Seeds { sealed, .. } => sealed,
        };
        Sha256::new(sha256(cover.as_slice()))
    }
}

/// What the sender of a secret signs. The signature also covers the cluster and the sender.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SecretBinding {
    pub to: NodeId,
    /// The version of the sender's roster.
    pub roster: ObjectVersion,
    /// The hash of the sender's view of the ceremony. The recipient compares it with its own.
    pub terms: Sha256,
    /// [`CeremonySecret::digest`].
    pub secret: Sha256,
}

impl NodeStatement for SecretBinding {
    const TAG: &'static str = TAG_SECRET_BINDING;
}

/// A secret with its terms.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BoundSecret {
    pub secret: CeremonySecret,
    pub binding: NodeSigned<SecretBinding>,
}
