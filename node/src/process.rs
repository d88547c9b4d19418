//! The daemon's process: its signals and the protection of its memory.

use std::io::Read as _;
use std::path::PathBuf;

use anyhow::Context as _;
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;
use warifu_daemon::{Log, Process, Reloaded};

use crate::config::NodeConfig;

/// Runs the node until SIGTERM or SIGINT.
pub(crate) async fn serve(path: PathBuf, config: NodeConfig, log: Log, exit_with_stdin: bool) -> anyhow::Result<()> {
    let (stop, stopped) = watch::channel(false);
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
            () = process.until_stopped(reload) => {}
            Ok(()) = stdin_ended => {}
        }
        let _ = stop.send(true);
    });
    crate::daemon::run(config, stopped).await
}

/// Disables core dumps and debuggers, and locks memory if the limit allows it.
pub(crate) fn harden() {
    if let Err(error) = secmem_proc::harden_process() {
        tracing::warn!(%error, "the process could not be hardened: a core dump could hold secrets");
    }
    // With a limit, locking what comes later would make allocations fail.
    if getrlimit(Resource::Memlock).current.is_some() {
        tracing::warn!("memory is not locked: set LimitMEMLOCK=infinity (systemd) or disable swap");
        return;
    }
    let everything =
        rustix::mm::MlockAllFlags::CURRENT | rustix::mm::MlockAllFlags::FUTURE | rustix::mm::MlockAllFlags::ONFAULT;
    if let Err(error) = rustix::mm::mlockall(everything) {
        tracing::warn!(%error, "memory could not be locked");
    }
}
