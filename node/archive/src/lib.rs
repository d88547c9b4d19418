//! The audit archive of a node: files that never change, and that a plain copy backs up.
//!
//! An archive has a directory `node-<id>-<store id>` for each store that the node has had:
//!
//! | file | contents |
//! |---|---|
//! | `<position>.segment` | the audit entries from that position on, with their hashes in the Merkle tree |
//! | `<position>.records` | the Raft entries that these audit entries name; those with a card's certificate are sealed, and CRLs refer to earlier files of their month |
//! | `<size>.checkpoint` | a cosigned checkpoint of the log at that size |
//! | `store.json`, `genesis.toml`, `roster.json`, `retention.json` | what a reader needs without the cluster |
//! | `roster.consents.json` | the consents to a legacy cluster's replacements, if it has any |
//!
//! Beside them, `origins/` has the proof of origin of each RSA key that the nodes generated. No order erases these.
//!
//! The archive keys are in a separate directory. Every function of this crate may block.

pub mod atomic_file;
mod check;
mod close;
mod copy;
mod difference;
mod directory;
mod error;
mod files;
mod frontier;
pub mod index;
mod item_file;
mod kept;
mod keys;
mod log;
mod origins;
pub mod query;
mod rotation;
mod segment;
mod store;
#[cfg(test)]
mod tests;

pub use check::{CheckProgress, CheckReport, StoreReport, check, check_part};
pub use directory::{Archive, StoreInfo};
pub use error::ArchiveError;
pub use frontier::frontier_indexes;
pub use kept::{Kept, is_to_be_kept};
pub use keys::{ArchiveKeys, KeyName};
pub use log::{AuditLog, LoggedEntry};
pub use rotation::Rotation;
pub use store::StoreArchive;
