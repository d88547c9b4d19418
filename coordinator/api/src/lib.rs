//! The coordinator's HTTP interface: paths, bodies, problem documents, and a client.
//!
//! Bodies are JSON in UTF-8, and request bodies must not have unknown fields. Errors are problem documents (RFC 9457).
//! Clients authenticate with a TLS client certificate, and [`paths`] lists the roles that may use each path.
//! A response has one form, and a client ignores the fields and values that it does not know.

#![warn(missing_docs)]

mod audit;
mod checks;
mod client;
mod crls;
#[doc(hidden)]
pub mod description;
mod facts;
mod generation;
mod holders;
mod inbox;
mod keys;
mod lenient;
pub mod limits;
mod messages;
mod officers;
mod open;
pub mod paths;
mod plans;
mod problem;
mod problem_code;
mod refusal_problem;
pub mod revision;
pub mod schema;
mod suites;
mod tls_key;
mod version;
mod views;

pub use audit::{AuditAnswers, AuditBody, AuditFailure};
pub use checks::{CardAnswer, SignersAnswer, TerminalRequested, TerminalRequests, TerminalsAnswer, TerminalsBody};
pub use client::{ApiClient, ApiClientConfig, ApiError, Proxy, ProxyError, describe_failure, retry};
pub use crls::{
    ActiveCrl, CrlDetailsAnswer, CrlDetailsQuery, CrlPieceAnswer, RefusedCrl, RevocationsAnswer, RevocationsBody,
};
pub use facts::{ConsentRuleAnswer, FactsAnswer, FactsFailure, RosterConsentsAnswer, RosterHead};
pub use generation::{GenerationAnswer, OriginsAnswer, OriginsBody};
pub use holders::{CardShown, HolderCredential, WaitingCard};
pub use inbox::InboxChanged;
pub use keys::{CsrQuery, KeyReceiptsAnswer};
pub use messages::*;
pub use officers::OfficersAnswer;
pub use open::Open;
pub use plans::{PlanShown, PlansAnswer};
pub use problem::{PROBLEM_CONTENT_TYPE, PROBLEM_TYPE_PREFIX, Problem};
pub use problem_code::ProblemCode;
pub use suites::SuiteReport;
pub use tls_key::read_tls_key;
pub use version::{API_VERSION, API_VERSION_HEADER};
pub use views::{AuthenticatorView, CredentialEvent, CredentialView, PendingView};
pub use warifu_protocol::clients::TerminalShown;
