//! Tests of what sites do with their shares: the ceremonies of Ed25519 keys, and signing.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on should stop where it is")]

mod ed25519;
mod signer;
mod support;
