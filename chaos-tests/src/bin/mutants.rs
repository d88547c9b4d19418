//! `mutants`: mutation tests, which disable checks of the product and require that this is detected.

use std::process::ExitCode;

use clap::Parser as _;
use warifu_chaos::command::finish;
use warifu_chaos::mutants::{Options, run};

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    finish(&run(&options)?, options.json)
}
