//! The gateway: an [`Agent`](crate::Agent) for each of many facilities, behind one HTTPS server.
//!
//! Read the modules in this order: `config`, `access` (applications), `links` and `logins` (a login's state, without
//! I/O), `metrics`, `tenants` (what a reload replaces), `health`, `state`, `applications` (the API), `browsers` and
//! `agents` (the login's steps), `probes`, `serve`.

mod access;
mod agents;
mod applications;
mod browsers;
mod config;
mod health;
mod links;
mod logins;
mod metrics;
mod probes;
mod serve;
mod state;
mod tenants;

pub use config::{ApplicationConfig, ClientConfig, FacilityConfig, GatewayConfig, HttpsConfig, ListedHolder};
pub use serve::{Running, check, check_online, start};
