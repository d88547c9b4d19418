//! `warifu quickstart`: a trial cluster of real processes on one machine, two signed documents and an outage under
//! load.

mod agent;
mod args;
mod error;
mod keep;
mod outage;
mod report;
mod scenario;
mod shell;

pub(crate) use args::{QuickstartArgs, run};
pub(crate) use error::QuickstartError;
