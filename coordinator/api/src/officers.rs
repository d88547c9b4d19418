//! The officers of a cluster.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::{OfficerEntry, Policy};

/// The officers and the policy as the coordinator knows them. This response is not signed; the roster's orders are the
/// proof.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct OfficersAnswer {
    /// Everybody who may approve orders.
    pub officers: Vec<OfficerEntry>,
    /// The policy, with the approvals that each class of order needs.
    pub policy: Policy,
}
