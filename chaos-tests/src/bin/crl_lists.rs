//! `crl-lists`: the cost of thousands of CRLs for logins, node memory and the daily upload.

use std::process::ExitCode;

use warifu_chaos::command::main_with_cluster;
use warifu_chaos::crl_lists::{Options, run};

fn main() -> anyhow::Result<ExitCode> {
    main_with_cluster(|options: &Options| &options.cluster.common, run)
}
