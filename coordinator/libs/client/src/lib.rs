//! The client side of a cluster, shared by the desk, the agent and the command line: files, keys, cards, sessions and
//! the verification of signed documents.
//!
//! This crate parses no arguments, prints nothing and prompts nobody.

pub mod card;
pub mod clock;
pub mod cluster;
pub mod connection;
pub mod crl;
pub mod error;
pub mod files;
pub mod handover;
pub mod interrupt;
mod kdf;
pub mod keys;
pub mod signed_data;
pub mod terminal;
pub mod time;
pub mod trust;
mod typed_code;
pub mod verify;
