//! Versions of the interface: how an answer gets a new field or value.
//!
//! Programs of the first release refuse an answer with a field or a value that they do not know. What is new goes only
//! to callers that ask for it by the header [`API_VERSION_HEADER`]; without it the answer is the first release's, byte
//! for byte. [`ApiClient`](crate::ApiClient) always asks for [`API_VERSION`], and ignores what it does not know. New
//! paths, new optional fields of requests and new codes of problems need none of this.
//!
//! **A new field of an answer** is an option that is not written when it is absent, and the handler gives it to callers
//! that know its version. Its comment says so, since it becomes the description at `/openapi.json`. Types of
//! `warifu_protocol` also travel between sites and never get a field: what is new stands beside them in the answer. **A
//! new value** of a closed set is given to callers that know its version; the others get the nearest value that they
//! know.
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use warifu_api::ApiVersion;
//!
//! #[derive(Serialize, Deserialize)]
//! struct VersionAnswer {
//!     version: u64,
//!     /// When that was. Since interface version 2.
//!     #[serde(default, skip_serializing_if = "Option::is_none")]
//!     changed: Option<u64>,
//! }
//!
//! // In the coordinator a handler has `Extension(version): Extension<ApiVersion>` among its arguments.
//! fn answer(version: ApiVersion) -> VersionAnswer {
//!     VersionAnswer { version: 4, changed: (version >= ApiVersion::V2).then_some(1_767_225_600_000) }
//! }
//!
//! assert_eq!(serde_json::to_string(&answer(ApiVersion::V1))?, r#"{"version":4}"#);
//! assert_eq!(serde_json::to_string(&answer(ApiVersion::V2))?, r#"{"version":4,"changed":1767225600000}"#);
//! # Ok::<(), serde_json::Error>(())
//! ```

use http::HeaderValue;

/// Header by which a caller asks for a version of the interface, a number from 1; the answer names the version that it
/// was given. Without it the version is 1. Whoever asks for a later version than the coordinator knows gets the newest
/// that it knows.
pub const API_VERSION_HEADER: &str = "warifu-api-version";

/// The newest version, which [`ApiClient`](crate::ApiClient) asks for.
pub const API_VERSION: ApiVersion = ApiVersion::V3;

/// A version of the interface. Later ones are greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ApiVersion {
    /// The first release's.
    V1,
    /// Answers may have more fields and values than in the first release.
    V2,
    /// Answers may have more fields and values than in the second release.
    V3,
}

impl ApiVersion {
    /// The version for a caller whose header has this value; `None` if that is not a number from 1.
    #[must_use]
    pub fn asked_for(header: &HeaderValue) -> Option<Self> {
        let digits = header.to_str().ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()))?;
        match digits.trim_start_matches('0') {
            "" => None,
            "1" => Some(Self::V1),
            "2" => Some(Self::V2),
            _ => Some(Self::V3),
        }
    }

    /// The version of frames between the programs that has the same kinds of things: what came with a version is new to
    /// both.
    #[must_use]
    pub const fn in_frames(self) -> u8 {
        match self {
            Self::V1 => 1,
            Self::V2 => 2,
            Self::V3 => 3,
        }
    }

    /// Its number in the header.
    #[must_use]
    pub const fn number(self) -> u16 {
        match self {
            Self::V1 => 1,
            Self::V2 => 2,
            Self::V3 => 3,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_gets_the_version_that_it_asks_for_or_the_newest_that_is_known() {
        let table = [
            ("1", Some(ApiVersion::V1)),
            ("2", Some(ApiVersion::V2)),
            ("02", Some(ApiVersion::V2)),
            ("3", Some(ApiVersion::V3)),
            ("4", Some(ApiVersion::V3)),
            ("99999999999999999999999", Some(ApiVersion::V3)),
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
                ApiVersion::asked_for(&HeaderValue::from_bytes(value.as_bytes()).expect("a header")),
                expected,
                "{value:?}"
            );
        }
        for version in [ApiVersion::V1, ApiVersion::V2, ApiVersion::V3] {
            assert_eq!(ApiVersion::asked_for(&HeaderValue::from(version.number())), Some(version));
        }
        assert_eq!(ApiVersion::asked_for(&HeaderValue::from(API_VERSION.number() + 1)), Some(API_VERSION));
    }
}
