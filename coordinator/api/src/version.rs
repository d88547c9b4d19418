//! The version header, which changes no response of this release.
//!
//! A response has one form. A later release may add fields and values to it, so a client ignores what it does not know.

use http::HeaderValue;

/// The header without which a server of 0.5.0 leaves fields out. Its agents stay in use, so clients go on sending it.
pub const API_VERSION_HEADER: &str = "warifu-api-version";

/// The value of [`API_VERSION_HEADER`] that asks for all fields.
pub const API_VERSION: u16 = 5;

/// Returns true if a response with this header comes from a coordinator before 0.5.0.
pub(crate) fn is_outdated(header: &HeaderValue) -> bool {
    header.to_str().is_ok_and(|text| text.parse().is_ok_and(|number: u16| number < API_VERSION))
}
