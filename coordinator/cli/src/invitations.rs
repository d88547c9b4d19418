//! The one-time addresses of consoles, on the terminal.

use std::io::{self, BufRead as _};

use tokio::sync::mpsc;
use warifu_console::Serving;

use crate::console::Console;

/// Prints a one-time address of each console, now and whenever Enter is pressed. It never returns.
pub(crate) async fn invite_on_enter(consoles: &[Serving], console: Console) {
    let (pressed, mut presses) = mpsc::channel(1);
    let has_keyboard = has_keyboard();
    if has_keyboard {
        // The runtime would wait at its end for a read on one of its own threads.
        std::thread::spawn(move || {
            let mut lines = io::stdin().lock().split(b'\n').map_while(Result::ok);
            lines.try_for_each(|_| pressed.blocking_send(()))
        });
    }
    loop {
        for serving in consoles {
            console.print(format!("console of {}: {}", serving.officer().id, serving.invite()));
        }
        let again = if has_keyboard { "press Enter" } else { "start again" };
        console.print(format!("An address works once; {again} for a new one. Ctrl-C stops."));
        if presses.recv().await.is_none() {
            return std::future::pending().await;
        }
    }
}

/// A background job that read from the terminal would be stopped.
#[cfg(unix)]
fn has_keyboard() -> bool {
    rustix::termios::tcgetpgrp(io::stdin()).is_ok_and(|foreground| foreground == rustix::process::getpgrp())
}

#[cfg(not(unix))]
fn has_keyboard() -> bool {
    io::IsTerminal::is_terminal(&io::stdin())
}
