//! Signed facts, and the consents that a client with a roster pin needs.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::facts::Answers;
use warifu_protocol::{Consent, ConsentRule, NodeId, NodeSigned, Sha256};

/// The nodes' answers to a query of facts. The client counts them itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct FactsAnswer {
    /// The answers of the nodes that gave one.
    pub signed: Vec<NodeSigned<Answers>>,
    /// The nodes that failed.
    pub failures: Vec<FactsFailure>,
}

/// A node that signed no answer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct FactsFailure {
    /// The node.
    pub node: NodeId,
    /// The cause.
    pub reason: String,
}

/// A page of the sites' consents to the replacements of stores.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RosterConsentsAnswer {
    /// Each consent names the digest of its order.
    pub consents: Vec<NodeSigned<Consent>>,
    /// The value of `after` for the next page; absent after the last.
    pub next: Option<u64>,
}

/// The consent rule, as the nodes report it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ConsentRuleAnswer {
    /// Absent until enough nodes report it.
    pub rule: Option<ConsentRule>,
}

/// The end of the roster chain that a coordinator follows. Nobody signs it: it only tells a client when to fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RosterHead {
    /// The number of orders since the genesis.
    pub revision: u64,
    /// The hash of the chain.
    pub chain: Sha256,
}
