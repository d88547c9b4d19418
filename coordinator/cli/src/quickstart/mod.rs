//! `warifu quickstart`: the whole story on one machine, with real processes, and an outage under load.

mod agent;
mod args;
mod error;
mod keep;
mod outage;
mod report;
mod shell;
mod story;

pub(crate) use args::{QuickstartArgs, run};
pub(crate) use error::QuickstartError;
