//! Shell of a Warifu node: QUIC, Raft, stores, metrics and the admin socket around the sans-IO core.
//!
//! The modules are layers, in this order: [`base`], [`disk`], [`replicated`], [`services`], [`background`], [`daemon`] and
//! [`commands`]. Each imports only those before it.

pub mod background;
pub mod base;
pub mod commands;
pub mod daemon;
pub mod disk;
pub mod replicated;
pub mod services;

pub use commands::command_line::{command, run_main};
