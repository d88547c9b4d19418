//! Threshold RSA: n sites hold one key, any t of them sign, fewer cannot.
//!
//! Signatures are ordinary ones (PKCS#1 v1.5 with SHA-256, exponent 65537), under a key that verifiers may know
//! already. d is cut into a public number and one share for each set of n - t + 1 members; exactly these sites hold
//! it. So t sites have every share between them, and t - 1 lack one. Each site sends one [`PartialSignature`], without rounds or
//! nonces.
//!
//! The scheme is replicated additive sharing of d over the integers. It is put together here from published parts, and
//! has had no outside review as a whole:
//!
//! - Ito, Saito and Nishizeki, *Secret sharing scheme realizing general access structure* (1987): a share for each set.
//! - Rabin, *A simplified approach to threshold and proactive RSA* (CRYPTO 1998): additive shares, a public remainder,
//!   and their refresh.
//! - Jarecki and Saxena, *Further simplifications in proactive RSA signatures* (TCC 2005): with a small e, the upper
//!   half of d may be public.
//! - Shoup, *Practical threshold signatures* (EUROCRYPT 2000): the proof that a part is right.
//!
//! | who | does |
//! |---|---|
//! | officers' tool | [`SecretKey::generate`] or [`SecretKey::from_der`], then [`SecretKey::deal`]: a [`KeyOrder`] for all and a [`Packet`] for each site |
//! | every site | [`KeyOrder::check`] gives the [`KeyState`] that the replicated state keeps |
//! | a member | [`Shares::from_packet`], [`Shares::encode`] to disk, [`Shares::read_back`]: only then is it [`Ready`] |
//! | a signer | [`Shares::part`], and [`Shares::proof`] if the coordinator asks for it |
//! | coordinator | [`Gathering::new`], [`Gathering::take`], [`Gathering::signature`]; [`Gathering::blame`] if that fails |
//! | a member that lost a share | [`Shares::check`] tells which; another holder gives it by [`Shares::for_repair`], and [`Shares::repair`] takes it |
//! | all members | [`refresh`]: new shares of the same key, also for other members |
//!
//! What the caller has to see to: a key is imported once and never again; packets, and shares under repair, are
//! sealed to keys that are forgotten at once; shares are erased when the log says so and no sooner; shares never come
//! into logs or backups.
//!
//! Everything in the table compares what it gets with the state, so that a wrong seed, share or part is noticed, and
//! its sender named, before it does harm.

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
