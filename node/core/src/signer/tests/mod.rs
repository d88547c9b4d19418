#![expect(clippy::unwrap_used, reason = "tests")]

mod fixture;
mod handover;
mod refusals;
mod signing;
