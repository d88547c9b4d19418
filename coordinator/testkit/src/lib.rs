//! The cluster in memory behind the coordinator's own router, so that its clients are tested without processes.
//!
//! | a test needs | it takes |
//! |---|---|
//! | sites that answer a coordinator, well or with a [`Fault`] | [`Cluster`] |
//! | the coordinator itself, with a client of each role | [`Daemon`] |
//! | a URL for a desk, a console or `warifu`, which counts calls and may tell a [`Lie`] | [`Coordinator`] |
//! | officers with key files, and the genesis as a file | [`OfficerFiles`] |
//!
//! The sites have no Raft, audit log or backups of their own, and they finish no ceremony. Tests of those need processes.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cluster;
mod coordinator;
mod daemon;
mod officer_files;

pub use cluster::{Cluster, Fault};
pub use coordinator::{Coordinator, Lie, connection};
pub use daemon::Daemon;
pub use officer_files::{OfficerFiles, PASSPHRASE};
