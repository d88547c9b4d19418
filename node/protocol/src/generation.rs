//! RSA keys that the nodes generate together: their log entries, messages and proofs of origin.
//! `node/threshold/README.md` describes the protocol.

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_RSA_GENERATION, sha256};
use crate::{
    Blob, CredentialId, Epoch, NodeId, NodeSigned, NodeStatement, Order, OrderBody, OrderCommand, OrderId, Sha256,
    UnixMillis,
};

/// Keys in one order. Each proof of origin contains its order, so a longer list becomes several orders.
pub const ORDER_KEYS_MAX: usize = 16;
/// Keys in the queue: days of work for idle sites. Further orders are refused, or wait in the inbox.
pub const QUEUE_KEYS_MAX: u32 = 10_000;
/// Further room for [single orders](OrderBody::is_single), so that lists cannot lock them out.
pub const SINGLE_KEYS_RESERVE: u32 = 1_000;
/// Counted attempts for one key, after which its credential is deleted. Each lets liars choose among more keys.
pub const ATTEMPTS_MAX: u8 = 8;
/// Attempts that are open at once, so that a site computes for one key while it waits for the messages of the others.
pub const OPEN_ATTEMPTS_MAX: usize = 4;
/// Proofs in one request. So many of the largest fit a frame.
pub const PROOFS_ASKED_MAX: usize = 100;

/// The version of the log from which this program generates keys. Below it, a node may run 0.5.0, whose messages differ.
pub const GENERATION_SINCE: u16 = 6;

/// Ends the identifier of a single order. A random identifier has it once in 2^24.
const SINGLE: [u8; 3] = *b"one";

impl OrderBody {
    /// Marks an order for one generated key as no part of a list, and leaves any other order as it is. The number of keys
    /// cannot tell that, because a list becomes several orders.
    #[must_use]
    pub fn single(self) -> Self {
        if self.generated_keys().len() != 1 {
            return self;
        }
        let mut id = *self.id.as_bytes();
        id[OrderId::LEN - SINGLE.len()..].copy_from_slice(&SINGLE);
        Self { id: OrderId::new(id), ..self }
    }

    /// Returns true if its key is generated before those of lists.
    #[must_use]
    pub fn is_single(&self) -> bool {
        self.id.as_bytes().ends_with(&SINGLE) && self.generated_keys().len() == 1
    }

    /// Returns the handles of the RSA keys, first or next, that it asks the sites to generate.
    #[must_use]
    pub fn generated_keys(&self) -> Vec<CredentialId> {
        if let OrderCommand::GenerateRsaKeys { enrolments, .. } = &self.command {
            return enrolments.iter().map(|one| one.credential).collect();
        }
        self.command.next_keys().iter().map(|one| one.key).collect()
    }
}

/// The keys that were in the queue when the nodes changed, and wait for a new approval.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct WaitingKeys {
    pub count: u32,
    /// The batch of their orders in the inbox; absent while the roster cannot generate keys.
    pub batch: Option<Sha256>,
}

/// A node's log entry about one attempt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RsaGeneration {
    /// The epoch of the attempt. No other attempt, refresh or dealing has it.
    pub epoch: Epoch,
    pub step: GenerationStep,
}

impl NodeStatement for RsaGeneration {
    const TAG: &'static str = TAG_RSA_GENERATION;
}

/// The logged steps of an attempt. None holds a secret.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum GenerationStep {
    /// Opens an attempt for the next key of the queue.
    Start,
    /// The node has verified the order and recorded the epoch.
    Join,
    /// The node's own run gave this key, and it has read its shares back from disk.
    Confirm {
        /// The hash of cluster, order, credential, epoch, key size, threshold and members.
        context: Sha256,
        /// The public part of the key, encoded as for a dealing.
        key: Blob,
    },
    /// Makes the attempt void. The suspects are hints, because a liar can accuse anybody.
    Abort { cause: GenerationFailure, suspects: Vec<NodeId> },
    /// Makes the attempt void, once its deadline has passed by the log's time.
    Overdue,
    /// As [`Self::Join`], from a node that signs or has a slow link. No further key of a list starts beside this one.
    JoinBusy,
}

