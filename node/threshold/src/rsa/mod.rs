//! Threshold RSA by replicated additive sharing of the private exponent d: any t of n nodes can sign, and fewer cannot.
//!
//! The *image* of a share is g raised to that share, and its *mark* is a hash of the image. A *part* is a partial
//! signature. *Delta* is the public difference between d and the sum of all shares.
//!
//! The crate's `README.md` defines the scheme, and gives its rules, assumptions and sources. Identifiers in this module
//! call a node `site`.
//!
//! | party | steps |
//! |---|---|
//! | officers' tool | [`SecretKey::generate`] or [`SecretKey::from_der`], then [`SecretKey::deal`]: a [`KeyOrder`] for all nodes and a [`Packet`] for each |
//! | or all members | [`generate`]: the same order and packets, of a key that is never whole |
//! | every node | [`KeyOrder::check`] returns the [`KeyState`] that the replicated state keeps |
//! | a member | [`Shares::from_packet`], [`Shares::encode`] to disk, [`Shares::read_back`]: only then is it [`Ready`] |
//! | a signer | [`Shares::part`], and [`Shares::proof`] if the coordinator requests it |
//! | coordinator | [`Gathering::new`], [`Gathering::take`], [`Gathering::signature`]; [`Gathering::blame`] if that fails |
//! | either, with several messages | [`Shares::pending_part`] and [`PendingPart::compute_all`]; [`PublicFactor::compute_all`] |
//! | a member that lost a share | [`Shares::check`] finds it; another node sends it with [`Shares::for_repair`], and [`Shares::repair`] accepts it |
//! | all members | [`refresh`]: new shares of the same key, also for other members |
//!
//! The caller must ensure that:
//!
//! - a key is imported only once;
//! - packets, and shares under repair, are sealed to one-time keys that are erased immediately after use;
//! - shares are erased when the log says so, and no sooner;
//! - shares never appear in logs, and appear in backups only under their node's key-encryption key.
//!
//! Every step in the table checks its input against the state, so an invalid seed, share or partial signature is
//! detected, and its sender identified, before it does harm.

mod deal;
mod decode;
mod gathering;
pub mod generate;
mod group;
mod number;
mod order;
mod packet;
mod proof;
mod public_key;
pub mod refresh;
mod repair;
mod secret_key;
mod shares;
mod sign;
mod sites;
mod size;
mod state;

pub use deal::Dealt;
pub use decode::DecodeError;
pub use gathering::{Blame, CombineError, Gathering, PartError, PublicFactor};
pub use order::{KeyOrder, KeyOrderError};
pub use packet::Packet;
pub use proof::{Proof, ProofError};
pub use public_key::{KeyId, PublicKey, PublicKeyError, SignatureInvalid};
pub use repair::{RepairError, RepairShare};
pub use secret_key::{SecretKey, SecretKeyError};
pub use shares::{Ready, Shares, SharesError};
pub use sign::{PartialSignature, PendingPart, SignError};
pub use sites::{Members, MembersError, SHARES_MAX, SITE_MAX, SignersError, SiteSet, SiteSetError};
pub use size::KeySize;
pub use state::KeyState;
