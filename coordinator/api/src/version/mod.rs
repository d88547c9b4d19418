//! Versions of the interface, and the rules for adding a field or value to a response.
//!
//! Clients of the first release refuse a response with an unknown field or value. The coordinator therefore sends
//! additions only to clients that ask for them with the header [`API_VERSION_HEADER`]. Without the header, the response
//! has exactly the form of the first release. [`ApiClient`](crate::ApiClient) always asks for [`INTERFACE_VERSION`] and
//! ignores what it does not know. New paths, new optional request fields and new problem codes need no new version.
//!
//! **A new response field** is an `Option` that is omitted when absent, and the handler sets it for clients that know
//! its version. Its doc comment names that version, because the comment becomes the description at `/openapi.json`.
//! Types of `warifu_protocol` are also sent between nodes and never gain a field, so new fields go beside them in the
//! response. **A new value** of a closed set goes to clients that know its version; the others get the nearest value
//! that they know.
//!
//! A released Rust type gains a field or variant only if it is `#[non_exhaustive]`. Otherwise the addition gets a path
//! or a type of its own. This includes the types of `warifu_protocol` that callers meet, which `tests/released_types.rs`
//! guards.
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use warifu_api::InterfaceVersion;
//!
//! #[derive(Serialize, Deserialize)]
//! struct VersionAnswer {
//!     version: u64,
//!     /// When that was. Since interface version 2.
//!     #[serde(default, skip_serializing_if = "Option::is_none")]
//!     changed: Option<u64>,
//! }
//!
//! // In the coordinator a handler has `Extension(version): Extension<InterfaceVersion>` among its arguments.
//! fn answer(version: InterfaceVersion) -> VersionAnswer {
//!     VersionAnswer { version: 4, changed: (version >= InterfaceVersion::V2).then_some(1_767_225_600_000) }
//! }
//!
//! assert_eq!(serde_json::to_string(&answer(InterfaceVersion::V1))?, r#"{"version":4}"#);
//! assert_eq!(serde_json::to_string(&answer(InterfaceVersion::V2))?, r#"{"version":4,"changed":1767225600000}"#);
//! # Ok::<(), serde_json::Error>(())
//! ```

mod closed;

pub use closed::{API_VERSION, ApiVersion};
use http::HeaderValue;

/// The header with which a client asks for a version of the interface, a number from 1. The response names the version
/// that it uses. Without the header the version is 1. A client that asks for a later version than the coordinator knows
/// gets the coordinator's newest.
pub const API_VERSION_HEADER: &str = "warifu-api-version";

/// The newest version, which [`ApiClient`](crate::ApiClient) asks for.
pub const INTERFACE_VERSION: InterfaceVersion = InterfaceVersion::V5;

/// A version of the interface. Later ones are greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum InterfaceVersion {
    /// The version of the first release.
    V1,
    /// Responses may have more fields and values than in the first release.
    V2,
    /// Responses may have more fields and values than in the second release.
    V3,
    /// Responses may have more fields and values than in the third release.
    V4,
    /// Responses may have more fields and values than in the fourth release.
    V5,
}

impl InterfaceVersion {
    /// Returns the version for this header value, or `None` if the value is not a number from 1.
    #[must_use]
    pub fn asked_for(header: &HeaderValue) -> Option<Self> {
        let digits = header.to_str().ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()))?;
        match digits.trim_start_matches('0') {
            "" => None,
            "1" => Some(Self::V1),
            "2" => Some(Self::V2),
            "3" => Some(Self::V3),
            "4" => Some(Self::V4),
            _ => Some(Self::V5),
        }
    }

    /// Returns the version of the node protocol that introduced the same features.
    #[must_use]
    pub const fn in_frames(self) -> u8 {
        match self {
            Self::V1 => 1,
            Self::V2 => 2,
            Self::V3 => 3,
            Self::V4 => 4,
            Self::V5 => 5,
        }
    }

    /// Its number in the header.
    #[must_use]
    pub const fn number(self) -> u16 {
        match self {
            Self::V1 => 1,
            Self::V2 => 2,
            Self::V3 => 3,
            Self::V4 => 4,
            Self::V5 => 5,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_gets_the_version_that_it_asks_for_or_the_newest_that_is_known() {
        let table = [
            ("1", Some(InterfaceVersion::V1)),
            ("2", Some(InterfaceVersion::V2)),
            ("02", Some(InterfaceVersion::V2)),
            ("3", Some(InterfaceVersion::V3)),
            ("4", Some(InterfaceVersion::V4)),
            ("5", Some(InterfaceVersion::V5)),
            ("6", Some(InterfaceVersion::V5)),
            ("99999999999999999999999", Some(InterfaceVersion::V5)),
            ("0", None),
            ("", None),
            ("-1", None),
            ("+2", None),
            ("2.0", None),
            ("2, 2", None),
            ("v2", None),
            ("２", None),
        ];
        for (value, expected) in table {
            assert_eq!(
                InterfaceVersion::asked_for(&HeaderValue::from_bytes(value.as_bytes()).expect("a header")),
                expected,
                "{value:?}"
            );
        }
        for (asked, given) in [(1, 1), (2, 2), (3, 3), (4, 3), (5, 3)] {
            assert_eq!(ApiVersion::asked_for(&HeaderValue::from(asked)).map(ApiVersion::number), Some(given));
        }
        for version in [
            InterfaceVersion::V1,
            InterfaceVersion::V2,
            InterfaceVersion::V3,
            InterfaceVersion::V4,
            InterfaceVersion::V5,
        ] {
            assert_eq!(InterfaceVersion::asked_for(&HeaderValue::from(version.number())), Some(version));
        }
        assert_eq!(
            InterfaceVersion::asked_for(&HeaderValue::from(INTERFACE_VERSION.number() + 1)),
            Some(InterfaceVersion::V5)
        );
    }
}
