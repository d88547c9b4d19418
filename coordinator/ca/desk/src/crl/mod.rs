//! Fetching CRLs from their CAs, and the requests that upload them to the cluster.

mod request;
mod round;
mod sources;

pub use request::{UnreadableCrl, crl_command, crl_set, issuer_of, one_crl};
pub use round::{Round, fetch_round, stale_crls};
pub use sources::read_sources;
pub use warifu_client::crl::{FetchError, Web};
pub use warifu_client::trust::FetchedCrl;
