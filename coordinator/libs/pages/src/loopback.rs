//! The guards of pages that are served on loopback, as the agent's and the console's are. Every web page that the user
//! opens can send requests to such a server.

use std::net::SocketAddr;

use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use http::{HeaderMap, HeaderValue};

/// The names under which a browser reaches a server on loopback.
#[derive(Clone, Debug)]
pub struct OwnNames(Vec<String>);

impl OwnNames {
    /// Returns the names of a server that listens at this address.
    #[must_use]
    pub fn of(listen: SocketAddr) -> Self {
        let usual = ["127.0.0.1", "localhost", "[::1]"].map(|host| format!("{host}:{}", listen.port()));
        Self(usual.into_iter().chain([listen.to_string()]).collect())
    }

    /// Returns true if the request's `Host` is one of these names. Any other value is a foreign name that resolves to
    /// this machine (DNS rebinding).
    #[must_use]
    pub fn has_host_of(&self, headers: &HeaderMap) -> bool {
        headers
            .get(HOST)
            .is_some_and(|host| self.0.iter().any(|own| own.as_bytes().eq_ignore_ascii_case(host.as_bytes())))
    }

    /// Returns true for the origin of the server's own pages.
    #[must_use]
    pub fn has_origin(&self, origin: &HeaderValue) -> bool {
        self.origins().any(|own| own.as_bytes() == origin.as_bytes())
    }

    /// Returns the origins of the server's own pages.
    pub fn origins(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|host| format!("http://{host}"))
    }
}

/// Forbids browsers to cache a response or to guess its type.
pub fn protect_response(headers: &mut HeaderMap) {
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
}

/// Allows a page only the server's own style sheet and forms, and forbids scripts and framing.
pub fn protect_page(headers: &mut HeaderMap) {
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(PAGE_POLICY));
    headers.insert(X_FRAME_OPTIONS, HeaderValue::from_static("DENY"));
    // With `no-referrer`, browsers would hide the origin of a form.
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
}

const PAGE_POLICY: &str =
    "default-src 'none'; style-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";
