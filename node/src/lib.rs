//! Shell of a Warifu node: QUIC, raft, store, metrics and the admin socket around the sans-IO core.

pub mod admin;
pub mod archive;
pub mod background;
mod backup_command;
pub mod blocking;
pub mod budget;
pub mod clock;
pub mod cluster;
mod command_line;
pub mod config;
pub mod consent;
mod consent_command;
pub mod daemon;
mod durable;
pub mod founding;
pub mod http;
mod inbox_command;
pub mod kek;
pub mod keys;
pub mod local;
pub mod metrics;
pub mod offline_store;
mod process;
mod proof_file;
pub mod raft;
pub mod recovery;
pub mod replicated;
pub mod service;
pub mod site_backup;
pub mod site_inbox;
pub mod start_files;
pub mod state;
pub mod store;
pub mod vm_clone;

pub use command_line::{command, run_main};
pub use warifu_core::site::{gate, holds};
