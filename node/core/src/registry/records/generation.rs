//! The queue of RSA keys that the nodes generate together.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warifu_protocol::generation::{AbandonedKeys, VoidAttempts, WaitingKeys};
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId, Order, Sha256, UnixMillis};

/// The counters of the queue, and the open attempt.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct GenerationRecord {
    pub queued: u32,
    pub generated: u64,
    /// The counted attempts for the first key of the queue that were void.
    pub failed_attempts: u8,
    pub attempt: Option<GenerationAttempt>,
    pub void: Option<VoidAttempts>,
    pub abandoned: Option<AbandonedKeys>,
}

/// An order with keys that are still to be generated.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct QueuedOrder {
    /// It keeps its approvals, so that each node can verify them itself.
    pub order: Order,
    /// At least one, in the order's sequence.
    pub left: Vec<CredentialId>,
}

/// The summary of the orders that wait for a new approval. It exists only while there are any.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Redrafts {
    pub keys: WaitingKeys,
    /// The orders are written again after this time.
    pub not_after: UnixMillis,
}

/// An attempt at the first key of the queue. Its members are the roster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GenerationAttempt {
    pub epoch: Epoch,
    pub credential: CredentialId,
    /// The hash that every member must confirm.
    pub context: Sha256,
    /// The log index of its start.
    pub started: u64,
    pub deadline: UnixMillis,
    /// The protocol begins, and the attempt counts, when this is empty.
    pub not_joined: Vec<NodeId>,
    /// The public part of the key, from the first confirmation on.
    pub key: Option<Blob>,
    /// The signatures of the confirmations.
    pub confirmed: BTreeMap<NodeId, Blob>,
}
