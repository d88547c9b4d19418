//! What belongs to this site alone: its settings, its keys, its KEK and its local store.

pub mod config;
pub mod kek;
pub mod kek_manager;
pub mod keys;
pub mod local;
pub mod placement;
pub(crate) mod proof_file;
pub mod store;
