//! Queries of the nodes' audit logs.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::audit_query::{AuditAnswer, SignedCall};
use warifu_protocol::{NodeId, NodeSigned};

/// A call for the coordinator to relay.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AuditBody {
    /// The call, which each node authorizes for itself.
    pub call: SignedCall,
    /// The nodes to ask.
    pub nodes: Vec<NodeId>,
}

/// The nodes' answers to a call. The client must verify each signature and the hash of the call, and treat every other
/// node as not heard.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuditAnswers {
    /// The answers, which include refusals.
    pub answers: Vec<NodeSigned<AuditAnswer>>,
    /// The nodes that did not answer.
    pub failures: Vec<AuditFailure>,
}

/// The coordinator's reason for a missing answer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuditFailure {
    /// The node that was asked.
    pub node: NodeId,
    /// The cause.
    pub reason: String,
}
