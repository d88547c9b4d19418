//! What the agent and the gateway share. Each module uses only those before it.
//!
//! 1. Configuration and formats: `error` (startup errors), `config`, `error_texts`, `error_body` (request errors),
//!    `signer`, `messages`, `login_steps` (a login at a gateway).
//! 2. Building blocks: `cards`, `coordinators`, `roster`, `trust`, `disk`, `result_cache` (signed
//!    documents), `activity`.
//! 3. State: `session_state`, `closings`, `login_requests`, `holder_state`, `holders`, and `sessions`, which defines
//!    [`Agent`](crate::Agent).
//! 4. Operations: `obstacles`, `review`, `driver` (the I/O of the core), `signing`, `login`, `logout`, `handover_steps`,
//!    `upkeep`.
//! 5. HTTP: `server`, `body`, `tokens`, `api`, `description` (OpenAPI), `page_texts`, `layout`.

pub(crate) mod activity;
pub(crate) mod api;
pub(crate) mod body;
pub(crate) mod cards;
pub(crate) mod closings;
pub(crate) mod config;
pub(crate) mod coordinators;
pub(crate) mod description;
pub(crate) mod disk;
pub(crate) mod driver;
pub(crate) mod error;
pub(crate) mod error_body;
mod error_switch;
pub(crate) mod error_texts;
pub(crate) mod handover_steps;
pub(crate) mod holder_state;
pub(crate) mod holders;
pub(crate) mod layout;
pub(crate) mod login;
pub(crate) mod login_requests;
pub(crate) mod login_steps;
pub(crate) mod logout;
pub(crate) mod messages;
pub(crate) mod obstacles;
pub(crate) mod page_texts;
pub(crate) mod result_cache;
pub(crate) mod review;
pub(crate) mod roster;
pub(crate) mod server;
pub(crate) mod session_state;
pub(crate) mod sessions;
pub(crate) mod signer;
pub(crate) mod signing;
pub(crate) mod tokens;
pub(crate) mod trust;
pub(crate) mod upkeep;
