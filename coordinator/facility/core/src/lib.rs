//! The sans-IO core of the agent and the gateway. It sees to it that one id never gets two different signatures.
//!
//! Read in this order: [`Numbers`] (a session's requests), [`Holder`] (her sessions, and the documents that are not
//! settled), [`Signing`] (the state machine for one call of an application). Time is an argument, and I/O is returned as
//! [`Step`]s.
//!
//! The core only carries three types of its driver: `F`, the files of a session; `B`, the body of a document; and `E`,
//! the description of a failure.

#![warn(clippy::wildcard_enum_match_arm, clippy::indexing_slicing)]

mod delivery;
pub mod failover;
mod holder;
mod messages;
mod numbers;
mod queue;
mod signing;

pub use delivery::SILENCE;
pub use holder::{Holder, Session};
pub use messages::*;
pub use numbers::{Numbers, PENDING_MAX, signing_time};
pub use queue::{Place, Purpose};
pub use signing::Signing;
