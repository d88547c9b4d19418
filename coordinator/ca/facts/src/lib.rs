//! Facts: what t nodes have signed for this asker's fresh nonce, under the roster that it verified.
//!
//! The desk and the registrar act on [`Fact`]s, and call a change done once [`Sites::confirm`] shows its [`Claim`]. A
//! coordinator only relays the signatures. Searches and lists that are merely shown come from [`crate::directory`].
//!
//! The tests of this crate are in `warifu-desk`, where they drive it as officers do.
//!
//! # Security
//! A fact may be old, because a node that is cut off still signs. It shows what has happened, but not what has not, or
//! what is still so. A stop therefore neither waits for a fact nor is skipped because of one.

pub mod applications;
mod assessment;
mod claims;
mod clients;
mod csr;
pub mod directory;
mod error;
mod histories;
mod keys;
mod log_version;
mod lookups;
mod memory;
mod origins;
mod sites;
mod stops;

pub use assessment::Assessment;
pub use claims::Claim;
pub use csr::key_id;
pub use csr::{is_csr_of, is_next_csr_of};
pub use error::FactsError;
pub use lookups::Fact;
pub use memory::Memory;
pub use origins::{CheckedKey, Provenance};
pub use sites::{Asker, Recovered, Sites, Survey, served_roster};
