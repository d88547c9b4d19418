//! The state of each signature suite, as the status shows it.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::health::KeyAlgorithm;

/// What a document of one suite would meet now. RSA keys of all lengths count as one suite.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct SuiteReport {
    /// `rsa` or `ed25519`.
    pub suite: String,
    /// Keys in use; absent while they are not counted. Without keys the report is about one that all sites hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// Keys that cannot sign now.
    pub keys_unable: u64,
    /// How many more sites can be lost, whichever they are, before a key cannot sign.
    pub reserve: u64,
    /// Why no key of this suite can sign; empty if some can.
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
            (true, 0, 0) => f.write_str("can sign; NO RESERVE, no further site may be lost"),
            (true, 0, 1) => f.write_str("can sign; 1 more site can be lost"),
            (true, 0, reserve) => write!(f, "can sign; {reserve} more sites can be lost"),
        }
    }
}
