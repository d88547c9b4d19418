//! The state that all nodes share: Raft, the registry on disk, and the checks between them.

pub mod adapter;
pub mod admission;
pub mod budget;
pub(crate) mod clock_doubt;
pub mod context;
pub mod current;
pub(crate) mod departure;
pub(crate) mod intake;
pub mod members;
pub mod migrate;
pub mod peer_watch;
pub mod point_slot;
pub mod raft;
pub(crate) mod roster_trust;
pub mod snapshot_offers;
pub mod snapshot_verifier;
pub mod stale_entries;
pub mod state;
