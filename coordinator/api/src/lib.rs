//! The coordinator's HTTP interface: paths, bodies, problem documents, and a client.
//!
//! Bodies are JSON in UTF-8; those of calls have closed sets of fields. Failures are problem documents (RFC 9457). Who
//! may call what is said at each path in [`paths`]; callers prove themselves by a TLS client certificate. How answers
//! grow without breaking the programs of earlier releases: [`version`].

#![warn(missing_docs)]

mod client;
mod crls;
mod holders;
mod lenient;
pub mod limits;
mod messages;
mod officers;
mod open;
pub mod paths;
mod problem;
mod refusal_problem;
pub mod schema;
mod suites;
mod tls_key;
pub mod version;
mod views;

pub use client::{ApiClient, ApiClientConfig, ApiError, Proxy, ProxyError};
pub use crls::{
    ActiveCrl, CrlDetailsAnswer, CrlDetailsQuery, CrlPieceAnswer, RefusedCrl, RevocationsAnswer, RevocationsBody,
};
pub use holders::{CardShown, HolderCredential};
pub use messages::*;
pub use officers::OfficersAnswer;
pub use open::Open;
pub use problem::{PROBLEM_CONTENT_TYPE, PROBLEM_TYPE_PREFIX, Problem};
pub use suites::SuiteReport;
pub use tls_key::read_tls_key;
pub use version::{API_VERSION, API_VERSION_HEADER, ApiVersion};
pub use views::{AuthenticatorView, CredentialEvent, CredentialView, PendingView};
