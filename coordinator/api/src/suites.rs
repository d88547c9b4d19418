//! The state of each signature suite, as the status shows it.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::health::KeyAlgorithm;

/// The readiness of one suite. RSA keys of all lengths count as one suite.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct SuiteReport {
    /// `rsa` or `ed25519`.
    pub suite: String,
    /// Keys in use; absent while they are not counted. Without keys, the report describes a key that all nodes hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// Keys that cannot sign now.
    pub keys_unable: u64,
    /// The number of further nodes, whichever they are, that can fail while every key can still sign.
    pub reserve: u64,
    /// The reasons why no key of this suite can sign; empty if some can.
    pub reasons: Vec<String>,
}

/// One line, without the reasons.
impl fmt::Display for SuiteReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match [KeyAlgorithm::Rsa, KeyAlgorithm::Ed25519].into_iter().find(|known| known.label() == self.suite) {
            Some(known) => write!(f, "{known} keys")?,
            None => write!(f, "{} keys", self.suite.escape_debug())?,
        }
        match self.keys {
            Some(keys) => write!(f, " ({keys} in use): ")?,
            None => f.write_str(" (not counted): ")?,
        }
        match (self.reasons.is_empty(), self.keys_unable, self.reserve) {
            (false, _, _) => f.write_str("CANNOT SIGN"),
            (true, unable @ 1.., _) => write!(f, "{unable} CANNOT SIGN"),
            (true, 0, 0) => f.write_str("can sign; NO RESERVE, no further node may be lost"),
            (true, 0, 1) => f.write_str("can sign; 1 more node can be lost"),
            (true, 0, reserve) => write!(f, "can sign; {reserve} more nodes can be lost"),
        }
    }
}
