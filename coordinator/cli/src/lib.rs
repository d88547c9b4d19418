//! The `warifu` command: arguments, prompts and tables over the libraries `warifu-client`, `warifu-desk`,
//! `warifu-agent` and `warifu-trial`.

mod args;
mod command_line;
mod commands;
mod connection_file;
mod console;
mod error;
#[cfg(feature = "embedded")]
mod examples;
mod hardening;
mod help;
mod hints;
mod invitations;
#[cfg(feature = "embedded")]
mod quickstart;
mod removed;
#[cfg(feature = "embedded")]
mod sandbox;

pub use command_line::{command, run_main};
