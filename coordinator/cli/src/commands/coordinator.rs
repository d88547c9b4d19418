//! `warifu __coordinator`: the embedded coordinator daemon.

use std::ffi::OsString;
use std::io::{Read as _, Write as _};
use std::process::{self, ExitCode};
use std::thread;

use clap::Parser as _;
use warifu_client::error::chain;
use warifu_coordinator::Args;
use warifu_trial::cluster::EXIT_WITH_STDIN;

use crate::error::Exit;

/// Runs the coordinator. `arguments` omits the program name. With `--exit-with-stdin` the process exits when its
/// standard input closes, which is safe because the coordinator has no state to flush.
pub(crate) fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let (watch, arguments): (Vec<OsString>, Vec<OsString>) =
        arguments.into_iter().partition(|argument| argument.to_str() == Some(EXIT_WITH_STDIN));
    if !watch.is_empty() {
        thread::spawn(|| {
            // A read error counts as the end of the input.
            let _ = std::io::stdin().read_to_end(&mut Vec::new());
            process::exit(0);
        });
    }
    let program = OsString::from("warifu-coordinator");
    let arguments = match Args::try_parse_from(std::iter::once(program).chain(arguments)) {
        Ok(arguments) => arguments,
        Err(error) => {
            // A failure to write the error cannot be reported.
            let _ = error.print();
            return Exit::Usage.into();
        }
    };
    match warifu_coordinator::run_daemon(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "warifu-coordinator: {}", chain(&error));
            ExitCode::FAILURE
        }
    }
}
