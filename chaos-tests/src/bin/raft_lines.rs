//! `raft-lines`: consensus on failing network links and disks, with every log and state checked afterwards.

use std::process::ExitCode;

use warifu_chaos::command::main_with_cluster;
use warifu_chaos::raft_lines::{Options, run};

fn main() -> anyhow::Result<ExitCode> {
    main_with_cluster(|options: &Options| &options.common, run)
}
