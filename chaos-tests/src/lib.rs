//! Test tools for a Warifu cluster: a deterministic simulator, fault injection, invariant checks and benchmarks.

pub mod audit_scale;
mod availability;
pub mod command;
mod commands;
mod copies;
mod counts;
pub mod crl_lists;
pub mod custody;
pub mod disk_faults;
mod fixture;
pub mod gateway_holders;
pub mod generation;
mod half_faults;
mod key_queue;
pub mod ledger;
mod memory;
pub mod mutants;
pub mod nation;
mod numbers;
pub mod open_loop;
pub mod preload;
pub mod raft_lines;
pub mod recovery;
mod renewal;
mod rsa_refresh;
pub mod runbooks;
mod scenario;
mod search_speed;
pub mod sign_latency;
mod site;
pub mod slow_links;
mod tools;
pub mod torment;
pub mod years;

pub use site::node_page;
pub use tools::run_main;
