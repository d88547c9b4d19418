//! The tasks that no request waits for.

pub mod archive;
pub mod backup;
pub(crate) mod census;
pub mod destroy;
pub(crate) mod directory;
pub(crate) mod drain;
pub(crate) mod inbox;
pub mod leader_changes;
pub(crate) mod membership;
pub(crate) mod peer_comparison;
pub(crate) mod retention;
pub mod shred;
pub(crate) mod stale_leader;
pub(crate) mod step_down;
