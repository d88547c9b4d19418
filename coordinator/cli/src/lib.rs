//! The one command for people: quickstart, genesis, officer, credential, card, terminal, verify, status.

pub mod args;
pub mod card_command;
mod command_line;
pub mod commands;
mod completions;
pub mod console;
pub mod error;
mod hints;
#[cfg(feature = "embedded")]
pub mod local_cluster;
#[cfg(feature = "embedded")]
pub mod quickstart;
pub mod trial_command;
pub mod trial_pki;

pub use command_line::{command, run_main};
