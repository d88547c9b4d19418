//! The queue of RSA keys that the nodes generate together.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use warifu_protocol::generation::{AbandonedKeys, VoidAttempts, WaitingKeys};
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId, Order, Sha256, UnixMillis};

/// The counters of the queue, and the open attempts.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct GenerationRecord {
    pub queued: u32,
    /// Those of the queued keys that have 3072 bits.
    pub queued_3072: u32,
    pub generated: u64,
    /// The counted attempts that were void, for each queued key that has had one.
    pub failures: BTreeMap<CredentialId, u8>,
    /// They are for different keys, in the order of their epochs.
    pub attempts: Vec<GenerationAttempt>,
    /// The nodes that had no room for further attempts when they last joined one.
    pub busy: BTreeSet<NodeId>,
    pub void: Option<VoidAttempts>,
    /// The cluster's latest epoch when the last pause began. Attempts up to it were open then, and share that pause.
    pub paused_in: Option<Epoch>,
    pub abandoned: Option<AbandonedKeys>,
    pub pace: GenerationPace,
}

impl GenerationRecord {
    /// Returns the highest number of void attempts that count against one queued key.
    #[must_use]
    pub fn failed_attempts(&self) -> u8 {
        self.failures.values().copied().max().unwrap_or(0)
    }

    /// Returns the time that the queued keys will take, or `None` if there are none or too few have been generated.
    #[must_use]
    pub fn millis_left(&self) -> Option<u64> {
        let shorter = u64::from(self.queued.saturating_sub(self.queued_3072));
        let work = shorter + u64::from(self.queued_3072) * GenerationPace::work_for(3072);
        self.pace.millis_for(work).filter(|_| self.queued > 0)
    }

    /// Returns the open attempt at this key.
    #[must_use]
    pub fn attempt_at(&self, key: CredentialId) -> Option<&GenerationAttempt> {
        self.attempts.iter().find(|attempt| attempt.credential == key)
    }
}

/// The time that the latest keys took. Pauses and waits for absent nodes are no part of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct GenerationPace {
    keys: u32,
    /// The work for those keys, in RSA-2048 keys.
    work: u64,
    millis: u64,
    /// The time of the last key, or of the last start while no attempt was open.
    pub counted_until: Option<UnixMillis>,
}

impl GenerationPace {
    /// The work for a key is random, so fewer keys say too little.
    const KEYS_MIN: u32 = 4;
    /// At this number, the earlier keys lose half of their weight.
    const KEYS_MAX: u32 = 256;

    pub(in crate::registry) fn note_key(&mut self, bits: u16, now: UnixMillis) {
        let Some(since) = self.counted_until.replace(now) else { return };
        self.keys += 1;
        self.work += Self::work_for(bits);
        self.millis = self.millis.saturating_add(now.0.saturating_sub(since.0));
        if self.keys == Self::KEYS_MAX {
            (self.keys, self.work, self.millis) = (self.keys / 2, self.work / 2, self.millis / 2);
        }
    }

    fn millis_for(self, work: u64) -> Option<u64> {
        self.millis.saturating_mul(work).checked_div(self.work).filter(|_| self.keys >= Self::KEYS_MIN)
    }

    /// The benchmarks give a factor of about four between the sizes.
    const fn work_for(bits: u16) -> u64 {
        if bits > 2048 { 4 } else { 1 }
    }
}

/// An order with keys that are still to be generated.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct QueuedOrder {
    /// It keeps its approvals, so that each node can verify them itself.
    pub order: Order,
    /// At least one, in the order's sequence.
    pub left: Vec<CredentialId>,
}

impl QueuedOrder {
    pub(in crate::registry) fn is_for_3072_bits(&self) -> bool {
        self.order.body.command.generated_bits() == Some(3072)
    }
}

/// The summary of the orders that wait for a new approval. It exists only while there are any.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Redrafts {
    pub keys: WaitingKeys,
    /// The orders are written again after this time.
    pub not_after: UnixMillis,
}

/// An attempt at one key of the queue. Its members are the roster.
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
