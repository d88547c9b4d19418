//! The program `warifu-coordinator`.

use clap::Parser as _;

fn main() -> anyhow::Result<()> {
    Ok(warifu_coordinator::run_daemon(&warifu_coordinator::Args::parse())?)
}
