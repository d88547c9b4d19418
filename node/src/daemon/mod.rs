//! The running node: its start, its assembly from the layers below, and its local ports.

pub mod admin;
pub mod assembly;
pub(crate) mod http;
pub(crate) mod process;
pub(crate) mod run_markers;
pub mod start_files;
pub(crate) mod store_pin;
