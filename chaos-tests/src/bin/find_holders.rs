//! `find-holders`: the time of a search among many holders.

use std::process::ExitCode;

use warifu_chaos::command::main_with_cluster;
use warifu_chaos::find_holders::{Options, run};

fn main() -> anyhow::Result<ExitCode> {
    main_with_cluster(|options: &Options| &options.cluster.common, run)
}
