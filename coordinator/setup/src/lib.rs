//! Turns one set-up file into a cluster's configuration files, connection files, checklists and genesis.
//!
//! [`Setup::read`] checks the file, and [`run()`] writes all that the public entries received so far allow. This crate
//! generates no key and opens no socket.

mod address;
mod checklists;
mod configs;
mod connections;
mod entries;
mod error;
mod file;
mod founding;
mod output;
mod person;
mod responder;
mod rules;
mod run;
mod sources;

#[cfg(test)]
mod tests;

pub use address::Address;
pub use configs::{CoordinatorConfig, CoordinatorFiles};
pub use entries::client_key;
pub use error::SetupError;
pub use file::{Client, EXAMPLE, Machine, Mode, Setup, TRIAL_EXAMPLE};
pub use person::{Duty, GENESIS_FILE, Person};
pub use responder::ResponderEntry;
pub use run::{Report, SETUP_FILE, Stage, run};
pub use warifu_coordinator::config::{ClientEntry, ClientRole};
