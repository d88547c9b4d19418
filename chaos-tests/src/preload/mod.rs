//! Processes that write to a node's stores, for tests on the simulated disk of [`warifu_testkit::disk`].

mod stores;
mod writer;

pub use stores::{ENTRIES, GENESIS, entries_in_stores};
pub use writer::{WRITER_COMMAND, numbers, run_writer};
