//! Snapshots that too few nodes vouch for, and the administrator's acceptance of one.
//!
//! When fewer than t other nodes are left, nobody could vouch for any snapshot. The administrator then asks the other
//! sites for the hash of their state at the snapshot's position, and accepts it at her own node. *A restart forgets the
//! acceptance.*

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use warifu_protocol::{AuditEvent, NodeId, Sha256};

use crate::disk::local::{LocalStore, LocalStoreError};

/// A snapshot that was refused only because too few nodes vouch for it. Its hash is not shown: that must come from the
/// other sites.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotOffer {
    /// Its sender.
    pub from: NodeId,
    /// Index of its last entry.
    pub index: u64,
    /// The other nodes that had this state there.
    pub vouched_by: Vec<NodeId>,
    /// How many must.
    pub needed: usize,
}

/// Why a hash is not accepted.
#[derive(Debug, thiserror::Error)]
pub enum AcceptError {
    /// No such snapshot waits.
    #[error("no snapshot at index {index} is waiting; `waiting-snapshots` lists those that are")]
    NotOffered { index: u64 },
    /// The snapshot has another content.
    #[error(
        "the snapshot at index {index} has a different hash: compare the hash with the other sites again; if it is right, the snapshot is forged, so tell the security officers"
    )]
    OtherHash { index: u64 },
    /// The acceptance cannot be recorded, so it does not count.
    #[error("the snapshot was not accepted because that cannot be recorded")]
    Audit(#[from] LocalStoreError),
}

/// The latest such snapshot of each sender, and the one that was accepted.
#[derive(Default)]
pub struct SnapshotOffers {
    waiting: Mutex<BTreeMap<NodeId, (SnapshotOffer, Sha256)>>,
    accepted: Mutex<Option<(u64, Sha256)>>,
}

impl SnapshotOffers {
    /// The snapshots that wait for vouchers.
    #[must_use]
    pub fn waiting(&self) -> Vec<SnapshotOffer> {
        self.waiting.lock().values().map(|(offer, _)| offer.clone()).collect()
    }

    /// Records durably that the administrator accepts a waiting snapshot. It is installed when it is sent again.
    ///
    /// # Errors
    /// [`AcceptError`].
    pub async fn accept(&self, local: &LocalStore, index: u64, mark: Sha256) -> Result<(), AcceptError> {
        let offers: Vec<_> = self.waiting.lock().values().filter(|(offer, _)| offer.index == index).cloned().collect();
        if offers.is_empty() {
            return Err(AcceptError::NotOffered { index });
        }
        let (offer, _) =
            offers.into_iter().find(|(_, found)| *found == mark).ok_or(AcceptError::OtherHash { index })?;
        let event = AuditEvent::SnapshotAccepted { from: offer.from, index, mark, vouched_by: offer.vouched_by };
        local.record_event(event).await?;
        *self.accepted.lock() = Some((index, mark));
        Ok(())
    }

    pub(super) fn note(&self, offer: SnapshotOffer, mark: Sha256) {
        self.waiting.lock().insert(offer.from, (offer, mark));
    }

    pub(super) fn is_accepted(&self, index: u64, mark: Sha256) -> bool {
        *self.accepted.lock() == Some((index, mark))
    }

    /// A snapshot has passed, so none waits.
    pub(super) fn clear(&self) {
        self.waiting.lock().clear();
    }
}
