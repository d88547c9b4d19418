//! `warifu quickstart`: a trial cluster of real processes on one machine, two signed documents, an outage under
//! load, and an audit.

mod agent;
mod application;
mod args;
mod audit;
mod consoles;
mod error;
mod gateway;
mod keep;
mod key_progress;
mod outage;
mod report;
mod scenario;
mod shell;

pub(crate) use args::{QuickstartArgs, run};
pub(crate) use error::QuickstartError;
