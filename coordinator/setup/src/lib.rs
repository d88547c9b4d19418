//! Turns one set-up file into a cluster's configuration files, connection files, checklists and genesis.
//!
//! [`Setup::read`] checks the file, and [`run()`] writes all that the public keys received so far allow. They come as
//! replies to an [`Invitation`], or as separate entries. This crate opens no socket.

mod address;
mod checklists;
mod configs;
mod connections;
mod entries;
mod error;
mod file;
mod founding;
mod https;
mod invitation;
mod output;
mod person;
mod person_files;
mod reply;
mod responder;
mod rules;
mod run;
mod services;
mod sources;

#[cfg(test)]
mod tests;

pub use address::Address;
pub use configs::{CoordinatorConfig, CoordinatorFiles, Layout};
pub use error::{InvitationError, SetupError};
pub use file::{Client, EXAMPLE, Machine, Mode, Setup, TRIAL_EXAMPLE};
pub use https::HttpsFiles;
pub use invitation::{INVITATION_FILE, Invitation, Proposal, TO_INSTALL_FILE, TO_SIGN_FILE};
pub use person::{Duty, GENESIS_FILE, Person};
pub use reply::{Answer, PublicKeys, REPLIES, Reply};
pub use responder::ResponderEntry;
pub use run::{Report, SETUP_FILE, Stage, invite, run};
pub use services::CRLS;
pub use warifu_coordinator::config::{ClientEntry, ClientRole};
pub use warifu_desk::clients::client_key;
