//! This node's place in the cluster: who belongs to it now, and who may lead.

pub mod admission;
pub mod current;
pub mod leader_changes;
pub mod membership;
pub mod peer_watch;
pub mod replacement;
pub mod stale_leader;

pub use current::{CurrentCluster, OwnKeys};
