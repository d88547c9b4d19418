//! Log entries of a refresh of RSA keys.
//!
//! t sites, the dealers, cut their part of each key into shares for all sites of the roster, the members. An attempt
//! serves many keys, has an epoch number of its own, and succeeds or is void for all of them. A step begins when the log
//! has all entries of the step before.

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_RSA_REFRESH, TAG_SEEDS_PACKET, postcard_message};
use crate::{Blob, ClusterId, CredentialId, Epoch, NodeId, NodeStatement, Sha256};

/// A site's message in one attempt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RsaRefresh {
    /// The epoch that the attempt makes. No other attempt or dealing has it, so a message cannot be replayed.
    pub epoch: Epoch,
    pub message: RsaRefreshMessage,
}

impl NodeStatement for RsaRefresh {
    const TAG: &'static str = TAG_RSA_REFRESH;
}

/// The messages of an attempt. None holds a secret.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RsaRefreshMessage {
    /// Any site opens an attempt for keys that are due.
    Start {
        /// Ascending: the order of the keys in the attempt.
        credentials: Vec<CredentialId>,
    },
    /// A member publishes the key that its seeds are to be sealed to.
    Keys {
        /// X25519, then ML-KEM-768. The private half stays in memory and ends with the attempt.
        one_time_key: Blob,
        /// A dealer's commitment to its seeds; empty for other members.
        seed_hashes: Blob,
    },
    /// A dealer publishes the public part of what it dealt, for each key.
    Pieces(Vec<Blob>),
    /// A member has read its new shares back from disk and checked them.
    Confirm {
        /// Hash of the new public state of all keys.
        outcome: Sha256,
    },
    /// A member has seen the switch to the new epoch.
    Receipt,
    /// A member makes the attempt void.
    Abort(RsaRefreshFault),
    /// Any site makes the attempt void because a step is past its deadline by the log's time.
    Overdue,
}

/// Why a member aborts. It gives no evidence: a seed that is shown, even of a void attempt, can give the key away.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RsaRefreshFault {
    /// It restarted, or cannot read its shares.
    Own,
    /// The log has a one-time key in its name that it did not make.
    ForeignKey,
    /// This site's seeds are wrong or missing, or what it logged is unusable.
    Site(NodeId),
    /// The new shares do not make up this key. Every site checks that.
    Key(CredentialId),
}

impl RsaRefreshMessage {
    /// Its name in audit entries and metrics.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Start { .. } => "rsa-refresh-started",
            Self::Keys { .. } => "rsa-refresh-keys",
            Self::Pieces(_) => "rsa-refresh-pieces",
            Self::Confirm { .. } => "rsa-refresh-confirmed",
            Self::Receipt => "rsa-refresh-receipt",
            Self::Abort(RsaRefreshFault::ForeignKey) => "rsa-refresh-foreign-key",
            Self::Abort(_) => "rsa-refresh-aborted",
            Self::Overdue => "rsa-refresh-overdue",
        }
    }
}

/// The context that seeds are sealed with, so that they open for one attempt, dealer and member only.
#[must_use]
pub fn seeds_context(cluster: ClusterId, epoch: Epoch, dealer: NodeId, member: NodeId) -> Vec<u8> {
    postcard_message(TAG_SEEDS_PACKET, &(cluster, epoch, dealer, member))
}
