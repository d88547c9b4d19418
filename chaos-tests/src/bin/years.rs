//! `years`: the life cycle of keys on real processes, including lost nodes, while prescriptions are signed.

use std::process::ExitCode;

use warifu_chaos::command::main_with_cluster;
use warifu_chaos::years::{Options, run};

fn main() -> anyhow::Result<ExitCode> {
    main_with_cluster(|options: &Options| &options.cluster.common, run)
}
