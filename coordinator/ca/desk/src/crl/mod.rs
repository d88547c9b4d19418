//! Fetching CRLs from their CAs, and the requests that upload them to the cluster.

mod fetch;
mod request;
mod round;
mod sources;
mod web;

pub use fetch::{FetchError, FetchedCrl, fetch_crls};
pub use request::{UnreadableCrl, crl_command, crl_set, one_crl};
pub use round::{Round, fetch_round, stale_crls};
pub use sources::read_sources;
pub use web::Web;
