//! Fetching CRLs from their CAs.

mod fetch;
mod web;

pub use fetch::{FetchError, FetchedCrl, fetch_crls, host_of, parse_crls};
pub use web::Web;
