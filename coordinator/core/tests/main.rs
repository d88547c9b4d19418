//! The crate's integration tests. They are one program, which is compiled and linked once.
#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

mod driver;
mod rsa;
mod signing;
mod stop;
