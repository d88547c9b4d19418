//! Distributed key generation (Pedersen's, with proofs of knowledge, as frost-core implements it) for batches of
//! credentials. Round 1 and the hashes of round 2 go through the log, so that all participants have one view; the
//! round-2 packages themselves go from node to node. A refresh runs the same rounds.
//!
//! # Key generation, step by step
//!
//! Up to 256 credentials are generated in one ceremony. [`CeremonyStep`](crate::registry::CeremonyStep) goes from
//! `Round1` over `Round2` and `Confirm` to `Done`, or to `Failed`.
//!
//! 1. An enrolment is applied: the ceremony is open with all nodes. Only a confirmed node takes part. *A crash
//!    changes nothing: it is in the log.*
//! 2. Each node logs its round-1 packages, so that everybody sees the same ones. *A node that restarts now has lost
//!    its polynomial. It finds its own round 1 in the log and logs `CeremonyAbort`.*
//! 3. Each logs the hashes of its round-2 packages and sends a package to each other node, signed, until it is
//!    taken. *A crash: as in 2.*
//! 4. With all packages a node computes its shares, seals and stores them, and then logs `CeremonyConfirm` with the
//!    hash of the transcript and of the public keys. *A crash after the store: the confirmation is in the log, or
//!    the attempt ends at its deadline and a later one overwrites the share.*
//! 5. All participants have confirmed the same: the credentials become `Generated`. If outcomes differ, the
//!    minority is left out and a new attempt begins.
//!
//! `CeremonyAbort` removes the node that asks, so nobody can throw out another with it. `CeremonyAccused` carries
//! proof: a wrong round-1 package is in the log, and a wrong or contradictory round-2 message carries its sender's
//! signature. Every node judges it and removes the culprit or, if the package is right, the accuser.
//! A round-2 message is shown only if its sender had the same terms as the accuser (`terms.rs`).
//! `CeremonyOverdue` counts when the deadline has passed by the log's time, and removes those that were missing.
//! With fewer than t + 1 left, all begin again. After eight attempts the credentials are forgotten and their
//! holders are free for a new order.

mod attempt;
mod driver;
mod transcript;

pub use driver::{ATTEMPTS_MAX, CEREMONIES_BEGUN_MAX, DEADLINE_GRACE_MILLIS, Dkg};
pub use transcript::transcript;
