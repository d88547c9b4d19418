//! Revocations and destructions, with the receipts that the sites logged.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use warifu_protocol::limits::ENTRY_LAG_MILLIS;
use warifu_protocol::{AuditEntry, AuditEvent, ClusterRecord, Name, NodeId, StopId, StopKind, UnixMillis};

use super::whole::Holder;
use crate::time::DAY;

/// The time after which destruction receipts are overdue: a day until the next KEK rotation, and two for a daily point.
/// The page of `warifu-report-v3` shows it, so another value needs another format.
pub const ERASURE_MILLIS_MAX: u64 = 3 * DAY;

/// The revocation or the destruction of one key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ending {
    pub kind: EndingKind,
    pub holder: Holder,
    /// The earliest time at which a node acted on it.
    pub at: UnixMillis,
    /// Empty if the policy destroyed the key, or if the order was not kept.
    pub officers: Vec<Name>,
    /// The stop that the receipts name.
    pub stop: Option<StopId>,
    /// The first receipt of each node, the earliest first.
    pub receipts: Vec<SiteReceipt>,
    /// The receipts that end all signing: n − t + 1 + max(1, f).
    pub receipts_needed: usize,
    /// The first destruction receipt of each node, the earliest first.
    pub erasures: Vec<Erasure>,
    /// The nodes that owe a destruction receipt: those that were in the roster then and still are.
    pub erasures_owed: BTreeSet<NodeId>,
    /// Partial signatures that a node issued after its own receipt.
    pub late_signatures: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EndingKind {
    Revocation,
    Destruction,
}

/// A node's statement that it starts no signature from a time on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SiteReceipt {
    pub node: NodeId,
    pub at: UnixMillis,
    /// The position of the receipt in the node's audit log.
    pub position: u64,
}

/// A node's statement that none of its shares of a key can be read again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Erasure {
    pub node: NodeId,
    pub at: UnixMillis,
    /// The position of the receipt in the node's audit log.
    pub position: u64,
    /// True if a token destroyed the key-encryption key.
    pub proved: bool,
}

impl EndingKind {
    /// Returns the kind of the order that causes it.
    #[must_use]
    pub const fn order_kind(self) -> &'static str {
        match self {
            Self::Revocation => "credential-revoked",
            Self::Destruction => "credential-destroyed",
        }
    }

    const fn stop_kind(self) -> StopKind {
        match self {
            Self::Revocation => StopKind::Revoke,
            Self::Destruction => StopKind::Destroy,
        }
    }
}

impl Ending {
    /// Assembles an ending from all entries about one credential, each with its node, its position and the officers of
    /// its order. `cluster_at` returns the cluster as it was at a time. Returns `None` if no entry is about this kind.
    pub fn assemble<'a, 'c>(
        kind: EndingKind,
        holder: Holder,
        entries: impl IntoIterator<Item = (NodeId, u64, &'a AuditEntry, &'a [Name])>,
        cluster_at: impl Fn(UnixMillis) -> &'c ClusterRecord,
    ) -> Option<Self> {
        let mut entries: Vec<_> = entries.into_iter().collect();
        entries.sort_by_key(|(node, _, entry, _)| (entry.at, *node));
        let is_destruction = kind == EndingKind::Destruction;
        let (mut times, mut approved, mut stop) = (Vec::new(), Vec::new(), None);
        let (mut receipts, mut erasures) = (Vec::<SiteReceipt>::new(), Vec::<Erasure>::new());
        for (node, position, entry, officers) in entries {
            match &entry.event {
                AuditEvent::EntryApplied { kind: applied, refusal: None, .. } if applied == kind.order_kind() => {
                    if approved.is_empty() {
                        approved = officers.to_vec();
                    }
                    times.push(entry.at.plus(ENTRY_LAG_MILLIS));
                    continue;
                }
                AuditEvent::ReceiptGiven { receipt } if receipt.kind == kind.stop_kind() => {
                    stop.get_or_insert(receipt.stop);
                    times.push(receipt.held_since);
                    if receipts.iter().all(|known| known.node != node) {
                        receipts.push(SiteReceipt { node, at: receipt.held_since, position });
                    }
                }
                AuditEvent::GoneGiven { gone } if is_destruction => {
                    if erasures.iter().all(|known| known.node != node) {
                        erasures.push(Erasure { node, at: gone.at, position, proved: gone.proves_destruction });
                    }
                }
                AuditEvent::SharesDeleted { .. } if is_destruction => {}
                _ => continue,
            }
            times.push(entry.at);
        }
        let at = times.into_iter().min()?;
        receipts.sort_by_key(|receipt| receipt.at);
        let (then, now) = (cluster_at(at), cluster_at(UnixMillis(u64::MAX)));
        let owes = |node: &NodeId| is_destruction && now.node(*node).is_some();
        Some(Self {
            kind,
            holder,
            at,
            officers: approved,
            stop,
            receipts,
            receipts_needed: then.stop_quorum(),
            erasures,
            erasures_owed: then.node_ids().into_iter().filter(owes).collect(),
            late_signatures: 0,
        })
    }

    /// Returns true if a node that logged a partial signature at this position and time had given its receipt before.
    #[must_use]
    pub fn is_late(&self, node: NodeId, position: u64, at: UnixMillis) -> bool {
        self.receipts.iter().any(|receipt| receipt.node == node && receipt.position < position && receipt.at < at)
    }

    /// Returns the deadline of a destruction's receipts.
    pub(crate) fn due(&self) -> Option<UnixMillis> {
        (self.kind == EndingKind::Destruction).then(|| self.at.plus(ERASURE_MILLIS_MAX))
    }

    /// Returns the time that it took: until enough receipts for a revocation, and until the last destruction receipt
    /// for a destruction. `None` while receipts are missing.
    #[must_use]
    pub fn took_millis(&self) -> Option<u64> {
        let has_attested = |node: &NodeId| self.erasures.iter().any(|erasure| erasure.node == *node);
        let end = match self.kind {
            EndingKind::Revocation => self.receipts.get(self.receipts_needed.checked_sub(1)?)?.at,
            EndingKind::Destruction if self.erasures_owed.iter().all(has_attested) => {
                let owed = self.erasures.iter().filter(|erasure| self.erasures_owed.contains(&erasure.node));
                owed.map(|erasure| erasure.at).max()?
            }
            EndingKind::Destruction => return None,
        };
        Some(end.0.saturating_sub(self.at.0))
    }
}
