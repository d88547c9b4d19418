//! Founding a cluster.

#[cfg(feature = "coordinator-identity")]
mod coordinator;
mod draft;
mod error;
mod officer_client;

#[cfg(feature = "coordinator-identity")]
pub use coordinator::new_coordinator;
pub use draft::{AnchorArgument, Draft, liars_default};
pub use error::FoundingError;
pub use officer_client::OfficerClient;
