//! The inbox of orders that wait for approvals or consents.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A node reports that the log has a change to the inbox. Read the orders to see what f + 1 nodes agree on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct InboxChanged {
    /// Log index of the change; absent if the inbox had it already.
    pub index: Option<u64>,
}
