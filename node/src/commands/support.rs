//! What all commands need: their settings, a runtime and standard output.

use std::io::{ErrorKind, Write as _};
use std::path::Path;

use anyhow::Context as _;
use warifu_protocol::printable;

use crate::daemon::process;
use crate::disk::config::NodeConfig;

/// Reads the configuration for a command that opens every share.
pub(super) fn load_for_shares(path: &Path) -> anyhow::Result<NodeConfig> {
    let config = NodeConfig::load(path)?;
    process::harden(&config)?;
    Ok(config)
}

pub(super) fn print(value: &impl serde::Serialize) -> anyhow::Result<()> {
    put(&printable::json(&serde_json::to_string_pretty(value)?))
}

/// Writes to standard output. A closed pipe is not an error.
pub(super) fn put(text: &str) -> anyhow::Result<()> {
    match writeln!(std::io::stdout(), "{text}") {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error).context("standard output"),
        Ok(()) | Err(_) => Ok(()),
    }
}

pub(super) fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().context("cannot start the async runtime")
}
