//! The daemon's parts, each by itself: stores, keys at rest, transport, samples of its configuration.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod archive;
mod backup;
mod damage;
mod protocol_versions;
mod rotation;
mod samples;
mod sealing;
mod spent;
mod starts;
mod store;
mod transport;
