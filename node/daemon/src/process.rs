//! The signals of a daemon, and systemd's watchdog.

use std::error::Error;
use std::io;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use warifu_protocol::printable::error_chain;

use crate::log::{Log, LogFilter};

/// A daemon's process. Signals that arrive while the daemon starts wait for [`Self::until_shutdown`].
#[derive(Debug)]
pub struct Process {
    name: &'static str,
    log: Log,
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

/// The result of reading a configuration file again.
#[derive(Debug)]
pub struct Reloaded {
    /// The settings that are now in force, for the log: "the clients and the log filter".
    pub applied: &'static str,
    pub filter: LogFilter,
    /// True if other settings have changed too.
    pub needs_restart: bool,
}

/// The reason why the previous settings stay in force.
pub type ReloadError = Box<dyn Error + Send + Sync>;

impl Process {
    /// Installs the signal handlers on the current runtime. `name` is the daemon's name in messages.
    pub fn new(name: &'static str, log: Log) -> io::Result<Self> {
        let [terminate, interrupt, hangup] =
            [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup()].map(signal);
        if let Some(patience) = sd_notify::watchdog_enabled() {
            tokio::spawn(feed_watchdog(patience));
        }
        Ok(Self { name, log, terminate: terminate?, interrupt: interrupt?, hangup: hangup? })
    }

    /// Waits for SIGTERM or SIGINT, and calls `reload` for each SIGHUP.
    pub async fn until_shutdown(mut self, reload: impl Fn() -> Result<Reloaded, ReloadError>) {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                _ = self.hangup.recv() => self.report(reload()),
            }
        }
    }

    fn report(&self, reloaded: Result<Reloaded, ReloadError>) {
        let name = self.name;
        match reloaded {
            Ok(Reloaded { applied, filter, needs_restart }) => {
                self.log.set_filter(filter);
                tracing::info!("SIGHUP: reloaded {applied}");
                if needs_restart {
                    tracing::warn!(
                        "SIGHUP: other settings have changed; restart the {name} to apply them. They are not checked yet, and files were reloaded from their old paths"
                    );
                }
            }
            Err(error) => {
                let error = error_chain(&*error);
                tracing::error!(
                    error,
                    "SIGHUP: the configuration is invalid; the {name} keeps running, but a restart would fail"
                );
            }
        }
    }
}

/// Shows that the event loop runs. It waits for no disk, because a restart does not mend one that hangs.
async fn feed_watchdog(patience: Duration) {
    loop {
        if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Watchdog]) {
            tracing::warn!(%error, "cannot feed systemd's watchdog");
        }
        tokio::time::sleep(patience / 4).await;
    }
}
