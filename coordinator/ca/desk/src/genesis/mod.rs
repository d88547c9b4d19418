//! Founding a cluster.

mod anchor;
#[cfg(feature = "coordinator-identity")]
mod coordinator;
mod error;
mod notices;
mod officer_client;

pub use anchor::AnchorArgument;
#[cfg(feature = "coordinator-identity")]
pub use coordinator::new_coordinator;
pub use error::FoundingError;
pub use notices::{LEGACY_GENESIS, no_key_generation};
pub use officer_client::OfficerClient;
