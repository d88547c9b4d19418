//! The daemon's process: its signals and the protection of its memory.

use std::io::Read as _;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use tokio::sync::watch;
use warifu_daemon::hardening::{self, Unprotected};
use warifu_daemon::{Log, Process, Reloaded};

use crate::daemon::assembly;
use crate::disk::config::NodeConfig;

/// Runs the node until SIGTERM or SIGINT.
pub(crate) async fn serve(path: PathBuf, config: NodeConfig, log: Log, exit_with_stdin: bool) -> anyhow::Result<()> {
    let (shut_down, shutdown) = watch::channel(false);
    let (process, running) = (Process::new("node", log).context("cannot install signal handlers")?, config.clone());
    let reload = move || {
        let config = NodeConfig::load(&path)?;
        let filter = config.log.parse_filter()?;
        Ok(Reloaded { applied: "the log filter", filter, needs_restart: running.needs_restart_for(config) })
    };
    let (ended, stdin_ended) = tokio::sync::oneshot::channel();
    if exit_with_stdin {
        std::thread::spawn(move || {
            // A read error counts as the end of input.
            let _ = std::io::stdin().read_to_end(&mut Vec::new());
            let _ = ended.send(());
        });
    }
    tokio::spawn(async move {
        tokio::select! {
            () = process.until_shutdown(reload) => {}
            Ok(()) = stdin_ended => {}
        }
        let _ = shut_down.send(true);
    });
    assembly::run(config, shutdown).await
}

/// Disables core dumps and debuggers, and keeps memory out of swap. Call it before a share is opened.
pub(crate) fn harden(config: &NodeConfig) -> anyhow::Result<()> {
    unless_waived(hardening::harden_for_keys(), config.node.allow_unprotected_memory || hardening::is_waived())
}

fn unless_waived(hardened: Result<(), Unprotected>, is_waived: bool) -> anyhow::Result<()> {
    let Err(fault) = hardened else { return Ok(()) };
    ensure!(
        is_waived,
        "no share is opened, because {fault}; for a trial, `allow_unprotected_memory = true` in [node] waives this"
    );
    tracing::warn!("a setting for trials waives this: {fault}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unprotected_memory_opens_no_share_unless_waived() {
        let refusal = unless_waived(Err(Unprotected::Swap), false).expect_err("refused").to_string();
        assert!(refusal.contains("turn swap off") && refusal.contains("allow_unprotected_memory"), "{refusal}");
        assert!(unless_waived(Err(Unprotected::Swap), true).is_ok() && unless_waived(Ok(()), false).is_ok());
    }
}
