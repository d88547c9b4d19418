//! The gateway: an [`Agent`](crate::Agent) for each of many facilities, behind one HTTPS server.
//!
//! Read the modules in this order: `config`, `access` (applications), `links` and `logins` (a login's state, without
//! I/O), `metrics`, `state`, `applications` (the API), `browsers` and `agents` (the login's steps), `health`, `serve`.

mod access;
mod agents;
mod applications;
mod browsers;
mod config;
mod health;
mod links;
mod logins;
mod metrics;
mod serve;
mod state;

pub use config::{ApplicationConfig, ClientConfig, FacilityConfig, GatewayConfig, HttpsConfig, ListedHolder};
pub use serve::{Running, check, start};
