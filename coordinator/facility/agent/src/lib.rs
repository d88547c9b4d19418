//! The signing agent, which `warifu terminal serve` runs on a clinic's or pharmacy's machine, and the gateway, which
//! runs one agent for each facility on a server.
//!
//! The agent handles cards, PINs, session keys, sequence numbers, retries and TLS. An application submits a document
//! over HTTP, through the CLI or in a watched folder, and receives it signed. All paths behave as [`Agent::sign`]
//! describes.
//!
//! Read the modules in this order. Each one uses only those before it.
//!
//! 1. Configuration and formats: `error` (startup errors), `config`, `error_texts`, `error_body` (request errors),
//!    `signer`, `messages`, `login_steps` (a login at a gateway).
//! 2. Building blocks: `keyed_lock`, `cards`, `coordinators` (failover), `result_cache` (signed documents), `activity`.
//! 3. State: `session_state`, `closings`, `login_requests`, `holder_state`, `holders`, and `sessions`, which defines
//!    [`Agent`].
//! 4. Operations on [`Agent`]: `signing`, `login`, `logout`.
//! 5. HTTP: `body`, `guard` (access control), `forms`, `app`, `api`, `description` (OpenAPI), `page_texts`, `pages`,
//!    `apply`, `relay` (the card's side of a gateway), `home`, `http` (the routers).
//! 6. Entry points: `folder`, `serve` (starts everything), `client` (calls a running agent), `gateway`.

mod activity;
mod api;
mod app;
mod apply;
mod body;
mod cards;
mod client;
mod closings;
mod config;
mod coordinators;
mod description;
mod error;
mod error_body;
mod error_texts;
mod folder;
#[cfg(feature = "gateway")]
pub mod gateway;
mod guard;
mod holder_state;
mod holders;
mod home;
mod http;
mod keyed_lock;
mod login;
mod login_requests;
mod login_steps;
mod logout;
mod messages;
mod page_texts;
mod pages;
mod relay;
mod result_cache;
mod serve;
mod session_state;
mod sessions;
mod signer;
mod signing;

pub use client::{AgentClient, AgentClientError};
pub use config::{
    AgentConfig, AnyAgentConfig, CardAgentConfig, CoordinatorsConfig, FolderConfig, GatewayEntry, HolderConfig,
    RegistrarConfig,
};
pub use error::AgentError;
pub use error_body::{Code, ErrorBody, Retry};
pub use guard::TOKENS_DIRECTORY;
pub use messages::{DocumentRequest, SignedResponse, SigningOutcome};
pub use serve::{CardAgent, Serving, check, start, start_card_agent};
pub use sessions::Agent;
pub use signer::Signer;
