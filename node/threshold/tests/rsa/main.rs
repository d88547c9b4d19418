//! Threshold RSA as its callers use it, in one process.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cluster;
mod deal;
mod decode;
mod generate;
mod never;
mod refresh;
mod repair;
mod secret_key;
mod sign;
mod vectors;
