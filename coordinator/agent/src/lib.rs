//! The signing agent, which `warifu terminal serve` runs on a clinic's or pharmacy's machine.
//!
//! The agent handles cards, PINs, session keys, sequence numbers, retries and TLS. An application submits a document
//! over HTTP on loopback, through the CLI or in a watched folder, and receives it signed. All three paths behave as
//! [`Agent::sign`] describes.
//!
//! Read the modules in this order. Each one uses only those before it.
//!
//! 1. Configuration and formats: `error` (startup errors), `config`, `error_texts`, `error_body` (request errors),
//!    `signer`, `messages`.
//! 2. Building blocks: `keyed_lock`, `coordinators` (failover), `result_cache` (signed documents), `activity`.
//! 3. State: `session_state`, `closings`, `login_requests`, `holder_state`, and `sessions`, which defines [`Agent`].
//! 4. Operations on [`Agent`]: `signing`, `login`, `logout`.
//! 5. HTTP: `body`, `guard` (access control), `forms`, `app`, `page_texts`, `pages`, `apply`, `home`, `http` (the router).
//! 6. Entry points: `folder`, `serve` (starts everything), `client` (calls a running agent).

mod activity;
mod app;
mod apply;
mod body;
mod client;
mod closings;
mod config;
mod coordinators;
mod error;
mod error_body;
mod error_texts;
mod folder;
mod forms;
mod guard;
mod holder_state;
mod home;
mod http;
mod keyed_lock;
mod login;
mod login_requests;
mod logout;
mod messages;
mod page_texts;
mod pages;
mod result_cache;
mod serve;
mod session_state;
mod sessions;
mod signer;
mod signing;

pub use client::{AgentClient, AgentClientError};
pub use config::{AgentConfig, CoordinatorsConfig, FolderConfig, HolderConfig, RegistrarConfig};
pub use error::AgentError;
pub use error_body::{Code, ErrorBody, Retry};
pub use guard::TOKENS_DIRECTORY;
pub use messages::{DocumentRequest, SignedResponse, SigningOutcome};
pub use serve::{Serving, start};
pub use sessions::Agent;
pub use signer::Signer;
