//! Finished recovery plans, which desks carry from the recovered cluster to machines that it has retired.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::{NodeId, PlanProof};

use crate::facts::FactsFailure;

/// The proofs that the nodes have of the recoveries in the roster chain.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct PlansAnswer {
    /// The client verifies each against the chain.
    pub proofs: Vec<PlanProof>,
}

/// The result of showing a plan, on the coordinator's word.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PlanShown {
    /// True if the coordinator's chain has the plan's replacements. No node was asked then.
    pub has_plan: bool,
    /// The nodes that have stopped for good.
    pub stopped: Vec<NodeId>,
    /// The other nodes.
    pub failures: Vec<FactsFailure>,
}
