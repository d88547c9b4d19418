#![expect(clippy::unwrap_used, reason = "tests")]

mod cluster;
mod forged_state;
mod forks;
mod import;
mod key_generation;
mod messages;
mod mischief;
mod refresh;
mod repair;
mod start_quota;

pub(in crate::ceremony) use cluster::{CREDENTIALS, Cluster, START, identity, node};
