//! Shutdown signals.

/// Completes on Ctrl-C, on SIGTERM, or when the terminal hangs up. Never completes if signals are unavailable.
///
/// The handlers are installed by the call, so a signal that arrives before the first poll does not kill the process.
#[cfg(unix)]
pub fn interrupted() -> impl Future<Output = ()> {
    use std::io::IsTerminal as _;

    use tokio::signal::unix::{SignalKind, signal};

    let signals = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()].map(signal);
    async {
        let [Ok(mut interrupt), Ok(mut terminate), Ok(mut hangup)] = signals else {
            return std::future::pending().await;
        };
        // Log rotation sends SIGHUP to services, which must not exit on it.
        let has_terminal = std::io::stdin().is_terminal() || std::io::stderr().is_terminal();
        loop {
            tokio::select! {
                _ = interrupt.recv() => return,
                _ = terminate.recv() => return,
                _ = hangup.recv() => if has_terminal { return },
            }
        }
    }
}

/// Completes on Ctrl-C.
#[cfg(not(unix))]
pub async fn interrupted() {
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending().await
    }
}
