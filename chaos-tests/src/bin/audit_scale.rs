//! `audit-scale`: the cost of a long audit log for a node's start, its memory and an auditor's search.

use std::process::ExitCode;

use warifu_chaos::audit_scale::{Options, run};
use warifu_chaos::command::main_with_cluster;

fn main() -> anyhow::Result<ExitCode> {
    main_with_cluster(|options: &Options| &options.cluster.common, run)
}
