//! Sans-IO core of a Warifu node: registry, evidence checks, policy, nonces, ceremonies and audit.

pub mod audit;
pub mod ceremony;
pub mod confirmation;
pub mod coordinator_reserve;
pub mod describe;
pub mod directory;
pub mod identity;
pub mod import;
pub mod map_items;
pub mod officer_reserve;
pub mod origin;
pub mod recovery;
pub mod recovery_reads;
pub mod registry;
pub mod signer;
pub mod site;
