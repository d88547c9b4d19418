//! The on-disk record of a stop.

use serde::{Deserialize, Serialize};
use warifu_protocol::wire::StopAnswer;
use warifu_protocol::{AuditEvent, NodeSigned, Receipt, StopCommand, UnixMillis};

/// This node's record of one stop.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HoldRecord {
    /// The stop.
    pub stop: StopCommand,
    /// The time since which this node has enforced it.
    pub held_since: UnixMillis,
    /// Whether the state knew its object then.
    pub known: bool,
    /// The receipt, once one was given.
    pub receipt: Option<NodeSigned<Receipt>>,
    /// How the hold ended, or `None` while it is in force.
    pub ended: Option<HoldEnd>,
}

/// The reason why a hold ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum HoldEnd {
    /// The entry at this index stops the object.
    Logged(u64),
    /// The stop had valid approvals, but the state at this index had nothing for it to stop.
    Refused(u64),
    /// The stop has expired, and its object never appeared in the state.
    Expired,
}

impl HoldRecord {
    /// Returns the new record of a stop, given its previous record `found`, and the audit events for it. An earlier
    /// receipt is kept.
    #[must_use]
    pub fn keep(found: Option<Self>, fresh: &Self) -> (Self, Vec<AuditEvent>) {
        let was_open = found.as_ref().is_some_and(|record| record.ended.is_none());
        let (kept, gives_receipt) = match found {
            // After a refusal or an expiry the node no longer enforced the stop, so the earlier receipt would be
            // untrue.
            Some(mut kept) if !matches!(kept.ended, Some(HoldEnd::Refused(_) | HoldEnd::Expired)) => {
                let is_new = kept.receipt.is_none();
                if is_new {
                    kept.receipt.clone_from(&fresh.receipt);
                }
                (kept, is_new)
            }
            Some(_) | None => (fresh.clone(), true),
        };
        let object = fresh.stop.target().map(|(object, _)| object).filter(|_| kept.ended.is_none() && !was_open);
        let held = object.map(|object| AuditEvent::StopHeld { stop: fresh.stop.id(), object });
        let given = fresh.receipt.as_ref().filter(|_| gives_receipt);
        let given = given.map(|receipt| AuditEvent::ReceiptGiven { receipt: receipt.body.clone() });
        (kept, held.into_iter().chain(given).collect())
    }

    /// Returns the response to the stop, to be sent once this record is on disk.
    #[must_use]
    pub fn into_answer(self) -> StopAnswer {
        self.receipt.map_or(StopAnswer::Unconfirmed, StopAnswer::Obeyed)
    }
}

impl HoldEnd {
    /// The log entry that ended it.
    #[must_use]
    pub const fn index(self) -> Option<u64> {
        match self {
            Self::Logged(index) | Self::Refused(index) => Some(index),
            Self::Expired => None,
        }
    }
}
