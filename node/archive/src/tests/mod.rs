#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod check;
mod differences;
pub(crate) mod fixture;
mod fuzz;
mod reading;
mod retention;
mod roster;
