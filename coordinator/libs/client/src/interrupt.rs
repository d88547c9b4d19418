//! Shutdown signals.

/// Completes on Ctrl-C, on SIGTERM, or when the terminal hangs up. Never completes if signals are unavailable.
pub async fn interrupted() {
    #[cfg(unix)]
    {
        use std::io::IsTerminal as _;

        use tokio::signal::unix::{SignalKind, signal};

        let (Ok(mut interrupt), Ok(mut terminate), Ok(mut hangup)) =
            (signal(SignalKind::interrupt()), signal(SignalKind::terminate()), signal(SignalKind::hangup()))
        else {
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
    #[cfg(not(unix))]
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending().await
    }
}
