//! The coordinator's sans-IO core. It chooses signers and commitments, combines their responses, identifies faulty
//! nodes and decides when to retry.
//!
//! Read in this order: [`Job`] (the message to sign, and its [`GroupKey`]), [`Fleet`] (the state of the nodes),
//! [`Signing`] (the state machine for one signature). Time and randomness are arguments, and I/O is returned as
//! [`Effect`]s.

#![warn(clippy::wildcard_enum_match_arm, clippy::indexing_slicing)]

mod attempt;
mod burst;
mod commitments;
mod fleet;
mod health;
mod job;
mod key;
pub mod limits;
pub mod readiness;
mod refusals;
mod signing;
mod time;
mod view;

pub use commitments::{Commitments, CommitmentsMalformed};
pub use fleet::{Fleet, NodeNote, NodeView, TooFewSigners};
pub use job::{DocumentJob, Job, JobError};
pub use key::{GroupKey, GroupKeyError};
pub use signing::{AttemptId, Effect, Rules, SignFailure, Signed, Signing};
pub use time::MonotonicMillis;
pub use view::{is_view_due, lacks_share_nodes};
pub use warifu_protocol::stop_progress::{StopProgress, StopRules, StopState};
