//! What a site offers for a recovery. It has no secret.

use serde::{Deserialize, Serialize};
use warifu_protocol::canonical::TAG_RECOVERY_OFFER;
use warifu_protocol::{ClusterId, Name, NodeEntry, NodeStatement, Sha256, UnixMillis};

use super::Extract;

/// A site's backups, which its last identity key signs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RecoveryOffer {
    pub cluster: ClusterId,
    pub made_at: UnixMillis,
    /// The site's new keys. The offer for a drill has none, so it can authorize nothing.
    pub successor: Option<NodeEntry>,
    /// The points that open with the saved keys.
    pub points: Vec<OfferedPoint>,
    pub journal: Extract,
}

impl NodeStatement for RecoveryOffer {
    const TAG: &'static str = TAG_RECOVERY_OFFER;
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OfferedPoint {
    pub point: PointSummary,
    /// The keys in use of which the site has shares that match the public commitments.
    pub shares: u64,
    /// True if the site's journal follows the point without a gap.
    pub is_journalled: bool,
}

/// The registry at a backup point. It is equal at all honest sites.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PointSummary {
    pub index: u64,
    pub at: UnixMillis,
    pub root: Sha256,
    /// The revision of the cluster record.
    pub revision: u64,
    /// The number of keys in use, with the next and former keys that live.
    pub keys: u64,
    /// The holders whose unfinished key or pending card a recovery would lose.
    pub unfinished: Vec<Name>,
}

impl RecoveryOffer {
    /// Returns true if the site's journal follows this point without a gap.
    #[must_use]
    pub fn follows(&self, point: &PointSummary) -> bool {
        self.points.iter().any(|one| one.point == *point && one.is_journalled)
    }

    /// Returns true if the site has its shares of every key in use at this point.
    #[must_use]
    pub fn has(&self, point: &PointSummary) -> bool {
        self.points.iter().any(|one| one.point == *point && one.shares == point.keys)
    }
}
