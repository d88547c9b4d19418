//! RSA keys that the nodes generate together.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::CredentialId;
use warifu_protocol::generation::{GenerationStatus, OriginProof};

/// The queue of keys, as one node reports it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct GenerationAnswer {
    /// Absent if no node is confirmed.
    pub status: Option<GenerationStatus>,
    /// An estimate of the time until the queue is empty, at the pace of the latest keys. It is absent while the queue is
    /// empty or held up, and until the cluster has generated four keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<u64>,
}

/// A request for proofs of origin.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OriginsBody {
    /// At most 100 key handles. The handle of a credential's first key is the credential's identifier.
    pub credentials: Vec<CredentialId>,
}

/// Proofs of origin. The client verifies them itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct OriginsAnswer {
    /// Dealt, imported and Ed25519 keys have none.
    pub proofs: Vec<OriginProof>,
}
