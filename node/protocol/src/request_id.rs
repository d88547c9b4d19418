//! The id by which one document or login is found in the logs of an agent, a coordinator and the nodes.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::canonical::sha256;
use crate::{Request, SessionId};

/// A request that takes this long is logged at the default level, as a failed one is.
pub const SLOW_REQUEST: Duration = Duration::from_secs(1);

/// Each party derives it from the request itself. It thus stays the same in a batch, in a repetition and at another
/// coordinator, and it names nobody.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct RequestId([u8; 8]);

impl RequestId {
    #[must_use]
    pub fn of_document(request: &Request) -> Self {
        Self::of(&[request.session.as_ref(), &request.seq.to_be_bytes()].concat())
    }

    #[must_use]
    pub fn of_login(session: SessionId) -> Self {
        Self::of(session.as_ref())
    }

    fn of(bytes: &[u8]) -> Self {
        Self(*sha256(bytes).first_chunk().expect("a hash has more than eight bytes"))
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl From<RequestId> for String {
    fn from(id: RequestId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for RequestId {
    type Error = hex::FromHexError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        hex::FromHex::from_hex(text).map(Self)
    }
}
