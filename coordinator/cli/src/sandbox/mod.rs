//! `warifu sandbox`: a trial cluster with a clinic and a pharmacy, which keeps its files from one start to the next.

mod command;
mod directory;
mod error;
mod first_start;
mod other_cas;
mod people;
mod services;
mod settings;
mod summary;

pub(crate) use command::{SandboxArgs, run};
pub(crate) use error::SandboxError;
