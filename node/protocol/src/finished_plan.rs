//! The short form of a finished recovery plan, which stops the machines that the recovery has retired.
//!
//! A plan's file can be huge and names holders. These types have only its digest, the roster chain and signatures.

use serde::{Deserialize, Serialize};

use crate::{Consent, NodeSigned, Order, Sha256};

/// The number of recoveries that a cluster can have. Further proofs in a node's reply are dropped.
pub const PLANS_MAX: usize = u8::MAX as usize;
/// The identifier of a plan's first replacement begins with this, so that the roster chain counts the recoveries.
pub const RECOVERY_MARK: &[u8] = b"recovery";

/// Returns true for the first of the replacements by which a recovery retires every store.
#[must_use]
pub fn begins_recovery(order: &Order) -> bool {
    order.body.id.as_bytes().starts_with(RECOVERY_MARK)
}

/// The proof that some replacements in a roster chain are those of a finished recovery plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PlanProof {
    /// The digest of the plan.
    pub plan: Sha256,
    /// The number of orders before its first replacement.
    pub revision: u64,
    /// Each named site's consent to the plan as a whole, signed with the key that the plan retires.
    pub consents: Vec<NodeSigned<Consent>>,
}

/// A finished recovery plan, which anybody with the genesis can verify.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct FinishedPlan {
    pub proof: PlanProof,
    /// The roster chain up to the plan's last replacement.
    pub orders: Vec<Order>,
    /// The consents to the replacements in that chain.
    pub consents: Vec<NodeSigned<Consent>>,
}

impl FinishedPlan {
    /// Returns true if the chain of these orders has the plan's replacements.
    #[must_use]
    pub fn is_in(&self, chain: &[Order]) -> bool {
        self.orders.len() <= chain.len() && self.orders.iter().zip(chain).all(|(own, other)| own.body == other.body)
    }
}
