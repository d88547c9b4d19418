//! The node's services for coordinators and other nodes.

mod all_cores;
mod audit;
mod background;
mod ceremony;
mod confirm;
mod context;
mod crls;
mod facts;
mod generation;
mod health;
mod in_flight;
mod order;
mod outstanding;
mod refusals;
mod rpc;
mod sign;
mod snapshot_offers;
mod snapshot_verifier;
mod stop;
mod witness;

pub use all_cores::AllCores;
pub use audit::AuditService;
pub(crate) use background::share_standing;
pub use ceremony::CeremonyService;
pub use confirm::ConfirmService;
pub use context::NodeContext;
pub use crls::{CrlsOfCa, Freshness, KnownCrls};
pub use generation::GenerationService;
pub use order::OrderService;
pub use refusals::Refusals;
pub use rpc::NodeRpc;
pub use sign::SignService;
pub use snapshot_offers::{AcceptError, SnapshotOffer, SnapshotOffers};
pub use snapshot_verifier::{Announced, SnapshotRefused, SnapshotVerifier};
pub use stop::StopService;
pub use witness::{Unwitnessed, WitnessService};
