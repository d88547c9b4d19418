//! Test tools for a Warifu cluster: a deterministic simulator, fault injection, invariant checks and benchmarks.

mod availability;
mod backups;
mod bench;
pub mod command;
mod commands;
mod counts;
pub mod disk_faults;
mod fixture;
mod half_faults;
mod key_queue;
mod ledger;
mod load;
mod memory;
pub mod mutants;
mod nodes;
mod physician;
pub mod preload;
mod raft_lines;
mod renewal;
mod report;
pub mod runbooks;
mod site;
mod slow_links;
mod story;
mod tools;
pub mod torment;
mod years;

pub use commands::must_run;
pub use fixture::{new_holder, physician, start_with_clinic};
pub use nodes::node_page;
pub use tools::run_main;
