//! The registrar without a cluster. `coordinator/cli/tests/cluster/applications.rs` runs it with one.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod authority;
mod ca_requests;
mod checks;
mod fixture;
mod holder_news;
mod licences;
mod notices;
mod ocsp;
mod pinned;
mod queue;
mod records;
