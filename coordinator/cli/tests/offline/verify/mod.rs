//! `warifu verify` accepts what was signed, refuses everything else, and agrees with verifiers that share no code with
//! it.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bad_input;
mod case;
mod command_line;
mod differential;
mod dispensing;
mod forms;
mod independent;
mod paths;
mod policies;
mod revocation;
mod roles_and_trust;
mod sample;
pub(crate) mod support;
mod tampering;
mod times;
mod timestamps;
mod wrapping;
