//! The `warifu` binary.

use std::process::ExitCode;

fn main() -> ExitCode {
    warifu::run_main(std::env::args_os())
}
