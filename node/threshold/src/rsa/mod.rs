//! Threshold RSA by replicated additive sharing of the private exponent d: any t of n nodes can sign, and fewer cannot.
//!
//! Signatures are standard (PKCS#1 v1.5 with SHA-256, exponent 65537), under a key that verifiers may already know. d
//! is split over the integers into a public remainder and one share for each set of n - t + 1 members. Exactly the
//! members of that set hold the share, so any t nodes together have every share, and any t - 1 lack one. Each signer
//! sends one [`PartialSignature`]; signing needs no rounds and no nonces. Identifiers in this module call a node `site`.
//!
//! The scheme is assembled from the following published constructions, and has had no external review as a whole:
//!
//! - Ito, Saito and Nishizeki, *Secret sharing scheme realizing general access structure* (1987): a share for each set.
//! - Rabin, *A simplified approach to threshold and proactive RSA* (CRYPTO 1998): additive shares, a public remainder,
//!   and their refresh.
//! - Jarecki and Saxena, *Further simplifications in proactive RSA signatures* (TCC 2005): with a small e, the upper
//!   half of d may be public.
//! - Shoup, *Practical threshold signatures* (EUROCRYPT 2000): the proof that a partial signature is correct.
//!
//! | party | steps |
//! |---|---|
//! | officers' tool | [`SecretKey::generate`] or [`SecretKey::from_der`], then [`SecretKey::deal`]: a [`KeyOrder`] for all nodes and a [`Packet`] for each |
//! | every node | [`KeyOrder::check`] returns the [`KeyState`] that the replicated state keeps |
//! | a member | [`Shares::from_packet`], [`Shares::encode`] to disk, [`Shares::read_back`]: only then is it [`Ready`] |
//! | a signer | [`Shares::part`], and [`Shares::proof`] if the coordinator requests it |
//! | coordinator | [`Gathering::new`], [`Gathering::take`], [`Gathering::signature`]; [`Gathering::blame`] if that fails |
//! | a member that lost a share | [`Shares::check`] finds it; another holder sends it with [`Shares::for_repair`], and [`Shares::repair`] accepts it |
//! | all members | [`refresh`]: new shares of the same key, also for other members |
//!
//! The caller must ensure that:
//!
//! - a key is imported only once;
//! - packets, and shares under repair, are sealed to one-time keys that are erased immediately after use;
//! - shares are erased when the log says so, and no sooner;
//! - shares never appear in logs or backups.
//!
//! Every step in the table checks its input against the state, so an invalid seed, share or partial signature is
//! detected, and its sender identified, before it does harm.

mod deal;
mod decode;
mod gathering;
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
pub use gathering::{Blame, CombineError, Gathering, PartError};
pub use order::{KeyOrder, KeyOrderError};
pub use packet::Packet;
pub use proof::{Proof, ProofError};
pub use public_key::{KeyId, PublicKey, PublicKeyError, SignatureInvalid};
pub use repair::{RepairError, RepairShare};
pub use secret_key::{SecretKey, SecretKeyError};
pub use shares::{Ready, Shares, SharesError};
pub use sign::{PartialSignature, SignError};
pub use sites::{Members, MembersError, SHARES_MAX, SITE_MAX, SignersError, SiteSet, SiteSetError};
pub use size::KeySize;
pub use state::KeyState;
