//! Threshold signatures: everything in Warifu that depends on the suite that a credential signs with.
//!
//! Each suite has a module: [`ed25519`], and [`rsa`], which every HPKI certificate in use needs. Whoever signs needs to
//! know neither: a site makes a [`Contribution`] with its [`KeyShare`], and the coordinator puts what the sites
//! [gave](Given) together in a [`Combination`] under a [`GroupKey`].
//!
//! ```
//! # use rand_core::SeedableRng as _;
//! use warifu_threshold::rsa::{Gathering, KeyOrder, KeySize, Members, Packet, SecretKey, Shares, SiteSet};
//! # let mut rng = rand_chacha::ChaCha20Rng::seed_from_u64(0);
//!
//! // The officers' tool makes a key, cuts it, and forgets it.
//! let members = Members::new(2, SiteSet::new(&[1, 2, 3])?)?;
//! let dealt = SecretKey::generate(KeySize::Rsa2048, &mut rng).deal(members, &mut rng);
//! let (order, packet) = (dealt.order.encode(), dealt.packets[&1].encode());
//!
//! // Every site checks the order; epoch 7 is the number of this import. A member makes its shares and stores them.
//! let state = KeyOrder::decode(&order)?.check(7)?;
//! let stored = Shares::from_packet(&state, 1, &Packet::decode(&packet)?)?.encode();
//! let (shares, _ready) = Shares::read_back(&stored, &state)?;
//!
//! // Two sites sign a message that each has rendered itself.
//! let (signers, message) = (SiteSet::new(&[1, 3])?, b"rendered");
//! let mut gathering = Gathering::new(&state, signers, message)?;
//! gathering.take(1, shares.part(&state, signers, message)?)?;
//! # let other = Shares::from_packet(&state, 3, &dealt.packets[&3])?;
//! gathering.take(3, other.part(&state, signers, message)?)?;
//! state.key().verify(message, &gathering.signature()?)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Nothing here has a clock, a file, a socket or a random source. Randomness is an argument, and what is to be sent
//! or stored is returned.

#![warn(clippy::wildcard_enum_match_arm)]

mod combination;
mod contribution;
pub mod ed25519;
mod group_key;
mod key_share;
pub mod rsa;
mod stack;
mod suite;

pub use combination::{Begun, Combination, Combined, Verdict};
pub use contribution::{Contribution, GiveError, Given, Pending, SignersError};
pub use group_key::{GroupKey, GroupKeyError};
pub use key_share::{KeyShare, KeyShareError};
pub use rsa::SiteSet;
pub use stack::wiping_stack;
pub use suite::{ParseSuiteError, PublicKeyBytes, Suite};
