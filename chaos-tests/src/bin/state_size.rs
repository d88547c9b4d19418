//! `state-size`: the cost of many credentials for a node.

use std::process::ExitCode;

use clap::Parser as _;
use warifu_chaos::command::main_with_cluster;
use warifu_chaos::state_size::{Options, run, run_phase};

fn main() -> anyhow::Result<ExitCode> {
    if let Ok(options) = Options::try_parse()
        && let Some(phase) = &options.phase
    {
        run_phase(&options, phase)?;
        return Ok(ExitCode::SUCCESS);
    }
    main_with_cluster(|options: &Options| &options.cluster.common, run)
}
