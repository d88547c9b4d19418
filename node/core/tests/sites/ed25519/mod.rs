//! The ceremonies of Ed25519 keys, with all their rounds.

mod forged_state;
mod forks;
mod import;
mod key_generation;
mod messages;
mod mischief;
mod refresh;
mod repair;
mod scans;
mod start_quota;
mod steps;
