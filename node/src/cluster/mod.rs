//! This node's place in the cluster: current membership and leadership.

pub mod admission;
pub(crate) mod clock_doubt;
pub mod current;
pub(crate) mod departure;
pub(crate) mod drain;
pub mod leader_changes;
pub mod membership;
pub mod peer_watch;
pub mod replacement;
pub(crate) mod roster_trust;
pub mod stale_leader;
pub(crate) mod step_down;
pub(crate) mod store_pin;

pub use current::{CurrentCluster, OwnKeys};
