//! Next and former keys.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::{KeyDestructionReceipt, NodeSigned};

/// The query string of a request for a CSR.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CsrQuery {
    /// True for the CSR of the next key.
    pub next: bool,
}

/// The receipts for one destroyed key. The client verifies them itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct KeyReceiptsAnswer {
    /// A node is missing if it has not shredded the key yet, or does not respond.
    pub receipts: Vec<NodeSigned<KeyDestructionReceipt>>,
}
