//! What a site offers for a recovery. It has no secret.

use serde::{Deserialize, Serialize};
use warifu_protocol::canonical::TAG_RECOVERY_OFFER;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{ClusterId, Name, NodeEntry, NodeStatement, Sha256, UnixMillis};

use super::Extract;
use crate::registry::{
    GenerationReads as _, KeyReads as _, Registry as _, StateStore, StateStoreError, backups, state_root,
};

/// Credentials in one read.
const PAGE: usize = 1000;

/// A site's backups, which its last identity key signs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Offer {
    pub cluster: ClusterId,
    pub made_at: UnixMillis,
    /// The site's new keys. The offer for a drill has none, so it can authorize nothing.
    pub successor: Option<NodeEntry>,
    /// The points that open with the saved keys.
    pub points: Vec<OfferedPoint>,
    pub journal: Extract,
}

impl NodeStatement for Offer {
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

impl PointSummary {
    /// Summarizes the state right after the entry that opened a point.
    pub fn of<S: StateStore>(state: &S) -> Result<Self, StateStoreError> {
        let point =
            backups(state)?.open.ok_or_else(|| StateStoreError { reason: "it is at no backup point".to_owned() })?;
        let (mut after, mut keys, mut unfinished) = (None, 0, Vec::new());
        while let page @ [.., (last, _)] = state.key_records(after, PAGE)?.as_slice() {
            after = Some(*last);
            for (_, record) in page {
                keys += u64::from(record.needs_shares());
                let loses_key = record.state == CredentialState::Generating
                    && !(state.is_queue_lasting()? && state.has_queued_keys(record.enrolled_by)?);
                let waits = loses_key || !record.pending.is_empty();
                unfinished.extend(waits.then(|| record.holder.clone()));
            }
        }
        let (root, revision) = (state_root::root(state)?, state.cluster()?.revision());
        Ok(Self { index: point.index, at: point.at, root, revision, keys, unfinished })
    }
}

impl Offer {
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
