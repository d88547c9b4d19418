//! The life cycle that the node, the coordinator, the gateway and the registrar share.
//!
//! A daemon starts its [`Log`], creates its `Process` before it listens, serves its [`health`] pages, and runs until
//! `Process::until_shutdown` returns.

pub mod connections;
pub mod hardening;
pub mod health;
mod log;
#[cfg(target_os = "linux")]
pub mod ports;
pub mod probe;
#[cfg(unix)]
mod process;

pub use log::{FilterError, Log, LogFilter, LogFormat, LogSettings};
#[cfg(unix)]
pub use process::{Process, ReloadError, Reloaded};
