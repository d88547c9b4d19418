//! The registrar, which `warifu registrar serve` runs for the registration authority. `README.md` is its guide.
//!
//! It checks the applications that portals hand in, keeps them sealed, records officers' decisions, and gets
//! certificates from the CA. It has no officer's key: officers order every change to the cluster, through
//! the desk, which it does not link.
//!
//! Read the modules in this order:
//!
//! 1. Building blocks: `error`, `config`, `watched` (files that are read again), `command`, `seal`, `notice`, `store`,
//!    `metrics`.
//! 2. Checks: `ocsp`, `issuers` (path and revocation), `pinned`, `register` (the file), `licences`, `examine`, `holder`.
//! 3. The service: `authority` (the CA), `service` (submissions and decisions), `events` (what feeds the state machine of
//!    [`warifu_facts::applications`]), `sweep` (the register against the holders), `ca_requests` (next keys and
//!    revocations), `worker`, `holder_news`, `notifier`, `http`, `health`, `serve`.

mod authority;
mod ca_requests;
mod clients;
mod command;
mod comparison;
mod config;
mod daily_backup;
mod error;
mod events;
mod examine;
mod health;
mod holder;
mod holder_news;
mod http;
mod issuers;
mod licences;
mod metrics;
mod notice;
mod notifier;
mod ocsp;
mod pinned;
mod register;
mod seal;
mod serve;
mod service;
mod store;
mod streaks;
mod sweep;
mod watched;
mod withdrawn;
mod worker;

#[cfg(test)]
mod tests;

pub use config::Config;
pub use error::StartError;
pub use serve::{Serving, back_up, back_up_daily, check, create_store, start};
pub use store::Backup;
