//! The crate's integration tests. They are one program, which is compiled and linked once.

mod bench;
mod counts;
mod ledger;
mod preload;
mod simulate;
mod torment_cluster;
mod units_cluster;

use std::process::{Command, Output};

/// Runs `chaos` with the words of a line, and then these paths.
fn chaos(line: &str, paths: &[&std::path::Path]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_chaos")).args(line.split_whitespace()).args(paths).output().expect("chaos runs")
}