impl GenerationStep {
    /// Its name in audit entries and metrics.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Start => "rsa-generation-started",
            Self::Join | Self::JoinBusy => "rsa-generation-joined",
            Self::Confirm { .. } => "rsa-generation-confirmed",
            Self::Abort { .. } => "rsa-generation-aborted",
            Self::Overdue => "rsa-generation-overdue",
        }
    }
}

/// The cause of a void attempt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum GenerationFailure {
    /// A node restarted, or was not confirmed for a while.
    Interrupted,
    /// A node cannot write its store or its archive.
    Storage,
    /// A node's state does not show an attempt that officers ordered for its roster.
    Unordered,
    /// A node's message did not arrive.
    Silence,
    /// A check of the protocol failed, or the nodes confirmed different keys.
    CheckFailed,
    /// A node did not join or confirm in time.
    Overdue,
}

impl GenerationFailure {
    /// Its name in JSON, metrics and the runbook.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Interrupted => "interrupted",
            Self::Storage => "storage",
            Self::Unordered => "unordered",
            Self::Silence => "silence",
            Self::CheckFailed => "check-failed",
            Self::Overdue => "overdue",
        }
    }

    /// Returns true if a node's restart or absence explains it. Sound nodes cause these until [`GENERATION_SINCE`].
    #[must_use]
    pub const fn is_absence(self) -> bool {
        matches!(self, Self::Interrupted | Self::Silence | Self::Overdue)
    }
}

/// One node's message to another in one round. Only the seeds are secret, and they are sealed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RoundMessage {
    pub epoch: Epoch,
    /// Counted from 0.
    pub round: u32,
    pub body: Blob,
}

/// The void attempts since the last key. Attempts that were open together count once.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct VoidAttempts {
    pub count: u32,
    /// The cause of the latest.
    pub cause: GenerationFailure,
    /// The node that logged it.
    pub reported_by: NodeId,
    /// The nodes that it names. They are hints.
    pub suspects: Vec<NodeId>,
    /// No attempt starts before this time.
    pub paused_until: UnixMillis,
}

/// Keys that left the queue without being generated. Their holders must be enrolled again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct AbandonedKeys {
    /// Their number, counted from the last day without any.
    pub count: u32,
    /// The time at which the latest was abandoned.
    pub at: UnixMillis,
}

/// The queue of keys as one node sees it. It is for display only.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct GenerationStatus {
    /// Keys that are ordered and not generated yet.
    pub queued: u32,
    /// Keys that the cluster has generated in its life.
    pub generated: u64,
    /// The highest number of void attempts that count against one key. Its credential is deleted after 8.
    pub failed_attempts: u8,
    /// The batches of candidates that the oldest open attempt has begun; absent if none is open.
    pub batches: Option<u32>,
    /// The nodes that do not respond or are not confirmed. No attempt starts without them.
    pub away: Vec<NodeId>,
    /// True if the next attempt waits for refreshes.
    pub waits_for_refreshes: bool,
    pub void: Option<VoidAttempts>,
    /// Keys that were abandoned within the last day.
    pub abandoned: Option<AbandonedKeys>,
}

impl GenerationStatus {
    /// Returns true if keys are queued, and neither an absent node nor a void attempt holds them up.
    #[must_use]
    pub const fn is_running(&self) -> bool {
        self.queued > 0 && self.away.is_empty() && self.void.is_none()
    }
}

/// The evidence that all nodes generated a credential's key together, on the officers' order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OriginProof {
    pub order: Order,
    pub credential: CredentialId,
    pub epoch: Epoch,
    /// The public part of the key.
    pub key: Blob,
    /// Each member's signature on its confirmation, in ascending order of the nodes.
    pub signatures: Vec<Blob>,
}

impl OriginProof {
    /// Encodes the proof as the archive keeps it.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("a proof has no sequence of unknown length")
    }

    /// The hash by which the registry knows the proof.
    #[must_use]
    pub fn digest(&self) -> Sha256 {
        Sha256::new(sha256(&self.encode()))
    }

    /// Rebuilds the log entry with which a node confirmed the key.
    #[must_use]
    pub fn confirmation(&self, context: Sha256, node: NodeId, signature: &Blob) -> NodeSigned<RsaGeneration> {
        let step = GenerationStep::Confirm { context, key: self.key.clone() };
        NodeSigned { node, body: RsaGeneration { epoch: self.epoch, step }, signature: signature.clone() }
    }
}
