//! The messages with which nodes cosign checkpoints of each other's audit logs (C2SP `tlog-witness`).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Checkpoint, ClusterRecord, NodeId, PublicKey, Sha256, UnixMillis};

/// The audit log of one store. A node whose store is replaced begins a new log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LogId {
    pub node: NodeId,
    /// The number of stores that the node had before this one.
    pub store: u32,
}

/// A checkpoint that enough other nodes have cosigned.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CosignedCheckpoint {
    pub log: LogId,
    pub checkpoint: Checkpoint,
    /// The signed note with the cosignatures. The other fields only repeat its text.
    pub note: String,
}

/// The way in which a log fails to continue a checkpoint that its node signed earlier.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum LogFault {
    /// The log has fewer entries than before.
    Cut,
    /// The log does not begin with the entries that it had before.
    Rewritten,
}

/// A node's request that a witness cosign a checkpoint of the node's own log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckpointOffer {
    /// The size of the checkpoint that the witness cosigned last; 0 if the node does not know it.
    pub old: u64,
    /// The consistency proof from that size.
    pub proof: Vec<Sha256>,
    /// The checkpoint as a note that only the node has signed.
    pub note: String,
}

/// A witness's response to an offer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum WitnessAnswer {
    /// The witness has stored the checkpoint. The text is the signature line to append to the note.
    Cosigned(String),
    /// The witness cosigned another size last. The text is that note, from which the node must prove its log.
    Conflict(String),
    /// The witness has found that the log does not continue, and never cosigns it again.
    Broken(LogFault),
}

/// A witness's knowledge of another node's log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct WitnessedLog {
    pub log: LogId,
    /// The size of the checkpoint that the witness cosigned last.
    pub size: u64,
    /// The time of that cosignature.
    pub at: UnixMillis,
    /// Set if a later checkpoint did not continue that one.
    pub broken: Option<LogFault>,
}

impl ClusterRecord {
    /// Returns the log of a node's current store.
    #[must_use]
    pub fn log_of(&self, node: NodeId) -> LogId {
        LogId { node, store: self.store_number(node) }
    }

    /// Returns the key that signs a log's checkpoints, also if its store was replaced or its node removed.
    #[must_use]
    pub fn log_key(&self, log: LogId) -> Option<PublicKey> {
        let earlier = self.retired.iter().filter(|retired| retired.id == log.node).map(|retired| retired.identity);
        earlier.chain(self.node(log.node).map(|node| node.identity)).nth(usize::try_from(log.store).ok()?)
    }

    /// Returns how many other nodes must cosign a checkpoint. With the log's own node they are more than f.
    #[must_use]
    pub fn witnesses_needed(&self) -> usize {
        usize::from(self.liars.max(1))
    }
}

impl LogFault {
    /// Returns the name of the fault in metrics and messages.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Cut => "cut",
            Self::Rewritten => "rewritten",
        }
    }
}

impl fmt::Display for LogFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.label())
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.store {
            0 => write!(f, "node {}", self.node),
            store => write!(f, "node {} (store {store})", self.node),
        }
    }
}
